"""Decodes row events into the raw bytes of each value, and re-encodes them for a different column list."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from steps.clients.mysql.binlog.events import HEADER, CorruptBinlog, Event, event_body, new_event, packed_integer
from steps.clients.mysql.binlog.rows import JSON, PARTIAL_UPDATE, ROW_EVENTS, TableMap, empty_metadata

END_OF_STATEMENT, NO_FOREIGN_KEY_CHECKS, CASCADES_LOGGED = 0x1, 0x2, 0x10
"""Row event flags. In MySQL 9.6 and later, CASCADES_LOGGED means that cascaded changes have their own events."""
_FLAGS = slice(HEADER.size + 6, HEADER.size + 8)
_ID_AND_FLAGS = 8
_FIRST_V2_EVENT = 30

Image = dict[int, bytes | None]
"""The stored bytes of each value in a row image, by the position of its column."""


class Row(NamedTuple):
    """A change to one row.

    Attributes:
        before: The before image, or None for an insert.
        after: The after image, or None for a delete.
        diffs: Positions in `after` that hold a partial update of a JSON document.
    """

    before: Image | None
    after: Image | None
    diffs: frozenset[int] = frozenset()

    @property
    def changed(self) -> list[int]:
        """Positions of the columns whose values this row change sets or modifies."""
        before, after = self.before or {}, self.after or {}
        return [at for at, value in after.items() if at not in before or before[at] != value or at in self.diffs]


def flags_of(event: Event) -> int:
    return int.from_bytes(event.data[_FLAGS], "little")


def may_cascade_unlogged(event: Event) -> bool:
    """Return whether foreign key actions for a row event would have changed child rows without logging them."""
    return ROW_EVENTS[event.type] != "insert" and not flags_of(event) & (CASCADES_LOGGED | NO_FOREIGN_KEY_CHECKS)


def with_flags(event: Event, flags: int) -> Event:
    """Return a copy of a row event with additional flags set."""
    value = (flags_of(event) | flags).to_bytes(2, "little")
    return Event(event.data[: _FLAGS.start] + value + event.data[_FLAGS.stop :], event.rest)


def read_rows(event: Event, table: TableMap, checksum_bytes: int) -> Iterator[Row]:
    """Yield the rows of a row event. The whole event is read into memory.

    Raises:
        CorruptBinlog: The event does not match its table map, or a column has an unknown type.
    """
    if table.columns is None:
        raise CorruptBinlog(f"{table.schema}.{table.table} has a column of an unknown type")
    body, kind, widths = event_body(event, checksum_bytes), ROW_EVENTS[event.type], table.columns
    extra = int.from_bytes(body[_ID_AND_FLAGS : _ID_AND_FLAGS + 2], "little") if event.type >= _FIRST_V2_EVENT else 0
    count, at = packed_integer(body, _ID_AND_FLAGS + extra)
    documents = [position for position, code in enumerate(table.types) if code == JSON]

    def bitmap(positions: Sequence[int]) -> list[int]:
        nonlocal at
        size = (len(positions) + 7) // 8
        bits = int.from_bytes(body[at : at + size], "little")
        at += size
        return [position for index, position in enumerate(positions) if bits >> index & 1]

    def image(present: list[int]) -> Image:
        nonlocal at
        values: Image = dict.fromkeys(present)
        nulls = bitmap(present)
        for position in present:
            if position not in nulls:
                size, prefix = widths[position]
                if prefix:
                    size = prefix + int.from_bytes(body[at : at + prefix], "little")
                values[position] = body[at : at + size]
                at += size
        return values

    in_before = bitmap(range(count)) if kind != "insert" else []
    in_after = bitmap(range(count)) if kind != "delete" else []
    while True:
        before = image(in_before) if kind != "insert" else None
        diffs = bitmap(documents) if event.type == PARTIAL_UPDATE and bitmap([0]) else []
        yield Row(before, image(in_after) if kind != "delete" else None, frozenset(diffs))
        if at > len(body):
            raise CorruptBinlog(f"a row of {table.schema}.{table.table} does not match its table map")
        if at == len(body) or not (in_before or in_after):
            return


def write_rows(like: Event, table: TableMap, rows: Sequence[Row], checksum_bytes: int) -> Event:
    """Encode `rows` as a row event with the type, table ID and flags of `like`. All rows must have the same columns."""
    positions = range(len(table.types))
    documents = [position for position in positions if table.types[position] == JSON]
    parts = [like.data[HEADER.size : _FLAGS.stop], b"\2\0" * (like.type >= _FIRST_V2_EVENT), packed(len(positions))]
    parts += [_bitmap([at in image for at in positions]) for image in rows[0][:2] if image is not None]
    for row in rows:
        parts += _image_parts(row.before)
        if like.type == PARTIAL_UPDATE:
            parts.append(b"\1" + _bitmap([at in row.diffs for at in documents]) if row.diffs else b"\0")
        parts += _image_parts(row.after)
    return new_event(like, b"".join(parts), checksum_bytes)


def rearrange_map(
    event: Event, table: TableMap, sources: Sequence[int | None], added: Mapping[int, int], checksum_bytes: int
) -> Event:
    """Return a table map event with a different column list and without the optional metadata.

    An added column gets all-zero metadata, which makes the applier compare only its type code (see
    `can_convert_field_to` in `sql/rpl_utility.cc`). This is safe because no row image has a value for that column.

    Args:
        sources: For each new column, its position in `table`, or None if the column is added.
        added: The type code of each added column, by its new position.
    """
    types = bytes(added[at] if source is None else table.types[source] for at, source in enumerate(sources))
    metadata = b"".join(
        empty_metadata(added[at]) if source is None else table.metadata[source] for at, source in enumerate(sources)
    )
    names = [packed(len(name.encode())) + name.encode() + b"\0" for name in (table.schema, table.table)]
    parts = [event.data[HEADER.size : _FLAGS.stop], *names, packed(len(types)), types, packed(len(metadata))]
    return new_event(event, b"".join([*parts, metadata, _bitmap([True] * len(types))]), checksum_bytes)


def _image_parts(image: Image | None) -> list[bytes]:
    values = [image[at] for at in sorted(image)] if image else []
    return [_bitmap([value is None for value in values]), *filter(None, values)]


def _bitmap(bits: Sequence[bool]) -> bytes:
    return sum(bit << index for index, bit in enumerate(bits)).to_bytes((len(bits) + 7) // 8, "little")


def packed(number: int) -> bytes:
    return bytes([number]) if number < 251 else b"\xfc" + number.to_bytes(2, "little")
