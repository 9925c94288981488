"""Tracks the columns and keys of a table through CREATE TABLE and ALTER TABLE."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from itertools import count

from steps.backups.binlogs.statements.columns import Column, attribute_words, read_charset, read_column
from steps.backups.binlogs.statements.statement import Statement
from steps.clients.mysql.tokens import Cursor, Name

PRIMARY = "primary"
_CONSTRAINTS = ("PRIMARY", "UNIQUE", "FOREIGN", "CHECK")
_NOT_A_COLUMN = ("CONSTRAINT", *_CONSTRAINTS, "KEY", "INDEX", "FULLTEXT", "SPATIAL", "PARTITION")
_GENERATED_NAME = re.compile(r".*_ibfk_(\d+)")
"""Matches a foreign key name that the server generated, such as `orders_ibfk_1`.

Renaming the table changes the name's prefix, so only the trailing number identifies the foreign key.
"""


@dataclass(frozen=True)
class ForeignKey:
    """A foreign key.

    Attributes:
        columns: IDs of the child's columns.
        referenced: Names of the parent's columns. Empty means the primary key.
        on_delete: The ON DELETE action: CASCADE, SET (for SET NULL or SET DEFAULT), or empty for RESTRICT.
        on_update: The ON UPDATE action, with the same values as `on_delete`.
    """

    columns: tuple[str, ...]
    parent: Name
    referenced: tuple[str, ...]
    on_delete: str = ""
    on_update: str = ""


@dataclass(frozen=True)
class Definition:
    """The columns of a table in order, its unique and foreign keys by name, and its default character set."""

    columns: tuple[Column, ...] = ()
    unique: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    foreign: Mapping[str, ForeignKey] = field(default_factory=dict)
    charset: str = ""

    @property
    def key(self) -> tuple[str, ...]:
        """IDs of the columns that identify a row, or an empty tuple if the table has no such key."""
        required = {column.id for column in self.columns if not column.nullable}
        return self.unique.get(PRIMARY) or next((key for key in self.unique.values() if required.issuperset(key)), ())

    @property
    def counter(self) -> str:
        """ID of the AUTO_INCREMENT column, or an empty string if there is none."""
        return next((column.id for column in self.columns if column.auto_increment), "")

    def ids(self, names: tuple[str, ...]) -> tuple[str, ...]:
        """Return the IDs of the named columns, or an empty tuple if any name is unknown."""
        by_name = {column.name: column.id for column in self.columns}
        return tuple(by_name[name] for name in names) if by_name.keys() >= set(names) else ()


def create_definition(statement: Statement, schema_charset: str = "") -> Definition | None:
    """Return the definition in a CREATE TABLE statement, or None if it cannot be parsed."""
    body = _body(statement)
    items = body.group()
    builder = _Builder(Definition(charset=read_charset(body) or schema_charset), "")
    try:
        for item in items.split():
            builder.add(item)
        return builder.finish() if builder.placed else None
    except LookupError, ValueError:
        return None


def alter_definition(old: Definition | None, statement: Statement, stamp: str) -> Definition | None:
    """Return the definition after ALTER TABLE, or None if the statement cannot be parsed or applied to `old`.

    `stamp` must be unique to the statement. It keeps the IDs of new columns distinct from those of dropped columns.
    """
    if old is None:
        return None
    builder, clauses = _Builder(old, stamp), list(_body(statement).split())
    try:
        # A new default character set applies to columns that the same statement adds, regardless of clause order.
        for clause in sorted(clauses, key=lambda clause: clause.peek().word in ("ADD", "MODIFY", "CHANGE")):
            builder.alter(clause)
        return builder.finish()
    except LookupError, ValueError:
        return None


def _body(statement: Statement) -> Cursor:
    body = statement.body.rest()
    body.schema = statement.names[0].schema  # An unqualified parent table is in the child's schema.
    return body


class _Builder:
    """Builds a table definition from the clauses of a statement, with the same rules as the server.

    Clauses that modify a column refer to it by its old name. AFTER clauses and keys refer to it by its new name.
    """

    def __init__(self, old: Definition, stamp: str) -> None:
        self.stamp, self.charset = stamp, old.charset
        self.existing = {column.name: column for column in old.columns}
        self.placed: list[tuple[Column, str | None]] = []
        """Added and moved columns, each with its position: the name after AFTER, "" for FIRST, or None for last."""
        self.unique, self.foreign = dict(old.unique), dict(old.foreign)
        self.new_unique: list[tuple[str, tuple[str, ...]]] = []
        self.new_foreign: list[tuple[str, ForeignKey]] = []

    def alter(self, clause: Cursor) -> None:
        verb = clause.accept("ADD", "DROP", "MODIFY", "CHANGE", "RENAME", "CONVERT", "ALTER")
        if verb == "ADD":
            clause.accept("COLUMN")
            for item in clause.group().split() if clause.peek().word == "(" else [clause]:
                self.add(item)
        elif verb == "DROP":
            self._drop(clause)
        elif verb in ("MODIFY", "CHANGE"):
            clause.accept("COLUMN")
            self._change((clause.take() if verb == "CHANGE" else clause.peek()).value.lower(), clause)
        elif verb == "RENAME":
            self._rename(clause)
        elif verb == "ALTER":
            self._set_default(clause)
        elif charset := read_charset(clause):
            self.charset = charset
            for name, column in self.existing.items() if verb == "CONVERT" else ():
                self.existing[name] = column if column.charset is None else replace(column, charset=charset)

    def add(self, item: Cursor) -> None:
        if item.peek().word not in _NOT_A_COLUMN:
            column = self._column(item, f"{self.stamp}:{item.peek().value.lower()}")
            self.placed.append((column, _position(item)))
            return
        name = ""
        if item.accept("CONSTRAINT") and item.peek().word not in _CONSTRAINTS:
            name = item.take().value.lower()
        kind = item.take().word
        item.accept("KEY", "INDEX")
        index = "" if item.peek().word in ("(", "USING") else item.take().value.lower()
        if item.accept("USING", "TYPE"):
            item.take()
        columns = _key_parts(item)
        if kind in ("PRIMARY", "UNIQUE") and "(" not in columns:
            self.new_unique.append((PRIMARY if kind == "PRIMARY" else index or name, columns))
        elif kind == "FOREIGN":
            self._references(name, columns, item)

    def finish(self) -> Definition:
        columns = list(self.existing.values())
        for column, after in self.placed:
            columns = [other for other in columns if other.id != column.id]
            names = ["", *(other.name for other in columns)]
            columns.insert(len(columns) if after is None else names.index(after), column)
        ids = {column.name: column.id for column in columns}
        if len(ids) < len(columns):
            raise ValueError("two columns have the same name")
        remaining = set(ids.values())
        unique = {
            name: kept for name, key in self.unique.items() if (kept := tuple(filter(remaining.__contains__, key)))
        }
        for name, key in self.new_unique:
            candidates = (key[0] + (f"_{number}" if number > 1 else "") for number in count(1))
            unique[name or next(candidate for candidate in candidates if candidate not in unique)] = tuple(
                ids[part] for part in key
            )
        for name, foreign in self.new_foreign:
            number = max((int(existing) for existing in self.foreign if existing.isdecimal()), default=0) + 1
            self.foreign[name or str(number)] = replace(foreign, columns=tuple(ids[part] for part in foreign.columns))
        columns = [
            replace(column, nullable=False) if column.id in unique.get(PRIMARY, ()) else column for column in columns
        ]
        return Definition(tuple(columns), unique, self.foreign, self.charset)

    def _column(self, item: Cursor, column_id: str) -> Column:
        """Parse a column definition, and record any keys that it declares inline."""
        serial = item.peek(1).word == "SERIAL"
        column = read_column(item, column_id, self.charset)
        words = attribute_words(item)
        if any(word == "KEY" and before != "UNIQUE" for before, word in zip(["", *words], words, strict=False)):
            self.new_unique.append((PRIMARY, (column.name,)))
        if serial or "UNIQUE" in words or "SERIAL" in words:
            self.new_unique.append(("", (column.name,)))
        self._references("", (column.name,), item.rest())
        return column

    def _references(self, name: str, columns: tuple[str, ...], item: Cursor) -> None:
        if not item.skip_to("REFERENCES"):
            return
        parent, referenced, actions = item.name(), _key_parts(item), {}
        while item.skip_to("ON"):
            event = item.take().word
            actions[event] = item.accept("CASCADE", "SET")
        foreign = ForeignKey(columns, parent, referenced, actions.get("DELETE", ""), actions.get("UPDATE", ""))
        self.new_foreign.append((_GENERATED_NAME.sub(r"\1", name), foreign))

    def _drop(self, clause: Cursor) -> None:
        kind = clause.accept(*_NOT_A_COLUMN, "COLUMN") or "COLUMN"
        clause.accept("KEY")
        name = PRIMARY if kind == "PRIMARY" else clause.take().value.lower()
        if kind == "COLUMN":
            del self.existing[name]
        if kind in ("PRIMARY", "KEY", "INDEX", "CONSTRAINT"):
            self.unique.pop(name, None)
        if kind in ("FOREIGN", "CONSTRAINT"):
            self.foreign.pop(_GENERATED_NAME.sub(r"\1", name), None)

    def _change(self, name: str, clause: Cursor) -> None:
        column = self.existing[name] = self._column(clause, self.existing[name].id)
        if (after := _position(clause)) is not None:
            self.placed.append((column, after))

    def _rename(self, clause: Cursor) -> None:
        kind = clause.accept("COLUMN", "INDEX", "KEY")
        old, new = clause.peek().value.lower(), clause.peek(2).value.lower()
        if kind == "COLUMN":
            self.existing[old] = replace(self.existing[old], name=new, written_name=clause.peek(2).value)
        elif kind and old in self.unique:
            self.unique[new] = self.unique.pop(old)

    def _set_default(self, clause: Cursor) -> None:
        clause.accept("COLUMN")
        name, verb = clause.take().value.lower(), clause.take().word
        # MySQL rejects a change to the default of a column that the same statement adds (error 1054).
        if clause.accept("DEFAULT") and name in self.existing:
            computed = clause.peek().word == "("
            constant = verb == "SET" and not computed and clause.peek().word != "NULL"
            self.existing[name] = replace(self.existing[name], constant_default=constant, computed_default=computed)


def _key_parts(item: Cursor) -> tuple[str, ...]:
    """Read the column names of a key. A key part that is an expression is returned as "("."""
    return tuple(part.peek().value.lower() for part in item.group().split())


def _position(attributes: Cursor) -> str | None:
    rest = attributes.rest()
    found = rest.skip_to("FIRST", "AFTER")
    return rest.take().value.lower() if found == "AFTER" else "" if found else None
