"""Reads the current tables, triggers and constraints of the schemas in a swap."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import NamedTuple

from steps.backups.swap.staging import Name
from steps.clients.mysql.connection import Connection, query

TRIGGER, FOREIGN_KEY, CHECK = "trigger", "foreign key", "check"


class Attached(NamedTuple):
    """A trigger or constraint of a table.

    Its name must be unique among the schema's objects of the same kind. Names are compared case-insensitively.
    """

    table: Name
    kind: str
    name: str

    @property
    def identity(self) -> tuple[str, str, str]:
        """A key that is equal for two triggers or constraints if their names would collide."""
        return self.table[0], self.kind, self.name.lower()

    @property
    def follows_table(self) -> bool:
        """Whether MySQL derived the constraint's name from the table's name, so that RENAME TABLE renames both."""
        infix = {FOREIGN_KEY: "_ibfk_", CHECK: "_chk_"}.get(self.kind)
        return infix is not None and self.name.startswith(self.table[1] + infix)


class Reference(NamedTuple):
    """A foreign key from a child table to a parent table, which may not exist."""

    child: Name
    name: str
    parent: Name


@dataclass(frozen=True)
class Catalog:
    """The tables, views, triggers and constraints in a set of schemas.

    `references` also includes the foreign keys that point into these schemas from other schemas.
    """

    schemas: frozenset[str]
    tables: frozenset[Name]
    views: frozenset[Name]
    attached: frozenset[Attached]
    references: frozenset[Reference]

    def tables_with_triggers(self) -> set[Name]:
        """Return the tables that have triggers. MySQL cannot move them to another schema."""
        return {item.table for item in self.attached if item.kind == TRIGGER}


def read_catalog(connection: Connection, schemas: Collection[str]) -> Catalog:
    """Read the tables, views, triggers and constraints of the given schemas. This works under LOCK TABLES."""

    def read(columns: str, view: str, *schema_columns: str) -> list[tuple[str, ...]]:
        where = " OR ".join(f"{column} IN ({', '.join(['%s'] * len(schemas))})" for column in schema_columns)
        sql = f"SELECT {columns} FROM information_schema.{view} WHERE {where}"
        return [tuple(map(str, row)) for row in query(connection, sql, list(schemas) * len(schema_columns))]

    tables = read("table_schema, table_name, table_type", "tables", "table_schema")
    attached = [
        *read(f"trigger_schema, event_object_table, '{TRIGGER}', trigger_name", "triggers", "trigger_schema"),
        *read("table_schema, table_name, constraint_type, constraint_name", "table_constraints", "table_schema"),
    ]
    references = read(
        "constraint_schema, table_name, constraint_name, unique_constraint_schema, referenced_table_name",
        "referential_constraints",
        "constraint_schema",
        "unique_constraint_schema",
    )
    return Catalog(
        frozenset(row[0] for row in read("schema_name", "schemata", "schema_name")),
        frozenset((schema, name) for schema, name, kind in tables if kind != "VIEW"),
        frozenset((schema, name) for schema, name, kind in tables if kind == "VIEW"),
        frozenset(
            Attached((schema, table), kind.lower(), name)
            for schema, table, kind, name in attached
            if kind.lower() in (TRIGGER, FOREIGN_KEY, CHECK)
        ),
        frozenset(Reference((row[0], row[1]), row[2], (row[3], row[4])) for row in references),
    )
