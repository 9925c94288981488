r"""The SELECT expression and the output encoding of each column type in a dump.

Rows use the default ``LOAD DATA`` format: fields end with a tab, lines end with a newline, a backslash escapes these
three characters, and NULL is ``\N``. Binary columns are written in Base64, as recorded in ``Table.decode``. Text is
also written in Base64 if its character set does not round-trip through UTF-8. Otherwise a backslash in ``sjis``, for
example, would be restored as a different character.
"""

import re
import unicodedata
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from steps.backups.dump_format.row_parser import BASE64, ESCAPED, PLAIN
from steps.clients.mysql.connection import quoted

_BINARY = frozenset(
    {
        "binary",
        "varbinary",
        "tinyblob",
        "blob",
        "mediumblob",
        "longblob",
        "bit",
        "geometry",
        "point",
        "linestring",
        "polygon",
        "multipoint",
        "multilinestring",
        "multipolygon",
        "geomcollection",
        "geometrycollection",
        "vector",
    }
)
TEXT_TYPES = frozenset({"char", "varchar", "tinytext", "text", "mediumtext", "longtext"})
_ROUND_TRIP_CHARSETS = frozenset(
    {"utf8mb4", "utf8mb3", "utf16", "utf16le", "utf32", "ascii", "latin1", "latin2", "latin5", "latin7", "macce"}
    | {"cp850", "cp852", "cp866", "keybcs2", "koi8r", "koi8u", "macroman"}
)
"""Character sets that round-trip through UTF-8 without changing any bytes, as tested on a server.

The others have characters that Unicode lacks, or map two characters to the same code point.
"""
_WIDE_CHARSETS = frozenset({"ucs2", "utf16", "utf16le", "utf32"})
"""Character sets that use at least two bytes per character.

An ENUM column in one of these character sets accepts a numeric index only as a binary string.
"""
_PLAIN = frozenset({"decimal", "double", "float", "date", "datetime", "timestamp", "time", "year"})
_INTEGER = frozenset({"tinyint", "smallint", "mediumint", "int", "bigint"})

_LABEL = re.compile(r"'((?:[^'\\]|''|\\.)*)'", re.DOTALL)
_ESCAPED = re.compile(r"''|\\(.)", re.DOTALL)
_UNESCAPED = {"n": "\n", "r": "\r", "0": "\0", None: "'"}
_DIGITS = re.compile(r"(?:float|double)\((\d+),(\d+)\)")

COLUMN_PARTS = (
    "column_name, data_type, is_nullable = 'YES', generation_expression <> ''"
    " AND extra NOT LIKE '%%DEFAULT_GENERATED%%', COALESCE(character_set_name, ''), column_type,"
    " extra LIKE '%%MASKING POLICY%%'"
)
"""The select list of an `information_schema.columns` query whose rows `parse_columns` can parse.

A column whose default value is an expression is not reported as generated.
"""

COLUMNS_SQL = (
    f"SELECT {COLUMN_PARTS} FROM information_schema.columns"
    " WHERE table_schema = %s AND table_name = %s ORDER BY ordinal_position"
)
"""Query for the columns of a table, including invisible ones."""

KEY_SQL = (
    "SELECT column_name, sub_part, collation FROM information_schema.statistics"
    " WHERE table_schema = %s AND table_name = %s AND index_name = 'PRIMARY' ORDER BY seq_in_index"
)
"""Query for a table's primary key columns in order, each with its prefix length and sort direction (A or D)."""


@dataclass(frozen=True, slots=True)
class Column:
    name: str
    type: str
    nullable: bool
    generated: bool
    charset: str = ""
    definition: str = ""
    """The full column type, as shown in information_schema."""
    has_masking_policy: bool = False

    @property
    def labels(self) -> tuple[str, ...]:
        """The permitted values of an ENUM or SET column."""
        if self.type.lower() not in ("enum", "set"):
            return ()
        return tuple(
            _ESCAPED.sub(lambda match: _UNESCAPED.get(match[1], match[1]), label)
            for label in _LABEL.findall(self.definition)
        )

    @property
    def max_value(self) -> str:
        """The maximum value of a FLOAT(M,D) or DOUBLE(M,D) column, or an empty string for other types."""
        match = _DIGITS.match(self.definition.lower())
        digits, scale = (int(match[1]), int(match[2])) if match else (0, 0)
        return f"{'9' * (digits - scale) or '0'}.{'9' * scale}" if match else ""

    @property
    def encoded(self) -> bool:
        """Whether the column's values are written in Base64."""
        kind = self.type.lower()
        if kind in ("enum", "set"):
            return self.charset in _WIDE_CHARSETS
        return kind in _BINARY or (kind in TEXT_TYPES and self.charset not in _ROUND_TRIP_CHARSETS)

    @property
    def integer(self) -> bool:
        return self.type.lower() in _INTEGER

    @property
    def encoding(self) -> int:
        """The output encoding for `result_set`. Raises ValueError if the column type is not supported."""
        kind = self.type.lower()
        if self.encoded:
            return BASE64
        if kind in TEXT_TYPES or kind in ("enum", "set", "json"):
            return ESCAPED
        if self.integer or kind in _PLAIN:
            return PLAIN
        raise ValueError(f"column {self.name} has the unsupported type {self.type}")

    @property
    def select_sql(self) -> str:
        """SQL expression that returns the value as text, or as bytes if the column is written in Base64."""
        name, kind = quoted(self.name), self.type.lower()
        value = f"CAST({name} AS BINARY)" if self.encoded and kind not in _BINARY else name
        if kind == "float":
            # The server prints a FLOAT with 6 digits. Write it at full precision if 6 digits would change its value.
            value = f"CONCAT(IF(CAST(CONCAT({name}) AS FLOAT) = {name}, {name}, CAST({name} AS DOUBLE)))"
        if self.max_value:
            # Rounding can store a value above the column's maximum. Clamp such a value, or it would fail to load.
            largest = f"CONCAT(IF({name} < 0, '-', ''), '{self.max_value}')"
            return f"IF(ABS({name}) > {self.max_value}, {largest}, CONCAT({value}))"
        if kind == "enum":
            # Write the ENUM error value as index 0. Its text is '', which may also be a valid member of the ENUM.
            return f"IF({name} = 0, {self._zero}, {value})"
        if kind == "set" and "" in self.labels:
            # Write a SET value as a bitmask if it includes the member '', which the text form would lose.
            # Pad the bitmask to 20 digits, so that it is not mistaken for the name of a SET member.
            # The 20-byte bitmask is also a whole number of characters at every character width (1, 2 or 4 bytes).
            number = f"CAST({name} AS UNSIGNED)"
            digits = f"LPAD({number}, 20, '0')"
            written = f"CAST({digits} AS BINARY)" if self.encoded else digits
            return f"IF({number} & {1 << self.labels.index('')}, {written}, {value})"
        return value

    @property
    def _zero(self) -> str:
        """A literal that LOAD DATA reads as ENUM index 0: a string of zeros that is not one of the ENUM's values."""
        if self.encoded:
            # The server keeps a binary string unchanged only if its length is a multiple of the character width.
            # Use four bytes, which is a whole number of characters in both UTF-16 and UTF-32.
            # The server first looks the bytes up as a label. In UTF-16, "0000" is the character U+3030, twice.
            codec = "utf-16-le" if self.charset == "utf16le" else "utf-16-be"
            taken = {label.encode(codec) for label in self.labels}
            zero = next((zero for zero in ("0000", "+000", " 000", " +00") if zero.encode() not in taken), "  00")
            return f"_binary'{zero}'"
        labels = {_with_ascii_digits(label) for label in self.labels}
        return next((f"'{'0' * digits}'" for digits in range(1, 6) if "0" * digits not in labels), "''")


def _with_ascii_digits(label: str) -> str:
    """Replace full-width and other digits with ASCII digits, because Unicode collations treat them as equal."""
    return "".join(str(unicodedata.digit(character, character)) for character in label)


def decoders(columns: list[Column]) -> dict[str, str]:
    """Return the SQL decoding function for each encoded column."""
    return {column.name: "FROM_BASE64" for column in columns if column.encoded}


def primary_key_of(rows: Iterable[Sequence[Any]], columns: Sequence[Column]) -> tuple[Column, ...]:
    """Return the primary key columns from a KEY_SQL result, or an empty tuple if rows cannot be read in key order.

    Index order differs from value order if the key uses column prefixes or mixes ascending and descending columns.
    """
    key_parts = list(rows)
    if any(part for _, part, _ in key_parts) or len({as_text(direction) for _, _, direction in key_parts}) != 1:
        return ()
    by_name = {column.name: column for column in columns}
    return tuple(by_name[str(name)] for name, _, _ in key_parts)


def parse_columns(rows: Iterable[Sequence[Any]]) -> list[Column]:
    """Parse the result of COLUMNS_SQL."""
    return [
        Column(
            str(name), as_text(kind), bool(null), bool(generated), as_text(charset), as_text(definition), bool(masked)
        )
        for name, kind, null, generated, charset, definition, masked in rows
    ]


def as_text(value: Any) -> str:
    """Convert a value from a system table to `str`. The driver sometimes returns these as bytes."""
    return value.decode() if isinstance(value, bytes | bytearray) else str(value)
