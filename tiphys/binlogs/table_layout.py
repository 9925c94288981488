"""Describes the columns of a table map event, from its optional metadata and from the table's definition.

For the format, see `Table_map_event` in `libs/mysql/binlog/event/rows_event.h` of the MySQL source. The server always
logs signedness and collations. It logs names, ENUM and SET values and the key only with binlog_row_metadata=FULL.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from steps.backups.binlogs.statements.columns import Column
from steps.backups.binlogs.statements.definition import Definition
from steps.clients.mysql.binlog.events import packed_integer
from steps.clients.mysql.binlog.rows import TABLE_ID, TableMap
from tiphys.binlogs.charsets import BINARY, decode_text

INTEGERS = frozenset({1, 2, 3, 8, 9})
FLOAT, DOUBLE, DATE, YEAR, VARCHAR, BIT, TIMESTAMP, DATETIME, TIME = 4, 5, 10, 13, 15, 16, 17, 18, 19
VECTOR, DECIMAL, ENUM, SET, BLOB, CHAR, GEOMETRY = 242, 246, 247, 248, 252, 254, 255
NUMBERS = INTEGERS | {FLOAT, DOUBLE, YEAR, DECIMAL}
STRINGS = frozenset({VARCHAR, BLOB, CHAR})
_SIGNEDNESS, _CHARSETS, _NAMES, _SET_VALUES, _ENUM_VALUES, _KEY, _PREFIX_KEY, _LABEL_CHARSETS = 1, 2, 4, 5, 6, 8, 9, 10
_HIDDEN = "!hidden!"
"""Name prefix of the hidden columns that MySQL adds for functional indexes."""


@dataclass(frozen=True)
class Field:
    """A column of a row image.

    Attributes:
        name: The column's name, or its position such as @1 if the name is unknown.
        code: MySQL's type code. The binlog records ENUM and SET columns as STRING, but here they have their own codes.
        prefix: Size of the value's length prefix, in bytes.
        labels: The values of an ENUM or SET, or empty if they are unknown.
    """

    name: str
    code: int
    metadata: bytes = b""
    prefix: int = 0
    unsigned: bool = False
    collation: int = BINARY
    labels: tuple[str, ...] = ()

    @property
    def max_bytes(self) -> int:
        """The maximum length of a CHAR, BINARY, VARCHAR or VARBINARY value."""
        if self.code == VARCHAR:
            return int.from_bytes(self.metadata, "little")
        return ((self.metadata[0] & 0x30) ^ 0x30) << 4 | self.metadata[1]


@dataclass(frozen=True)
class Layout:
    """The columns of a table at the time of one transaction. Hidden columns of functional indexes are omitted.

    Attributes:
        key: Positions of the columns that identify a row, or empty if there are none or they are unknown.
        source: Where the column names were found, or an empty string if they are unknown.
        problem: The reason why the names are unknown.
    """

    fields: tuple[Field, ...]
    key: tuple[int, ...] = ()
    source: str = ""
    problem: str = ""


def logged_layout(event_data: bytes, table: TableMap) -> Layout:
    """Return the column layout that a table map event records. `event_data` must not include the checksum."""
    at = TABLE_ID.stop + 2
    for terminator in (1, 1, 0, 0):
        length, at = packed_integer(event_data, at)
        at += length + terminator
    at, extra = at + (len(table.types) + 7) // 8, {}
    while at < len(event_data):
        length, start = packed_integer(event_data, at + 1)
        extra[event_data[at]], at = event_data[start : start + length], start + length
    codes = table.real_types

    def positions(*wanted: int) -> list[int]:
        return [position for position, code in enumerate(codes) if code in wanted]

    signs = "".join(f"{byte:08b}" for byte in extra.get(_SIGNEDNESS, b""))
    unsigned = {position for position, bit in zip(positions(*NUMBERS), signs, strict=False) if bit == "1"}
    collations = _collations(extra, _CHARSETS, positions(*STRINGS, VECTOR))
    collations |= _collations(extra, _LABEL_CHARSETS, positions(ENUM, SET))
    labels = {}
    for code, kind in ((ENUM, _ENUM_VALUES), (SET, _SET_VALUES)):
        for position, values in zip(positions(code), _string_lists(extra.get(kind, b"")), strict=False):
            texts = [decode_text(value, collations.get(position, BINARY)) for value in values]
            labels[position] = () if None in texts else tuple(map(str, texts))
    names = [name.decode(errors="replace") for name in _strings(extra.get(_NAMES, b""), 0, len(codes))[0]]
    fields = tuple(
        Field(
            names[position] if position < len(names) else f"@{position + 1}",
            code,
            table.metadata[position],
            width.prefix,
            position in unsigned,
            collations.get(position, BINARY),
            labels.get(position, ()),
        )
        for position, (code, width) in enumerate(zip(codes, table.columns or (), strict=False))
    )
    while fields and fields[-1].name.startswith(_HIDDEN):
        fields = fields[:-1]
    key = [*_integers(extra.get(_KEY, b"")), *list(_integers(extra.get(_PREFIX_KEY, b"")))[::2]]
    return Layout(fields, tuple(key), "the binary log" if names else "")


def named_layout(logged: Layout, definition: Definition, source: str, max_hidden: int = 0) -> Layout | None:
    """Combine the column layout from the binary log (`logged`) with the table's definition, and return the result.

    The definition supplies the column names, the ENUM and SET values, and the key. Returns None if the definition does
    not match the logged columns.

    Args:
        max_hidden: The number of hidden columns that functional indexes may have added at the end.
    """
    columns = definition.columns
    hidden = len(logged.fields) - len(columns)
    if not 0 <= hidden <= max_hidden or not all(map(_fits, logged.fields, columns, strict=False)):
        return None
    fields = [
        replace(field, name=column.written_name, labels=column.labels)
        for field, column in zip(logged.fields, columns, strict=False)
    ]
    ids = [column.id for column in columns]
    return Layout(tuple(fields), tuple(map(ids.index, definition.key)), source)


def _fits(field: Field, column: Column) -> bool:
    if field.code != column.code:
        return False
    if field.code in INTEGERS:
        return field.unsigned == ("UNSIGNED" in column.details)
    size = int(column.details[0]) if column.details and column.details[0].isdecimal() else None
    if size is None or column.generated:
        return True
    if field.code in (CHAR, VARCHAR):
        return field.max_bytes in (size, 2 * size, 3 * size, 4 * size)
    return field.code not in (DECIMAL, TIME, DATETIME, TIMESTAMP) or field.metadata[0] == size


def _collations(extra: dict[int, bytes], kind: int, positions: Sequence[int]) -> dict[int, int]:
    """Return the collation ID of each column position, from a table map's optional metadata.

    The server writes one of two fields. Field `kind` contains a default collation and the columns that differ from it.
    Field `kind + 1` contains the collation of every column.
    """
    if kind not in extra:
        return dict(zip(positions, _integers(extra.get(kind + 1, b"")), strict=False))
    default, *pairs = _integers(extra[kind])
    exceptions = dict(zip(pairs[::2], pairs[1::2], strict=False))
    return {position: exceptions.get(index, default) for index, position in enumerate(positions)}


def _integers(data: bytes) -> Iterator[int]:
    at = 0
    while at < len(data):
        number, at = packed_integer(data, at)
        yield number


def _strings(data: bytes, at: int, count: int) -> tuple[list[bytes], int]:
    strings: list[bytes] = []
    while len(strings) < count and at < len(data):
        length, at = packed_integer(data, at)
        strings.append(data[at : at + length])
        at += length
    return strings, at


def _string_lists(data: bytes) -> Iterator[list[bytes]]:
    at = 0
    while at < len(data):
        count, at = packed_integer(data, at)
        strings, at = _strings(data, at, count)
        yield strings
