"""Pairs the columns of two versions of a table, and compares their values in SQL. The tables' aliases are o and n."""

from collections.abc import Mapping
from typing import NamedTuple

from steps.backups.swap.staging import Name
from steps.clients.mysql.connection import Connection, query, quoted


class Column(NamedTuple):
    """A column with its quoted name. It is `required` if an INSERT must provide a value."""

    name: str
    type: str = ""
    collation: str = ""
    generated: bool = False
    required: bool = False


class Pair(NamedTuple):
    old: Column
    new: Column

    @property
    def joined(self) -> str:
        """A condition that is true if the new table treats both values as the same key."""
        value, collation = f"o.{self.old.name}", self.new.collation
        if collation and collation != self.old.collation:
            value = f"CONVERT({value} USING {collation.partition('_')[0]}) COLLATE {collation}"
        return f"{value} = n.{self.new.name}"

    @property
    def same(self) -> str:
        """A condition that is true if both values are equal, including their case and accents."""
        form = "CAST({} AS BINARY)"
        if self.old.collation and self.new.collation:
            form = form if self.old.collation == self.new.collation else "CAST(CONVERT({} USING utf8mb4) AS BINARY)"
        elif self.old.type != self.new.type or self.old.type.startswith("float"):
            # The text of a number or time depends on its type, and that of a FLOAT has only six digits.
            form = "{}"
        return f"{form.format(f'o.{self.old.name}')} <=> {form.format(f'n.{self.new.name}')}"


def describe_columns(connection: Connection, table: Name) -> dict[str, Column]:
    """Return all columns of a table in order, including invisible ones, by lowercase name."""
    rows = query(
        connection,
        "SELECT column_name, column_type, collation_name, generation_expression <> '',"
        " is_nullable = 'NO' AND column_default IS NULL AND data_type <> 'enum' AND extra NOT LIKE '%auto_increment%'"
        " FROM information_schema.columns WHERE table_schema = %s AND table_name = %s ORDER BY ordinal_position",
        table,
    )
    return {
        name.lower(): Column(quoted(name), str(kind), collation or "", bool(generated), required and not generated)
        for name, kind, collation, generated, required in rows
    }


def pair_columns(old: Mapping[str, Column], new: Mapping[str, Column], later: Mapping[str, str]) -> dict[str, Pair]:
    """Return the pairs by quoted old name. Columns are paired by their name in `later`, or else by their own."""
    known = {name: later_name for name, later_name in later.items() if later_name in new}
    names = {name: name for name in old if name in new and name not in known.values()} | known
    return {column.name: Pair(column, new[names[name]]) for name, column in old.items() if name in names}


def read_pairs(connection: Connection, old: Name, new: Name) -> dict[str, Pair]:
    """Pair the columns that have the same name in both tables."""
    return pair_columns(describe_columns(connection, old), describe_columns(connection, new), {})
