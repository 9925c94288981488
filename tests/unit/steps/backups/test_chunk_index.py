"""Tests of reading the chunk indexes that MySQL Shell writes."""

import pytest

from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import DONE, Done, chunk_length
from tests.help.backups.sample_dump import SAMPLE_DUMP


def test_the_length_is_the_last_entry():
    index = b"".join(entry.to_bytes(8, "big") for entry in (1048584, 2097171, 2453344))
    assert chunk_length("x.idx", index) == chunk_length("x.idx", index[-8:]) == 2453344
    for file, length in Done.parse((SAMPLE_DUMP / DONE).read_bytes()).chunk_bytes.items():
        assert chunk_length(file, (SAMPLE_DUMP / f"{file}.idx").read_bytes()) == length
    for damaged in (b"", index[:-1]):
        with pytest.raises(InvalidDump, match=r"x\.idx has \d+ bytes"):
            chunk_length("x.idx", damaged)
