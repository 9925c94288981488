"""Tests that `ResultSetReader` produces the same lines as a simple encoder, for any packet size and fragmentation."""

import base64
import random
from collections.abc import Iterator

import pytest

from steps.backups.dump_format import result_set, row_parser
from steps.backups.dump_format.result_set import ResultSetReader
from steps.backups.dump_format.row_parser import BASE64, ESCAPED, PLAIN, InvalidRows, RowParser
from steps.core.errors import StepError
from tests.help.uncompiled import uncompiled

FULL = (1 << 24) - 1
END = b"\xfe\x00\x00\x02\x00"

Value = bytes | None


def length(number: int) -> bytes:
    if number < 251:
        return bytes([number])
    if number < 1 << 16:
        return b"\xfc" + number.to_bytes(2, "little")
    if number < 1 << 24:
        return b"\xfd" + number.to_bytes(3, "little")
    return b"\xfe" + number.to_bytes(8, "little")


def packets(payload: bytes, number: int) -> Iterator[bytes]:
    """Yield the protocol packets of a payload. A payload that fills its last packet is followed by an empty packet."""
    while True:
        piece, payload = payload[:FULL], payload[FULL:]
        yield len(piece).to_bytes(3, "little") + bytes([number % 256]) + piece
        number += 1
        if len(piece) < FULL:
            return


def wire(rows: list[list[Value]], end: bytes = END, number: int = 250) -> bytes:
    output = bytearray()
    for row in rows:
        for packet in packets(b"".join(b"\xfb" if v is None else length(len(v)) + v for v in row), number):
            output += packet
            number += 1
    return bytes(output) + len(end).to_bytes(3, "little") + bytes([number % 256]) + end


def field(value: Value, kind: int) -> bytes:
    if value is None:
        return rb"\N"
    if kind == ESCAPED:
        return value.replace(b"\\", b"\\\\").replace(b"\t", b"\\t").replace(b"\n", b"\\n")
    if kind == BASE64:
        text = base64.b64encode(value)
        return rb"\n".join(text[i : i + 76] for i in range(0, len(text), 76))
    return value


def expected(rows: list[list[Value]], kinds: list[int]) -> bytes:
    return b"".join(b"\t".join(map(field, row, kinds, strict=True)) + b"\n" for row in rows)


def lines_of(stream: bytes, kinds: list[int], cuts: Iterator[int]) -> tuple[bytes, int, bytes]:
    """Feed `stream` to a reader in the sizes from `cuts`. Return the lines, the row count and the final packet."""
    lines, output, rows, offset = ResultSetReader(kinds), bytearray(), 0, 0
    while not lines.ended:
        room = lines.room
        piece = stream[offset : offset + max(1, min(next(cuts), len(room)))]
        assert piece, "the reader did not detect the end of the stream"
        room[: len(piece)] = piece
        offset += len(piece)
        lines.feed(len(piece))
        if lines.length >= result_set.BLOCK_BYTES or lines.ended:
            block = lines.block()
            output += block.data
            rows += block.rows
    assert offset == len(stream)
    return bytes(output), rows, lines.text


def random_rows(rng: random.Random, kinds: list[int], count: int) -> list[list[Value]]:
    def value(kind: int) -> Value:
        size = rng.choice((0, 1, 2, 3, 7, 8, 9, 16, 17, 56, 57, 58, 114, 250, 251, 252, 300, 70_000))
        if rng.random() < 0.1:
            return None
        alphabet = b"0123456789-: ." if kind == PLAIN else bytes(range(256)) + b"\t\n\\" * 20
        return bytes(rng.choices(alphabet, k=size))

    return [[value(kind) for kind in kinds] for _ in range(count)]


@pytest.mark.parametrize("seed", range(4))
def test_lines_do_not_depend_on_how_the_stream_is_fragmented(seed: int) -> None:
    rng = random.Random(seed)
    kinds = [rng.choice((ESCAPED, PLAIN, BASE64)) for _ in range(rng.randrange(1, 6))]
    rows = random_rows(rng, kinds, 12)
    for most in (1, 5, 60, 16_384, 65_536):
        # Use fewer rows when feeding one byte at a time, which is slow.
        part = rows[:3] if most == 1 else rows
        cuts = iter(lambda most=most: rng.randint(1, most), None)
        stream, wanted = wire(part), expected(part, kinds)
        assert lines_of(stream, kinds, cuts) == (wanted, len(part), END)


@pytest.mark.slow
def test_rows_that_span_or_exactly_fill_packets_are_read() -> None:
    kinds = [PLAIN, ESCAPED, BASE64]
    rows: list[list[Value]] = [
        [b"1", b"\\" * (FULL + 100), b"x"],
        [b"2", b"a" * (FULL - 2 - 4 - 1), b""],
        [b"3", b"", b"z" * (2 * FULL - 2 - 1 - 9)],
        [b"4", None, None],
    ]
    assert lines_of(wire(rows), kinds, iter(lambda: 65_536, None)) == (expected(rows, kinds), 4, END)


def test_uncompiled_parser_gives_the_same_lines(monkeypatch) -> None:
    monkeypatch.setattr(result_set, "RowParser", uncompiled(row_parser).RowParser)
    kinds = [PLAIN, ESCAPED, BASE64]
    rows = random_rows(random.Random(0), kinds, 12)
    assert lines_of(wire(rows), kinds, iter(lambda: 61, None)) == (expected(rows, kinds), 12, END)


def test_error_packet_after_rows_is_returned() -> None:
    error = b"\xff\x48\x04#HY000gone"
    output, rows, text = lines_of(wire([[b"1"], [b"2"]], error), [PLAIN], iter(lambda: 11, None))
    assert (output, rows, text) == (b"1\n2\n", 2, error)
    assert lines_of(wire([]), [PLAIN], iter(lambda: 99, None)) == (b"", 0, END)


@pytest.mark.parametrize("cut", [1, 1000])
def test_missing_packet_is_an_error(cut: int) -> None:
    rows = [wire([[b"%d" % number]], number=number)[:-9] for number in range(5)]
    end = wire([], number=5)
    assert lines_of(b"".join(rows) + end, [PLAIN], iter(lambda: cut, None))[0] == b"0\n1\n2\n3\n4\n"
    with pytest.raises(StepError, match="packet 3 received, expected 2"):
        lines_of(b"".join([*rows[:2], *rows[3:]]) + end, [PLAIN], iter(lambda: cut, None))


@pytest.mark.parametrize(
    "stream",
    [
        wire([[b"1", b"2", b"3"]]),
        wire([[b"1"]]),
        wire([[b"1", b"2"]])[:-9] + b"\x04\x00\x00\x07\x011\x012",
        b"\x03\x00\x00\x01\x01a\x09",
        b"\x00\x00\x00\x01",
        b"\x04\x00\x00\x00\x011\xffx",
    ],
)
@pytest.mark.parametrize("cut", [1, 1000])
def test_malformed_rows_are_an_error(stream: bytes, cut: int) -> None:
    stream += b"\x01\x00\x00\x09\x00" * 20
    with pytest.raises(StepError, match="Cannot parse the rows"):
        lines_of(stream, [PLAIN, ESCAPED], iter(lambda: cut, None))


@pytest.mark.parametrize(("value", "kind"), [(None, PLAIN), (b"\xff", BASE64), (b"\t", ESCAPED)])
def test_buffer_has_room_for_fields_that_grow_most_when_encoded(value: Value, kind: int) -> None:
    columns = 200
    stream = wire([[value] * columns] * 5_000)
    lines, offset = ResultSetReader([kind] * columns), 0
    before = 16 * 1024
    while not lines.ended:
        # Use small reads until the output buffer is almost full, then one read of the maximum size.
        # A read of the maximum size can occur on a connection without TLS.
        count = min(len(lines.room), len(stream) - offset, before)
        lines.room[:count] = stream[offset : offset + count]
        offset += count
        lines.feed(count)
        assert lines.length <= len(lines._out) - result_set.SLACK
        before = result_set.READ_BYTES if result_set.BLOCK_BYTES - lines.length < 40_000 else 8 * 1024
        if lines.length >= result_set.BLOCK_BYTES:
            lines.block()


@pytest.mark.parametrize("kind", [ESCAPED, BASE64])
def test_value_can_end_and_be_cut_at_every_position(kind: int) -> None:
    content = bytes(random.Random(kind).choices(b"\0\t\n\\ab\xff", k=3 * 57 + 3))
    for size in range(len(content) + 8):
        # The length of the second field is a tab, which must neither be escaped nor be lost.
        rows: list[list[Value]] = [[content, b"123456789"], [content[:size], b"123456789"]]
        assert lines_of(wire(rows), [kind, PLAIN], iter([size, 1000]))[0] == expected(rows, [kind, PLAIN])


def fuzz(seed: int, variants: int) -> None:
    """Parse damaged streams in buffers without spare room, so that any overrun is an IndexError."""
    rng = random.Random(seed)
    kinds = [rng.choice((ESCAPED, PLAIN, BASE64)) for _ in range(rng.randrange(1, 40))]
    values = (None, b"", b"\\", b"1" * 9, b"\n" * 17, b"\t" * 57, b"\0" * 251)
    intact = wire([[rng.choice(values) for _ in kinds] for _ in range(rng.randrange(1, 5))])
    for _ in range(variants):
        stream = bytearray(intact[: rng.choice((len(intact), rng.randint(1, len(intact))))])
        for _ in range(rng.randrange(3)):
            at = rng.randrange(min(len(stream), rng.choice((6, len(stream)))))
            stream[at] = rng.choice((0, 1, 251, 252, 253, 254, 255, rng.randrange(256)))
        feed_tightly(bytes(stream), kinds, rng)


def feed_tightly(stream: bytes, kinds: list[int], rng: random.Random) -> None:
    source, output = bytearray(stream), bytearray(result_set.MAX_GROWTH * len(stream) + result_set.SLACK)
    parser = RowParser(kinds, source, output)
    start = end = 0
    while end < len(stream):
        end = min(len(stream), end + rng.choice((1, 7, 300, len(stream))))
        size, before = end - start, parser.length
        source[:size] = stream[start:end]
        try:
            used = parser.parse(size)
        except InvalidRows:
            return
        assert 0 <= used <= size and parser.length - before <= result_set.MAX_GROWTH * size + result_set.SLACK
        assert source[:size] == stream[start:end]
        start += used


def test_damaged_streams_stay_within_the_buffers() -> None:
    for seed in range(10):
        fuzz(seed, 20)


@pytest.mark.soak
def test_damaged_streams_stay_within_the_buffers_for_many_seeds() -> None:
    for seed in range(1000, 4000):
        fuzz(seed, 50)
