"""The scope of a restore: the whole schemas and individual tables that it creates."""

import itertools
import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.name_pattern import split_name
from steps.core.errors import BadParameters

MAX_NAME_LENGTH = 64
"""MySQL's limit for a schema name, in characters."""


@dataclass(frozen=True)
class ExistingObjects:
    schemas: frozenset[str]
    tables: frozenset[tuple[str, str]]


@dataclass(frozen=True)
class Scope:
    """The objects that one restore creates.

    Attributes:
        schemas: Schemas that are restored in full.
        tables: Individual tables from other schemas, as (schema, table).
    """

    schemas: frozenset[str]
    tables: frozenset[tuple[str, str]] = frozenset()

    def overlaps(self, other: Scope) -> bool:
        """Return whether the two scopes have an object in common."""
        return bool(
            self.schemas & other.schemas
            or self.tables & other.tables
            or self.schemas & {schema for schema, _ in other.tables}
            or other.schemas & {schema for schema, _ in self.tables}
        )

    def conflicts(self, there: ExistingObjects) -> list[str]:
        """Return the names of the objects in this scope that already exist."""
        tables = sorted(self.tables & there.tables)
        return [*sorted(self.schemas & there.schemas), *(f"{schema}.{table}" for schema, table in tables)]

    def __str__(self) -> str:
        return ", ".join([*sorted(self.schemas), *(f"{schema}.{table}" for schema, table in sorted(self.tables))])


def read_existing_objects(connection: Connection) -> ExistingObjects:
    """Return all schemas and their tables, except the several hundred tables that only describe the server."""
    schemas = query(connection, "SELECT schema_name FROM information_schema.schemata")
    tables = query(
        connection,
        "SELECT table_schema, table_name FROM information_schema.tables"
        " WHERE table_schema NOT IN ('information_schema', 'performance_schema', 'sys')",
    )
    return ExistingObjects(
        frozenset(str(row[0]) for row in schemas), frozenset((str(schema), str(table)) for schema, table in tables)
    )


def displaced_schema_name(schema: str, restore_id: str, taken: Collection[str] = (), word: str = "before") -> str:
    """Return the name of the schema that receives the old tables of `schema`.

    A long name is truncated, and a number is added if the name is in `taken`.
    """
    for number in itertools.count():
        end = f"{number or ''}__{word}_{restore_id[:8]}"
        if (name := schema[: MAX_NAME_LENGTH - len(end)] + end) not in taken:
            return name
    raise AssertionError("unreachable: itertools.count() is infinite")


def is_displaced_schema(name: str) -> bool:
    """Return whether a name is a result of `displaced_schema_name`, so that Tiphys has created the schema."""
    return bool(re.search(r"__(?:before|recovered)_[0-9a-f]{8}$", name))


def parse_tables(names: Iterable[str]) -> list[tuple[str, str]]:
    """Split each ``schema.table`` name. Raise BadParameters unless it has exactly one dot outside backticks."""
    tables = []
    for name in names:
        schema, table = split_name(name)
        if not schema or not table or re.sub(r"`[^`]*`", "", name).count(".") != 1:
            raise BadParameters(f"tables contains {name!r}; expected a comma-separated list of schema.table names")
        tables.append((schema, table))
    return tables
