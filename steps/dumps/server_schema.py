"""What is on the server to be backed up: schemas, tables, views, stored programs, accounts."""

from __future__ import annotations

from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cached_property
from typing import Any

from steps.dumps.columns import COLUMN_PARTS, Column, parse_columns, primary_key_of
from steps.dumps.name_pattern import NamePattern, quote_if_needed, suggestion
from steps.dumps.scope import ExistingObjects
from steps.errors import BadParameters
from steps.mysql.connection import query

SYSTEM_SCHEMAS = (
    "information_schema",
    "mysql",
    "mysql_innodb_cluster_metadata",
    "mysql_innodb_cluster_metadata_bkp",
    "mysql_innodb_cluster_metadata_previous",
    "ndbinfo",
    "performance_schema",
    "sys",
    "tiphys",
)
"""Schemas of the server, the operator and this program: every cluster has its own, and a restore leaves them out."""
SYSTEM_USERS = (
    "mysql.*",
    "mysql_innodb_cluster_*",
    "mysqladmin",
    "mysqlbackup",
    "mysqlhealthchecker",
    "mysqlmetrics",
    "mysqlrouter",
    "localroot",
    "tiphys_binlogs",
)
"""Accounts of the server, the operator and this program: every cluster has its own."""

TABLES_PER_QUERY = 200
"""Tables that one query of information_schema describes: a schema may have tens of thousands."""

_RowsByTable = dict[str, list[tuple[Any, ...]]]


@dataclass(frozen=True)
class Selection:
    """What is wanted, as patterns of schemas and of ``schema.table`` (:mod:`steps.dumps.name_pattern`).

    Attributes:
        include: empty for everything.
        exclude: wins over `include`.
        exclude_users: patterns of user names, beside those of the system.
        system_schemas: that are never wanted.
    """

    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    exclude_users: tuple[str, ...] = ()
    system_schemas: tuple[str, ...] = SYSTEM_SCHEMAS

    @cached_property
    def _included(self) -> tuple[NamePattern, ...]:
        return tuple(map(NamePattern, self.include))

    @cached_property
    def _excluded(self) -> tuple[NamePattern, ...]:
        return tuple(map(NamePattern, self.exclude))

    def table(self, schema: str, table: str) -> bool:
        """Whether a table or view is wanted."""
        wanted = not self.include or any(p.has_table(schema, table) for p in self._included)
        return wanted and not any(p.has_table(schema, table) for p in self._excluded)

    def schema(self, schema: str) -> bool:
        """Whether a schema is wanted, at least a part of it."""
        wanted = not self.include or any(p.may_have_table_of(schema) for p in self._included)
        return wanted and not any(p.has_schema(schema) for p in self._excluded)

    def whole_schema(self, schema: str) -> bool:
        """Whether a schema is wanted even where none of its tables are."""
        return self.schema(schema) and (not self.include or any(p.has_schema(schema) for p in self._included))

    def user(self, name: str) -> bool:
        """Whether an account is wanted."""
        return not any(fnmatchcase(name, p) for p in (*SYSTEM_USERS, *self.exclude_users))


@dataclass(frozen=True)
class TableInfo:
    """A table as the server describes it.

    Attributes:
        schema: its schema.
        name: its name.
        engine: its storage engine.
        rows: by the statistics.
        row_bytes: by the statistics.
        columns: all of them.
        key: columns of the primary key.
        order: the same, where rows can be read in its order; else empty.
        unique: whether it has a primary key, or a unique key whose columns are never NULL.
        triggers: names, in the order in which they were made.
        partitions: name to rows by the statistics; subpartitions where there are some.
    """

    schema: str
    name: str
    engine: str
    rows: int
    row_bytes: int
    columns: list[Column]
    key: list[str] = field(default_factory=list)
    read_order: tuple[Column, ...] = ()
    has_key: bool = True
    triggers: list[str] = field(default_factory=list)
    partitions: dict[str, int] = field(default_factory=dict)

    @property
    def stored_columns(self) -> list[Column]:
        """The columns whose values are written: generated ones are made again."""
        return [column for column in self.columns if not column.generated]


@dataclass(frozen=True)
class SchemaInfo:
    """A schema and what is in it."""

    name: str
    tables: list[TableInfo]
    views: list[str]
    events: list[str]
    functions: list[str]
    procedures: list[str]
    libraries: list[str] = field(default_factory=list)
    broken_views: list[str] = field(default_factory=list)
    """Views that select from what is gone: nobody could create them anew."""


def read_schemas(connection: Any, selection: Selection) -> list[SchemaInfo]:
    """Read what is on the server and wanted, by name."""
    names = [str(row[0]) for row in query(connection, "SELECT schema_name FROM information_schema.schemata ORDER BY 1")]
    wanted = [name for name in names if name.lower() not in selection.system_schemas and selection.schema(name)]
    known: dict[Column, Column] = {}
    found = [_schema(connection, name, selection, known) for name in wanted]
    return [schema for schema in found if schema.tables or schema.views or selection.whole_schema(schema.name)]


def check_include(catalog: list[SchemaInfo], selection: Selection, there: ExistingObjects | None = None) -> None:
    """Make sure that what was asked for by name is there; a pattern may find nothing, if another one finds something.

    Args:
        catalog: what was found.
        selection: what was asked for.
        there: all that the server has, to name what was probably meant.

    Raises:
        BadParameters: it is not: such a backup would look whole, and hold nothing of what was wanted.
    """
    if not selection.include:
        return
    tables = [(schema.name, each) for schema in catalog for each in (*(t.name for t in schema.tables), *schema.views)]
    patterns = [NamePattern(p) for p in selection.include]
    lost = [
        p.text
        for p in patterns
        if not any(p.has_schema(schema.name) for schema in catalog) and not any(p.has_table(*each) for each in tables)
    ]
    named = [p.text for p in patterns if p.text in lost and p.is_name]
    if named or len(lost) == len(patterns):
        names = [(schema,) for schema in there.schemas] + [*there.tables] if there else []
        known = sorted(quote_if_needed(*each) for each in names if each[0] not in selection.system_schemas)
        raise BadParameters(
            f"include names {', '.join(named or lost)}, and the server has no such schema, table or view that is not "
            "excluded: correct include, or leave it empty for everything." + suggestion(named or lost, known)
        )


def _schema(connection: Any, schema: str, selection: Selection, known: dict[Column, Column]) -> SchemaInfo:
    rows = query(
        connection,
        "SELECT table_name, table_type, engine, table_rows, avg_row_length FROM information_schema.tables"
        " WHERE table_schema = %s ORDER BY 1",
        [schema],
    )
    rows = [row for row in rows if selection.table(schema, str(row[0]))]
    views = [str(row[0]) for row in rows if row[1] == "VIEW"]
    # Of a view that is broken the server shows no columns.
    sql = "SELECT DISTINCT table_name FROM information_schema.columns WHERE table_schema = %s"
    whole = {str(row[0]) for row in query(connection, sql, [schema])} if views else set()
    routines = _names(connection, schema, "routine_name, routine_type", "routines", "routine_schema", "1")
    return SchemaInfo(
        name=schema,
        tables=_tables(connection, schema, [row for row in rows if row[1] == "BASE TABLE"], known),
        views=[view for view in views if view in whole],
        broken_views=[view for view in views if view not in whole],
        events=[row[0] for row in _names(connection, schema, "event_name", "events", "event_schema", "1")],
        functions=[name for name, kind in routines if kind == "FUNCTION"],
        procedures=[name for name, kind in routines if kind == "PROCEDURE"],
        libraries=read_libraries(connection, schema),
    )


def read_libraries(connection: Any, schema: str) -> list[str]:
    """Return the names of a schema's libraries (of JavaScript and the like); servers before MySQL 9.2 have none."""
    there = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'information_schema' AND table_name = %s"
    if not query(connection, there, ["LIBRARIES"]):
        return []
    return [row[0] for row in _names(connection, schema, "library_name", "libraries", "library_schema", "1")]


def _names(connection: Any, schema: str, columns: str, table: str, where: str, order: str) -> list[tuple[str, ...]]:
    """Return columns of an information_schema table for a schema."""
    sql = f"SELECT {columns} FROM information_schema.{table} WHERE {where} = %s ORDER BY {order}"
    return [tuple(str(value) for value in row) for row in query(connection, sql, [schema])]


def _tables(connection: Any, schema: str, rows: list[tuple[Any, ...]], known: dict[Column, Column]) -> list[TableInfo]:
    """Describe tables, many with each query.

    Args:
        connection: to the server.
        schema: of the tables.
        rows: of each its name, type, engine, rows and bytes a row.
        known: columns that were met before: those of thousands of tables are mostly alike, and take memory once.
    """
    made: list[TableInfo] = []
    for start in range(0, len(rows), TABLES_PER_QUERY):
        part = rows[start : start + TABLES_PER_QUERY]
        about = _TableFacts(connection, schema, [str(row[0]) for row in part])
        made += [about.table(row, known) for row in part]
    return made


class _TableFacts:
    """What information_schema says of a few tables of one schema, by their names."""

    def __init__(self, connection: Any, schema: str, tables: list[str]) -> None:
        self.schema = schema

        def read(columns: str, source: str, order: str, owner: str = "table_name", where: str = "") -> _RowsByTable:
            found: _RowsByTable = {table: [] for table in tables}
            home = "event_object_schema" if owner == "event_object_table" else "table_schema"
            names = ", ".join(["%s"] * len(tables))
            sql = (
                f"SELECT {owner}, {columns} FROM information_schema.{source} WHERE {home} = %s AND {owner} IN ({names})"
            )
            for table, *row in query(connection, f"{sql}{where} ORDER BY {order}", [schema, *tables]):
                found[str(table)].append(tuple(row))
            return found

        self._columns = read(COLUMN_PARTS, "columns", "ordinal_position")
        self._indexes = read(
            "index_name, column_name, nullable, sub_part, collation",
            "statistics",
            "index_name, seq_in_index",
            where=" AND non_unique = 0",
        )
        self._partitions = read(
            "COALESCE(subpartition_name, partition_name), table_rows",
            "partitions",
            "partition_ordinal_position, subpartition_ordinal_position",
            where=" AND partition_name IS NOT NULL",
        )
        order = "event_manipulation, action_timing, action_order"
        self._triggers = read("trigger_name", "triggers", order, owner="event_object_table")

    def table(self, row: tuple[Any, ...], known: dict[Column, Column]) -> TableInfo:
        """Return one of them."""
        name = str(row[0])
        columns = [known.setdefault(column, column) for column in parse_columns(self._columns[name])]
        indexes = self._indexes[name]
        # A part of a unique key that is an expression has no column's name, and does not count.
        nullable = {str(index) for index, column, null, _, _ in indexes if null == "YES" or column is None}
        primary = [(column, part, direction) for index, column, _, part, direction in indexes if index == "PRIMARY"]
        return TableInfo(
            schema=self.schema,
            name=name,
            engine=str(row[2]),
            rows=int(row[3] or 0),
            row_bytes=int(row[4] or 0),
            columns=columns,
            key=[str(column) for column, _, _ in primary],
            read_order=primary_key_of(primary, columns),
            has_key=any(str(each[0]) not in nullable for each in indexes),
            triggers=[str(each[0]) for each in self._triggers[name]],
            partitions={str(part): int(count or 0) for part, count in self._partitions[name]},
        )


def _str(value: Any) -> str:
    return value.decode() if isinstance(value, bytes | bytearray) else str(value)


def read_accounts(connection: Any, selection: Selection) -> list[tuple[str, str]]:
    """Return the accounts that are wanted, as user and host."""
    rows = query(connection, "SELECT user, host FROM mysql.user ORDER BY user, host")
    return [(_str(user), _str(host)) for user, host in rows if selection.user(_str(user))]


def read_enabled_events(connection: Any) -> frozenset[tuple[str, str]]:
    """Return the events that are enabled on a server, as schema and name."""
    rows = query(connection, "SELECT event_schema, event_name FROM information_schema.events WHERE status = 'ENABLED'")
    return frozenset((str(schema), str(name)) for schema, name in rows)
