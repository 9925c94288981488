"""Splits row events into row images, and builds row events from row images, without decoding any column value."""

import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from zlib import crc32

from steps.clients.mysql.binlog.events import HEADER, CorruptBinlog, Event, event_body, packed_integer
from steps.clients.mysql.binlog.row_images import END_OF_STATEMENT, NO_FOREIGN_KEY_CHECKS, Image, packed
from steps.clients.mysql.binlog.rows import ROW_EVENTS, TABLE_MAP, Width

INSERT, UPDATE, DELETE = 30, 31, 32
EVENT_BYTES = 256 << 10
_TABLE_ID = (1).to_bytes(6, "little")
_CACHED_PLANS = 4096


class Projection:
    """Extracts selected columns from full row images.

    The result is a row image with only those columns. Its NULL bitmap has one extra bit for the staging table's key.
    """

    def __init__(self, widths: Sequence[Width], positions: Iterable[int]) -> None:
        self._widths, self.positions = widths, sorted(positions)
        self._null_bytes = (len(widths) + 7) // 8
        self._plans: dict[bytes, tuple[bytes, list[tuple[int, int, bool]]]] = {}

    def read(self, data: bytes, at: int = 0) -> tuple[bytes, int]:
        """Return the selected columns of the row image at offset `at`, and the offset at which that image ends."""
        nulls = data[at : at + self._null_bytes]
        result, runs = self._plans.get(nulls) or self._plan(nulls)
        at += self._null_bytes
        for fixed, prefix, wanted in runs:
            end = at + fixed
            if prefix == 1:
                end += 1 + data[end]
            elif prefix:
                end += prefix + int.from_bytes(data[end : end + prefix], "little")
            if wanted:
                result += data[at:end]
            at = end
        return result, at

    def of_values(self, values: Image) -> bytes:
        """Encode the selected columns of a row as a binary row image. `values` is a row from `read_rows`."""
        chosen = [values[position] for position in self.positions]
        return bitmap((at for at, value in enumerate(chosen) if value is None), len(chosen) + 1) + b"".join(
            filter(None, chosen)
        )

    def _plan(self, nulls: bytes) -> tuple[bytes, list[tuple[int, int, bool]]]:
        """Compute how to extract the selected columns from row images that have the NULL bitmap `nulls`.

        Returns the NULL bitmap of the result and a list of byte ranges. Each range covers consecutive fixed-size
        values, optionally followed by one variable-size value. A range is the tuple (total fixed size, size of the
        variable value's length prefix, whether to copy the range).
        """
        bits, chosen = int.from_bytes(nulls, "little"), set(self.positions)
        runs: list[tuple[int, int, bool]] = []
        for position, (fixed, prefix) in enumerate(self._widths):
            if not bits >> position & 1:
                wanted = position in chosen
                merged = runs.pop()[0] if runs and runs[-1][1:] == (0, wanted) else 0
                runs.append((merged + fixed, prefix, wanted))
        if len(self._plans) >= _CACHED_PLANS:
            self._plans.clear()
        projected = (at for at, position in enumerate(self.positions) if bits >> position & 1)
        plan = self._plans[nulls] = bitmap(projected, len(self.positions) + 1), runs
        return plan


def bitmap(positions: Iterable[int], size: int) -> bytes:
    return sum(1 << position for position in positions).to_bytes((size + 7) // 8, "little")


def whole_event(event: Event) -> Event:
    """Load a streamed event completely into memory, so that it can be read more than once."""
    return Event(b"".join([event.data, *event.rest])) if event.rest else event


def full_image(values: Image) -> bytes:
    """Build a binary row image from the column values that `read_rows` returns. Every column must be present."""
    nulls = bitmap((position for position, value in values.items() if value is None), len(values))
    return nulls + b"".join(values[position] or b"" for position in range(len(values)))


def split_values(widths: Sequence[Width], image: bytes) -> Image:
    """Return the column values of a full row image. This is the inverse of `full_image`."""
    at = (len(widths) + 7) // 8
    nulls = int.from_bytes(image[:at], "little")
    values: Image = {}
    for position, (size, prefix) in enumerate(widths):
        if nulls >> position & 1:
            values[position] = None
            continue
        if prefix:
            size = prefix + int.from_bytes(image[at : at + prefix], "little")
        values[position] = image[at : at + size]
        at += size
    return values


def rows_of(event: Event, checksum_bytes: int) -> tuple[bytes, int, bool]:
    """Return a row event's body, the offset of its first row, and whether its images have every column."""
    body = event_body(event, checksum_bytes)
    count, at = packed_integer(body, 8 + (int.from_bytes(body[8:10], "little") if event.type >= INSERT else 0))
    size, every, complete = (count + 7) // 8, (1 << count) - 1, True
    for _ in range(2 if ROW_EVENTS[event.type] == "update" else 1):
        complete &= int.from_bytes(body[at : at + size], "little") & every == every
        at += size
    return body, at, complete


def split_images(body: bytes, at: int, key: Projection) -> list[tuple[bytes, bytes]]:
    """Return a (key, image) pair for each row image in an event. In an update, before and after images alternate."""
    images, size, read = [], len(body), key.read
    try:
        while at < size:
            projected, end = read(body, at)
            images.append((projected, body[at:end]))
            at = end
    except IndexError:
        at = -1
    if at != size:
        raise CorruptBinlog("a row event does not match its table map")
    return images


@dataclass(frozen=True)
class EventWriter:
    """Builds events for the BINLOG statement, with the primary's server ID and the current time."""

    server_id: int
    checksum_bytes: int

    def statements(
        self, table_map: bytes, kind: int, size: int, bitmaps: bytes, rows: Iterable[bytes], *, checked: bool = True
    ) -> Iterator[bytes]:
        """Encode `rows` as row events, and yield each event with its table map event in front.

        Args:
            table_map: The body of the table map event after the table ID.
            size: Number of columns in the table map.
            bitmaps: The columns that the images contain. An update has two bitmaps.
            checked: Whether the server checks foreign keys.
        """
        flags = END_OF_STATEMENT | (0 if checked else NO_FOREIGN_KEY_CHECKS)
        head = _TABLE_ID + flags.to_bytes(2, "little") + b"\2\0" + packed(size) + bitmaps
        mapped, body = self._event(TABLE_MAP, _TABLE_ID + table_map), bytearray(head)
        for row in rows:
            if len(body) + len(row) > EVENT_BYTES and len(body) > len(head):
                yield mapped + self._event(kind, body)
                body = bytearray(head)
            body += row
        if len(body) > len(head):
            yield mapped + self._event(kind, body)

    def _event(self, kind: int, body: bytes | bytearray) -> bytes:
        length = HEADER.size + len(body) + self.checksum_bytes
        data = HEADER.pack(int(time.time()), kind, self.server_id, length, 0, 0) + body
        return data + crc32(data).to_bytes(4, "little") if self.checksum_bytes else data
