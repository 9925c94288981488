"""Tests that chunk indexes match those that MySQL Shell writes, regardless of how the rows are split."""

import random

import pytest

from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import DONE, ChunkIndex, Done, chunk_length
from tests.help.backups.sample_dump import SAMPLE_DUMP

MIB = 1024 * 1024


def as_mysql_shell(rows):
    """Return the index entries that MySQL Shell's `write_row` and `close` write for these rows."""
    entries, written, since = [], 0, 0
    for row in rows:
        written, since = written + len(row), since + len(row)
        if since >= MIB:
            entries.append(written)
            since %= MIB
    return [*entries, written]


def index_of(pieces):
    index = ChunkIndex()
    for piece in pieces:
        index.add(piece)
    return index.dump()


def entries_of(index):
    return [int.from_bytes(index[at : at + 8], "big") for at in range(0, len(index), 8)]


def cut(text, longest, rng):
    """Yield `text` in slices of random length, each at most `longest` bytes."""
    at = 0
    while at < len(text):
        size = rng.randint(0, longest)
        yield memoryview(text)[at : at + size]
        at += size


@pytest.mark.parametrize("longest", [50, 3000, 700_000, 3 * MIB])
def test_the_entries_are_those_of_mysql_shell(longest):
    rng = random.Random(longest)
    rows = []
    while sum(map(len, rows)) < 5 * MIB:
        rows += [b"x" * rng.randint(0, longest) + b"\n" for _ in range(1 + MIB // longest)]
    text = b"".join(rows)
    for most in (70_000, 2 * MIB):
        assert entries_of(index_of(cut(text, most, rng))) == as_mysql_shell(rows)


def test_row_that_ends_on_a_mib_boundary_gets_an_entry():
    rows = [b"x" * (MIB - 1) + b"\n"] * 2
    assert entries_of(index_of(rows)) == as_mysql_shell(rows) == [MIB, 2 * MIB, 2 * MIB]
    assert entries_of(index_of([])) == [0], "a table without rows"


def test_the_length_is_the_last_entry():
    index = b"".join(entry.to_bytes(8, "big") for entry in (1048584, 2097171, 2453344))
    assert chunk_length("x.idx", index) == chunk_length("x.idx", index[-8:]) == 2453344
    for file, length in Done.parse((SAMPLE_DUMP / DONE).read_bytes()).chunk_bytes.items():
        assert chunk_length(file, (SAMPLE_DUMP / f"{file}.idx").read_bytes()) == length
    for damaged in (b"", index[:-1]):
        with pytest.raises(InvalidDump, match=r"x\.idx has \d+ bytes"):
            chunk_length("x.idx", damaged)
