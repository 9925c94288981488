"""Parses table map events, and counts the rows of row events without decoding their values.

For the layouts, see `rows_event.h` and `calc_field_size()` in `libs/mysql/binlog/event` of the MySQL source.
"""

from collections.abc import Iterator
from functools import lru_cache
from itertools import islice
from operator import length_hint
from typing import NamedTuple

from steps.clients.mysql.binlog.events import HEADER, Event, packed_integer

TABLE_MAP, _FIRST_V2_EVENT, PARTIAL_UPDATE = 19, 30, 39
ROW_EVENTS = {23: "insert", 24: "update", 25: "delete", 30: "insert", 31: "update", 32: "delete", 39: "update"}
TABLE_ID = slice(HEADER.size, HEADER.size + 6)
_BODY = TABLE_ID.stop + 2

_FLOAT, _DOUBLE, _VARCHAR, _BIT, _TYPED_ARRAY = 4, 5, 15, 16, 20
_VECTOR, JSON, _DECIMAL, _ENUM, _SET, _BLOB, _STRING, _GEOMETRY = 242, 245, 246, 247, 248, 252, 254, 255
_FIXED_BYTES = {1: 1, 2: 2, 3: 4, 6: 0, 7: 4, 8: 8, 9: 3, 10: 3, 11: 3, 12: 8, 13: 1, 14: 3}
"""Sizes of the column types that have no metadata: integers, dates, and old-format times."""
_TEMPORAL_BYTES = {17: 4, 18: 5, 19: 3}
"""Sizes of TIMESTAMP, DATETIME and TIME, without fractional seconds."""


class Width(NamedTuple):
    """The encoded size of a value.

    A value has `fixed` bytes. If `prefix` is not 0, it also has a length field of `prefix` bytes and the data itself.
    """

    fixed: int = 0
    prefix: int = 0


class TableMap(NamedTuple):
    """The table that row events refer to.

    Attributes:
        columns: The width of each column, or None if a column has an unsupported type.
        metadata: The metadata of each column, such as its length.
    """

    schema: str
    table: str
    columns: tuple[Width, ...] | None
    json_columns: int
    types: bytes = b""
    metadata: tuple[bytes, ...] = ()

    @property
    def real_types(self) -> list[int]:
        """The type code of each column.

        The binlog records ENUM and SET columns as STRING. This list has their real type codes instead.
        """
        return [
            metadata[0] if code == _STRING and metadata[0] in (_ENUM, _SET) else code
            for code, metadata in zip(self.types, self.metadata, strict=False)
        ]


class EventBody:
    """Reads the body of an event, without its checksum. Only one chunk is kept in memory at a time."""

    def __init__(self, event: Event, offset: int, checksum_bytes: int) -> None:
        self._chunk, self._at, self._rest = event.data, offset, iter(event.rest)
        self.remaining: int = HEADER.unpack_from(event.data)[3] - checksum_bytes - offset

    def skip(self, size: int) -> None:
        """Skip `size` bytes. If this passes the end of the event, `remaining` becomes negative."""
        self._at += size
        self.remaining -= size

    def read(self, size: int) -> bytes:
        """Return the next `size` bytes, or fewer at the end of the event."""
        size = max(min(size, self.remaining), 0)
        data = self._chunk[self._at : self._at + size]
        while len(data) < size:
            self._at -= len(self._chunk)
            self._chunk = next(self._rest)
            data += self._chunk[max(self._at, 0) : self._at + size]
        self.skip(size)
        return data

    def integer(self, size: int) -> int:
        """Read a little-endian integer of `size` bytes. If fewer are left, skip them and return 0."""
        if size > self.remaining:
            self.skip(size)
        return int.from_bytes(self.read(size), "little")


def read_table_map(event: Event, checksum_bytes: int) -> TableMap:
    return _parse_table_map(event.data[_BODY : len(event.data) - checksum_bytes])


def count_rows(event: Event, table: TableMap, checksum_bytes: int) -> int | None:
    """Return the number of rows that a row event changes, or None if its layout is not supported."""
    if table.columns is None:
        return None
    extra = int.from_bytes(event.data[_BODY : _BODY + 2], "little") if event.type >= _FIRST_V2_EVENT else 0
    column_count, offset = packed_integer(event.data, _BODY + extra)
    body = EventBody(event, offset, checksum_bytes)
    images = [
        _image(table.columns, body.integer(_bitmap_bytes(column_count)))
        for _ in range(2 if ROW_EVENTS[event.type] == "update" else 1)
    ]
    # With `binlog_row_image=MINIMAL`, a row that has only default values takes no bytes. Count it as one row.
    if not any(image.null_bytes for image in images):
        return 1
    rows, partial = 0, event.type == PARTIAL_UPDATE
    while body.remaining > 0:
        for is_after_image, image in enumerate(images):
            if partial and is_after_image and body.integer(1):
                # Skip the bitmap of partially updated JSON columns. A JSON diff has the same length prefix as a value.
                body.skip(_bitmap_bytes(table.json_columns))
            for fixed, prefix in _row_layout(image, body.integer(image.null_bytes)):
                body.skip(fixed)
                if prefix:
                    body.skip(body.integer(prefix))
        rows += 1
    return rows if body.remaining == 0 else None


class _Image:
    """The columns of a before or after image. Instances are hashed by identity, for fast per-row cache lookups."""

    def __init__(self, columns: tuple[Width, ...], present: int) -> None:
        self.columns = [width for index, width in enumerate(columns) if present >> index & 1]
        self.null_bytes = _bitmap_bytes(len(self.columns))


_image = lru_cache(maxsize=256)(_Image)


@lru_cache(maxsize=1024)
def _row_layout(image: _Image, nulls: int) -> list[Width]:
    """Return the widths of a row's values, merging adjacent fixed-size values."""
    layout, fixed = [], 0
    for index, width in enumerate(image.columns):
        if not nulls >> index & 1:
            fixed += width.fixed
            if width.prefix:
                layout.append(Width(fixed, width.prefix))
                fixed = 0
    return [*layout, Width(fixed)] if fixed else layout


@lru_cache(maxsize=256)
def _parse_table_map(body: bytes) -> TableMap:
    fields, at = [], 0
    for terminator in (1, 1, 0, 0):
        length, at = packed_integer(body, at)
        fields.append(body[at : at + length])
        at += length + terminator
    schema, table, types, metadata = fields
    names = schema.decode(errors="replace"), table.decode(errors="replace")
    unread, widths, parts = iter(metadata), [], []
    try:
        for code in types:
            start = len(metadata) - length_hint(unread)
            widths.append(_width(code, unread))
            parts.append(metadata[start : len(metadata) - length_hint(unread)])
    except KeyError, StopIteration:
        return TableMap(*names, None, types.count(JSON), types)
    return TableMap(*names, tuple(widths), types.count(JSON), types, tuple(parts))


def empty_metadata(code: int) -> bytes:
    """Return all-zero metadata of the correct length for a column type."""
    if code in (_VARCHAR, _BIT, _DECIMAL, _STRING, _ENUM, _SET):
        return bytes(2)
    return bytes(code not in _FIXED_BYTES)


def _width(code: int, metadata: Iterator[int]) -> Width:
    """Return the width of a column type, and consume its metadata."""
    if code in (_FLOAT, _DOUBLE):
        return Width(next(metadata))
    if code in (_BLOB, JSON, _GEOMETRY, _VECTOR):
        return Width(prefix=next(metadata))
    if code in _TEMPORAL_BYTES:
        return Width(_TEMPORAL_BYTES[code] + (next(metadata) + 1) // 2)
    if code == _TYPED_ARRAY:  # A typed array is the hidden column of a multi-valued index, and is stored as JSON.
        if (element := next(metadata)) == _VARCHAR:
            list(islice(metadata, 3))
        else:
            _width(element, metadata)
        return Width(prefix=4)
    if code not in (_VARCHAR, _BIT, _DECIMAL, _STRING, _ENUM, _SET):
        return Width(_FIXED_BYTES[code])
    return _declared_width(code, next(metadata), next(metadata))


def _declared_width(code: int, first: int, second: int) -> Width:
    """Return the width of a type that has two bytes of metadata."""
    if code == _VARCHAR:
        return Width(prefix=2 if second else 1)
    if code == _BIT:
        return Width(second + bool(first))
    if code == _DECIMAL:
        return Width(sum(digits // 9 * 4 + (digits % 9 + 1) // 2 for digits in (first - second, second)))
    if first in (_ENUM, _SET):
        return Width(second)
    # A CHAR column longer than 255 bytes has a 2-byte length prefix.
    # Such a column is recognized by its first metadata byte, which differs from `_STRING`.
    return Width(prefix=1 if first == _STRING else 2)


def _bitmap_bytes(bits: int) -> int:
    return (bits + 7) // 8
