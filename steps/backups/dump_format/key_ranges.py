"""The primary key range of a chunk, as an SQL condition and as JSON for ``tiphys.json``.

Values of integer columns are ``int``, and all others are ``str``. Text and binary values are hex-encoded in the
column's own character set, which avoids conversion. Decimal and temporal values use the server's text format.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from steps.backups.documents import InvalidDump
from steps.backups.dump_format.columns import Column
from steps.clients.mysql.connection import quoted

Value = int | str

_BYTES = frozenset({"char", "varchar", "binary", "varbinary"})
_TIMES = frozenset({"date", "datetime", "timestamp", "time"})
_HEX, _DECIMAL, _TIME = re.compile(r"(?:[0-9A-F]{2})*"), re.compile(r"-?[0-9]+(\.[0-9]+)?"), re.compile(r"[0-9:. -]+")


def can_split_by(column: Column) -> bool:
    """Return whether a table can be split into key ranges on this column.

    The column's type must have a known sort order, and its values must be expressible as exact literals.
    """
    kind = column.type.lower()
    return not column.generated and (column.integer or kind in _BYTES or kind in _TIMES or kind == "decimal")


def value_sql(column: Column) -> str:
    """Return the SQL expression that selects a column in the format of :data:`Value`."""
    name = quoted(column.name)
    return f"HEX({name})" if column.type.lower() in _BYTES else f"CAST({name} AS CHAR)"


def parse_value(column: Column, text: str) -> Value:
    """Convert a result of `value_sql` to a :data:`Value`."""
    return int(text) if column.integer else text


def literal(column: Column, value: Value) -> str:
    """Return an SQL literal that lets the server use the column's index. Raise InvalidDump if the value is invalid."""
    kind = column.type.lower()
    if column.integer and isinstance(value, int):
        return str(value)
    if isinstance(value, str):
        if kind in _BYTES and _HEX.fullmatch(value):
            return f"_{column.charset or 'binary'} X'{value}'"
        if kind == "decimal" and _DECIMAL.fullmatch(value):
            return value
        if kind in _TIMES and _TIME.fullmatch(value):
            return f"'{value}'"
    raise InvalidDump(
        f"{value!r:.60} is not a valid value for column {column.name} ({column.type}). tiphys.json is damaged."
    )


@dataclass(frozen=True)
class KeyRange:
    """A range of a table's primary key.

    Attributes:
        low: Inclusive lower bound for the leading key columns, or empty to start at the first row.
        high: Upper bound, or empty to end at the last row.
        inclusive: Whether the upper bound is inclusive.
        partition: Partition that the range is limited to, or empty for the whole table.
        offset: Number of leading rows to skip, for a table that is not split by key.
    """

    low: tuple[Value, ...] = ()
    high: tuple[Value, ...] = ()
    inclusive: bool = True
    partition: str = ""
    offset: int = 0

    def condition(self, columns: Sequence[Column]) -> str:
        """Return the SQL condition on the leading key columns, or an empty string if the range is unbounded."""
        parts = []
        if self.low and self.high:
            # The BETWEEN condition is logically redundant, but it lets the optimizer use a single index range scan.
            first, last = literal(columns[0], self.low[0]), literal(columns[0], self.high[0])
            parts.append(f"{quoted(columns[0].name)} BETWEEN {first} AND {last}")
        if self.low and not (self.high and len(self.low) == 1):
            parts.append(_compare_key(columns, self.low, ">", True))
        if self.high and not (self.low and len(self.high) == 1 and self.inclusive):
            parts.append(_compare_key(columns, self.high, "<", self.inclusive))
        return " AND ".join(parts)

    def to_json(self) -> dict[str, Any]:
        """Return the ``keys`` field of a chunk in ``tiphys.json``."""
        fields: dict[str, Any] = {}
        if self.partition:
            fields["partition"] = self.partition
        if self.low:
            fields["from"] = list(self.low)
        if self.high:
            fields["to" if self.inclusive else "below"] = list(self.high)
        if self.offset:
            fields["offset"] = self.offset
        return fields

    @classmethod
    def parse(cls, made: dict[str, Any]) -> KeyRange:
        """Parse the key range that ``tiphys.json`` stores in a chunk's ``keys`` field."""
        high = made.get("to", made.get("below", ()))
        return cls(
            tuple(made.get("from", ())),
            tuple(high),
            "below" not in made,
            str(made.get("partition", "")),
            int(made.get("offset", 0)),
        )


def _compare_key(columns: Sequence[Column], values: tuple[Value, ...], sign: str, inclusive: bool) -> str:
    """Return SQL that compares a composite key with `values`, one column at a time.

    A row comparison such as ``(a, b) > (1, 2)`` is avoided, because the server would not use the index for it.
    """
    name, value = quoted(columns[0].name), literal(columns[0], values[0])
    if len(values) == 1:
        return f"{name} {sign}{'=' if inclusive else ''} {value}"
    return f"({name} {sign} {value} OR ({name} = {value} AND {_compare_key(columns[1:], values[1:], sign, inclusive)}))"
