"""Reads the columns, unique keys and foreign keys of a live table, and builds SQL expressions for its values."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby
from typing import NamedTuple

from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Name
from steps.undo.server import Server

SHOWN_CHARACTERS = 200
_BINARY = re.compile(r".*(binary|blob)|vector|bit")
_SPATIAL = re.compile(r"geom.*|.*(point|linestring|polygon)")
_FOREIGN_KEYS = (
    "SELECT constraint_schema, table_name, constraint_name, unique_constraint_schema, referenced_table_name,"
    " delete_rule, update_rule FROM information_schema.referential_constraints WHERE "
)
_AS_CHILD = "constraint_schema = %s AND table_name = %s"
_AS_PARENT = "unique_constraint_catalog = 'def' AND unique_constraint_schema = %s AND referenced_table_name = %s"


class Column(NamedTuple):
    """A column.

    Attributes:
        kind: The name of its data type.
        type: The full type with its length.
        extra: The attributes in the EXTRA column of `information_schema.columns`.
        expression: The expression of a generated column.
    """

    name: str
    kind: str
    type: str
    collation: str | None
    pads: bool
    virtual: bool
    nullable: bool
    extra: str = ""
    expression: str = ""
    default: str | None = None

    @property
    def can_be_omitted(self) -> bool:
        """Whether the server gives the column a valid default if a row event inserts a row without it."""
        if "DEFAULT_GENERATED" in self.extra:
            return (self.default or "").startswith("CURRENT_TIMESTAMP")
        return self.nullable or not (self.kind in ("json", "vector") or _SPATIAL.fullmatch(self.kind))

    @property
    def is_integer(self) -> bool:
        return self.kind in ("tinyint", "smallint", "mediumint", "int", "bigint")

    def of(self, alias: str) -> str:
        return f"{alias}.{quoted(self.name)}" if alias else quoted(self.name)

    def exact(self, alias: str) -> str:
        """Return an SQL expression for comparing the column's values byte by byte, regardless of collation."""
        value = self.of(alias)
        if self.kind in ("enum", "set", "bit"):
            value = f"{value} + 0"
        elif self.kind in ("float", "double"):
            value = f"CAST({value} AS DOUBLE)"
        return f"CAST({value} AS BINARY)"

    def weight(self, alias: str, length: int | None = None) -> str:
        """Return an SQL expression whose values compare as the column's values do in an index.

        `length` is the prefix length of the index, if it has one.
        """
        value = f"LEFT({self.of(alias)}, {length})" if length else self.of(alias)
        if self.collation and self.kind not in ("enum", "set"):
            return f"WEIGHT_STRING({f'RTRIM({value})' if self.pads else value})"
        if self.is_integer:  # Adding 0 to the value removes the leading zeros of a ZEROFILL column.
            return f"CAST({value} + 0 AS BINARY)"
        return value if length else self.exact(alias)

    def shown(self, alias: str, length: int = SHOWN_CHARACTERS) -> str:
        """Return an SQL expression that converts the column's value to text of at most `length` characters."""
        value = self.of(alias)
        if _BINARY.fullmatch(self.kind) or _SPATIAL.fullmatch(self.kind):
            value = f"CONCAT('0x', HEX(LEFT({self.exact(alias) if self.kind == 'vector' else value}, {length // 2})))"
        return f"LEFT(CONVERT({value} USING utf8mb4), {length})"


class Part(NamedTuple):
    """A key part: a column with an optional prefix length, or the expression of a functional index."""

    column: Column | None
    length: int | None
    expression: str

    def of(self, alias: str) -> str:
        if self.column is None:
            return f"({self.expression})"
        return f"LEFT({self.column.of(alias)}, {self.length})" if self.length else self.column.of(alias)

    def matches(self, alias: str, value: str) -> str:
        """Return an SQL condition that compares this key part of a live row with `value`."""
        condition = f"{self.of(alias)} = {value}"
        # The text of a SET value is ambiguous if '' is one of its members, and an index lookup can then miss the row.
        if self.column and self.column.kind == "set" and re.search(r"[(,]''[,)]", self.column.type):
            return f"{self.of(alias)} + 0 = {value} + 0"
        # Also compare ENUM and SET values as numbers, because an invalid ENUM value and '' have the same text.
        if self.column and self.column.kind in ("enum", "set"):
            condition += f" AND {self.of(alias)} + 0 = {value} + 0"
        return condition


class Index(NamedTuple):
    name: str
    unique: bool
    parts: tuple[Part, ...]

    @property
    def columns(self) -> list[Column]:
        return [part.column for part in self.parts if part.column]

    def uses(self, column: Column) -> bool:
        """Return whether a column is a key part, or appears in the expression of one."""
        name = quoted(column.name.lower())
        return any(part.column == column or name in part.expression.lower() for part in self.parts)


class ForeignKey(NamedTuple):
    """A foreign key. `on_delete` and `on_update` are true if that referential action changes child rows."""

    name: str
    child: Name
    parent: Name
    child_columns: tuple[str, ...]
    parent_columns: tuple[str, ...]
    on_delete: bool
    on_update: bool

    def __str__(self) -> str:
        return f"{quoted(self.name)} of {self.child}"


@dataclass(frozen=True)
class Definition:
    """The definition of a live table.

    Attributes:
        key: The primary key, or the unique key that InnoDB uses in its place. None if there is neither.
        parents: The foreign keys of this table.
        children: The foreign keys that reference this table.
        fingerprint: Detects later DDL (see `read_fingerprint`). It is read before the columns and keys.
    """

    name: Name
    engine: str
    columns: tuple[Column, ...]
    indexes: tuple[Index, ...]
    key: Index | None
    parents: tuple[ForeignKey, ...]
    children: tuple[ForeignKey, ...]
    fingerprint: str

    def named(self, names: Sequence[str]) -> list[Column]:
        by_name = {column.name.lower(): column for column in self.columns}
        return [by_name[name.lower()] for name in names]

    def positions(self, columns: Sequence[Column]) -> list[int]:
        return sorted({self.columns.index(column) for column in columns})

    def checked_with(self, key: ForeignKey) -> list[Column]:
        """Return the columns of which an update makes InnoDB look for the parent row of one of the foreign keys.

        These are the columns in an entry of the foreign key's index, which include the primary key.
        """
        own = self.named(key.child_columns)
        indexes = [index for index in self.indexes if index == self.key or index.columns[: len(own)] == own]
        return list(dict.fromkeys([*own, *(column for index in indexes for column in index.columns)]))

    def identity(self, alias: str) -> str:
        """Return an expression that identifies a row by the bytes of its key."""
        return digest([column.exact(alias) for column in self.key.columns]) if self.key else "'-'"


def identical(columns: Sequence[Column], one: str, other: str) -> str:
    """Return an SQL condition that is true if two rows have the same bytes in `columns`."""
    return f"({' AND '.join(f'{column.exact(one)} <=> {column.exact(other)}' for column in columns)})"


def digest(expressions: Sequence[str]) -> str:
    """Return an expression for a short hash of several values, which is NULL if any of them is NULL."""
    values = ", '.', ".join(f"HEX({expression})" for expression in expressions)
    return f"LEFT(SHA2(CONCAT({values}), 256), 32)"


def read_triggers(server: Server, name: Name) -> list[str]:
    where = "WHERE event_object_schema = %s AND event_object_table = %s"
    return sorted(row[0] for row in server.run(f"SELECT trigger_name FROM information_schema.triggers {where}", name))


def read_fingerprint(server: Server, name: Name) -> str:
    """Return a string that changes when a table is altered, truncated or replaced, or gets a trigger or a child."""
    create = re.sub(r" AUTO_INCREMENT=\d+", "", str(server.run(f"SHOW CREATE TABLE {name.sql}")[0][1]))
    file = f"{name.schema}/{name.table}"
    spaces = server.run(
        "SELECT space FROM information_schema.innodb_tablespaces_brief WHERE name = %s OR name BETWEEN %s AND %s",
        [file, f"{file}#p#", f"{file}#p$"],
    )
    children = sorted(server.run(_FOREIGN_KEYS + _AS_PARENT, name))
    return repr((create, sorted(spaces), children, read_triggers(server, name)))


def read_definition(server: Server, name: Name) -> Definition | None:
    """Return a table's definition, or None if there is no such table."""
    where = "WHERE table_schema = %s AND table_name = %s"
    engine = server.run(f"SELECT engine FROM information_schema.tables {where} AND table_type = 'BASE TABLE'", name)
    if not engine:
        return None
    fingerprint = read_fingerprint(server, name)
    columns = {
        column: Column(
            column,
            _text(kind),
            _text(full),
            collation,
            pad == "PAD SPACE",
            "VIRTUAL" in extra,
            null == "YES",
            extra,
            _unescaped(expression),
            None if default is None else _text(default),
        )
        for column, kind, full, collation, pad, extra, null, expression, default in server.run(
            "SELECT column_name, data_type, column_type, collation_name, pad_attribute, extra, is_nullable,"
            " generation_expression, CAST(column_default AS BINARY)"
            f" FROM information_schema.columns LEFT JOIN information_schema.collations USING (collation_name) {where}"
            " ORDER BY ordinal_position",
            name,
        )
    }
    # Keep the order of SHOW INDEX, because InnoDB uses the first suitable unique key if there is no primary key.
    indexes = tuple(
        Index(index, not int(repeats), tuple(Part(columns.get(row[4]), row[7], _unescaped(row[14])) for row in rows))
        for (repeats, index), rows in groupby(server.run(f"SHOW INDEX FROM {name.sql}"), lambda row: row[1:3])
    )
    key = next((index for index in indexes if _identifies_rows(index)), None)
    parents, children = (_read_foreign_keys(server, condition, name) for condition in (_AS_CHILD, _AS_PARENT))
    return Definition(name, engine[0][0], tuple(columns.values()), indexes, key, parents, children, fingerprint)


def _identifies_rows(index: Index) -> bool:
    whole = all(part.column and not (part.column.nullable or part.column.virtual) for part in index.parts)
    return index.unique and whole


def _read_foreign_keys(server: Server, condition: str, name: Name) -> tuple[ForeignKey, ...]:
    keys = []
    for schema, table, key, parent_schema, parent, *rules in server.run(_FOREIGN_KEYS + condition, name):
        pairs = server.run(
            "SELECT column_name, referenced_column_name FROM information_schema.key_column_usage"
            " WHERE table_schema = %s AND table_name = %s AND constraint_name = %s"
            " AND referenced_column_name IS NOT NULL ORDER BY ordinal_position",
            [schema, table, key],
        )
        own, referenced = zip(*pairs, strict=True)
        on_delete, on_update = (rule not in ("RESTRICT", "NO ACTION") for rule in rules)
        keys.append(
            ForeignKey(key, Name(schema, table), Name(parent_schema, parent), own, referenced, on_delete, on_update)
        )
    return tuple(keys)


def _text(value: str | bytes | bytearray) -> str:
    return value if isinstance(value, str) else value.decode(errors="replace")


def _unescaped(expression: str | bytes | None) -> str:
    """Remove the backslash escapes that MySQL's data dictionary adds to the expression of a functional index."""
    return re.sub(r"\\(['\\])", r"\1", _text(expression or ""))
