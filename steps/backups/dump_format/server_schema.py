"""Reads the schemas, tables, views, stored programs and accounts that a backup will contain."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cached_property
from itertools import batched
from typing import Any

from steps.backups.dump_format.columns import COLUMN_PARTS, Column, as_text, parse_columns, primary_key_of
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.name_pattern import NamePattern, quote_if_needed, suggestion
from steps.cluster.model.operator.names import METADATA
from steps.cluster.state.join_guard import OTHER_EVENTS
from steps.cluster.state.operator.accounts import is_internal
from steps.cluster.state.restores.scope import ExistingObjects
from steps.core.errors import BadParameters

SYSTEM_SCHEMAS = (
    "information_schema",
    "mysql",
    METADATA,
    f"{METADATA}_bkp",
    f"{METADATA}_previous",
    "ndbinfo",
    "performance_schema",
    "sys",
    "tiphys",
)
"""Internal schemas of MySQL, the operator and Tiphys. They are not backed up, because every cluster has its own."""

TABLES_PER_QUERY = 200
"""Maximum number of tables or schemas per `information_schema` query, because there may be tens of thousands."""

_RowsByTable = dict[tuple[str, str], list[tuple[Any, ...]]]


@dataclass(frozen=True)
class Selection:
    """The objects to back up, as ``schema`` and ``schema.table`` patterns (see `NamePattern`).

    Attributes:
        include: Patterns to include, or empty for everything.
        exclude: Patterns to exclude. They take precedence over `include`.
        exclude_users: Patterns of user names to exclude in addition to the system accounts.
        system_schemas: Schemas that are always excluded.
        operator_accounts: Names of the operator's and the Routers' accounts, or empty if they are unknown.
    """

    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    exclude_users: tuple[str, ...] = ()
    system_schemas: tuple[str, ...] = SYSTEM_SCHEMAS
    operator_accounts: tuple[str, ...] = field(default=(), kw_only=True)

    @cached_property
    def _included(self) -> tuple[NamePattern, ...]:
        return tuple(map(NamePattern, self.include))

    @cached_property
    def _excluded(self) -> tuple[NamePattern, ...]:
        return tuple(map(NamePattern, self.exclude))

    def table(self, schema: str, table: str) -> bool:
        included = not self.include or any(p.has_table(schema, table) for p in self._included)
        return included and not any(p.has_table(schema, table) for p in self._excluded)

    def schema(self, schema: str) -> bool:
        """Return whether at least part of a schema is selected."""
        included = not self.include or any(p.may_have_table_of(schema) for p in self._included)
        return included and not any(p.has_schema(schema) for p in self._excluded)

    def whole_schema(self, schema: str) -> bool:
        """Return whether the schema is selected as a whole, as opposed to only some of its tables."""
        return self.schema(schema) and (not self.include or any(p.has_schema(schema) for p in self._included))

    def user(self, name: str) -> bool:
        return not is_internal(name, self.operator_accounts) and not any(
            fnmatchcase(name, p) for p in self.exclude_users
        )


@dataclass(frozen=True)
class TableInfo:
    """A table's metadata from information_schema.

    Attributes:
        rows: Estimated row count.
        row_bytes: Estimated row size.
        columns: All columns, including generated ones.
        key: Names of the primary key columns.
        read_order: The primary key columns if rows can be read in key order, otherwise empty.
        has_key: Whether the table has a primary key, or a unique key on whole NOT NULL columns.
        triggers: Trigger names, in creation order for each event and timing.
        partitions: Estimated row count of each partition, or of each subpartition if there are any.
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
        """The columns whose values are dumped. Generated columns are recomputed during a restore."""
        return [column for column in self.columns if not column.generated]

    @property
    def has_masking_policy(self) -> bool:
        return any(column.has_masking_policy for column in self.columns)


@dataclass(frozen=True)
class SchemaInfo:
    """A schema and the objects in it."""

    name: str
    tables: list[TableInfo]
    views: list[str]
    events: list[str]
    functions: list[str]
    procedures: list[str]
    libraries: list[str] = field(default_factory=list)
    broken_views: list[str] = field(default_factory=list)
    """Views that reference missing objects and therefore cannot be recreated."""


def read_schemas(connection: Connection, selection: Selection) -> list[SchemaInfo]:
    """Read the selected schemas and their objects, sorted by name."""
    names = [str(row[0]) for row in query(connection, "SELECT schema_name FROM information_schema.schemata ORDER BY 1")]
    selected = [name for name in names if name.lower() not in selection.system_schemas and selection.schema(name)]
    column_cache: dict[Column, Column] = {}
    batches = batched(selected, TABLES_PER_QUERY, strict=False)
    schemas = [schema for batch in batches for schema in _schemas(connection, batch, selection, column_cache)]
    return [schema for schema in schemas if schema.tables or schema.views or selection.whole_schema(schema.name)]


def check_include(catalog: list[SchemaInfo], selection: Selection, there: ExistingObjects | None = None) -> None:
    """Verify that every literal name in `include` exists, and that at least one include pattern matches.

    Args:
        catalog: The schemas that the selection matched.
        there: All objects on the server, which are used to suggest similar names.

    Raises:
        BadParameters: A name does not exist, or nothing matches. Without this error, the backup would succeed but lack
            the requested data.
    """
    if not selection.include:
        return
    tables = [(schema.name, item) for schema in catalog for item in (*(t.name for t in schema.tables), *schema.views)]
    patterns = [NamePattern(p) for p in selection.include]
    unmatched = [
        p.text
        for p in patterns
        if not any(p.has_schema(schema.name) for schema in catalog) and not any(p.has_table(*item) for item in tables)
    ]
    unmatched_names = [p.text for p in patterns if p.text in unmatched and p.is_name]
    if unmatched_names or len(unmatched) == len(patterns):
        names = [(schema,) for schema in there.schemas] + [*there.tables] if there else []
        known = sorted(quote_if_needed(*item) for item in names if item[0] not in selection.system_schemas)
        raise BadParameters(
            f"include lists {', '.join(unmatched_names or unmatched)}, but no such schema, table or view exists, or "
            "it is excluded. Correct include, or omit it to back up everything."
            + suggestion(unmatched_names or unmatched, known)
        )


def _schemas(
    connection: Connection, schemas: Sequence[str], selection: Selection, column_cache: dict[Column, Column]
) -> list[SchemaInfo]:
    listed = _by_schema(connection, schemas, "table_name, table_type, engine, table_rows, avg_row_length", "tables")
    rows = [(schema, *row) for schema in schemas for row in listed[schema] if selection.table(schema, str(row[0]))]
    tables: dict[str, list[TableInfo]] = defaultdict(list)
    for batch in batched((row for row in rows if row[2] == "BASE TABLE"), TABLES_PER_QUERY, strict=False):
        facts = _TableFacts(connection, [(row[0], str(row[1])) for row in batch])
        for row in batch:
            tables[row[0]].append(facts.table(row, column_cache))
    views: dict[str, list[str]] = defaultdict(list)
    for schema, name, *_ in (row for row in rows if row[2] == "VIEW"):
        views[schema].append(str(name))
    with_columns = _by_schema(connection, list(views), "table_name", "columns")
    events = _by_schema(connection, schemas, "event_name", "events", "event_schema")
    routines = _by_schema(connection, schemas, "routine_name, routine_type", "routines", "routine_schema")
    libraries = libraries_by_schema(connection, schemas)

    def describe(schema: str) -> SchemaInfo:
        valid_views = {str(name) for (name,) in with_columns[schema]}  # The server lists no columns for a broken one.
        return SchemaInfo(
            name=schema,
            tables=tables[schema],
            views=[view for view in views[schema] if view in valid_views],
            broken_views=[view for view in views[schema] if view not in valid_views],
            events=[str(name) for (name,) in events[schema]],
            functions=[str(name) for name, kind in routines[schema] if kind == "FUNCTION"],
            procedures=[str(name) for name, kind in routines[schema] if kind == "PROCEDURE"],
            libraries=libraries.get(schema, []),
        )

    return list(map(describe, schemas))


def read_libraries(connection: Connection, schema: str) -> list[str]:
    """Return the names of a schema's stored libraries, such as JavaScript ones. They require MySQL 9.2 or later."""
    return [name for names in libraries_by_schema(connection, [schema]).values() for name in names]


def libraries_by_schema(connection: Connection, schemas: Sequence[str]) -> dict[str, list[str]]:
    exists_sql = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'information_schema' AND table_name = %s"
    if not query(connection, exists_sql, ["LIBRARIES"]):
        return {}
    libraries = _by_schema(connection, schemas, "library_name", "libraries", "library_schema")
    return {schema: [str(name) for (name,) in rows] for schema, rows in libraries.items()}


def _by_schema(
    connection: Connection, schemas: Sequence[str], columns: str, view: str, schema_column: str = "table_schema"
) -> dict[str, list[tuple[Any, ...]]]:
    """Select distinct rows from an information_schema view for several schemas, in the order of the first column."""
    rows: dict[str, list[tuple[Any, ...]]] = defaultdict(list)
    sql = f"SELECT DISTINCT {schema_column}, {columns} FROM information_schema.{view}"
    where = f"WHERE {schema_column} IN ({_placeholders(schemas)})"
    for schema, *row in query(connection, f"{sql} {where} ORDER BY 2", schemas) if schemas else ():
        rows[str(schema)].append(tuple(row))
    return rows


def _placeholders(values: Collection[str]) -> str:
    return ", ".join(["%s"] * len(values))


class _TableFacts:
    """The information_schema rows for a batch of tables, each given as (schema, table)."""

    def __init__(self, connection: Connection, tables: list[tuple[str, str]]) -> None:
        schemas, names = {schema for schema, _ in tables}, {name for _, name in tables}

        def read(columns: str, source: str, order: str, owner: str = "table_name", where: str = "") -> _RowsByTable:
            rows: _RowsByTable = defaultdict(list)
            schema_column = "event_object_schema" if owner == "event_object_table" else "table_schema"
            sql = (
                f"SELECT {schema_column}, {owner}, {columns} FROM information_schema.{source}"
                f" WHERE {schema_column} IN ({_placeholders(schemas)}) AND {owner} IN ({_placeholders(names)})"
            )
            for schema, table, *row in query(connection, f"{sql}{where} ORDER BY {order}", [*schemas, *names]):
                rows[str(schema), str(table)].append(tuple(row))
            return rows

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
        """Build a `TableInfo` from the prefetched metadata.

        Args:
            row: The table's schema, name, type, engine, row count and row size.
            known: Cache of columns. Sharing identical columns saves memory if there are thousands of similar tables.
        """
        schema, table, _, engine, rows, row_bytes = row
        name = schema, str(table)
        columns = [known.setdefault(column, column) for column in parse_columns(self._columns[name])]
        indexes = self._indexes[name]
        # A unique index cannot serve as the primary key if it has a nullable column, a prefix or a functional key part.
        # For a functional key part, the column name is NULL.
        nullable = {str(index) for index, column, null, _, _ in indexes if null == "YES" or column is None}
        prefixed = {str(index) for index, _, _, part, _ in indexes if part and index != "PRIMARY"}
        primary = [(column, part, direction) for index, column, _, part, direction in indexes if index == "PRIMARY"]
        return TableInfo(
            schema=schema,
            name=str(table),
            engine=str(engine),
            rows=int(rows or 0),
            row_bytes=int(row_bytes or 0),
            columns=columns,
            key=[str(column) for column, _, _ in primary],
            read_order=primary_key_of(primary, columns),
            has_key=any(str(entry[0]) not in nullable | prefixed for entry in indexes),
            triggers=[str(entry[0]) for entry in self._triggers[name]],
            partitions={str(part): int(count or 0) for part, count in self._partitions[name]},
        )


def read_accounts(connection: Connection, selection: Selection) -> list[tuple[str, str]]:
    """Return the selected accounts as (user, host)."""
    rows = query(connection, "SELECT user, host FROM mysql.user ORDER BY user, host")
    return [(as_text(user), as_text(host)) for user, host in rows if selection.user(as_text(user))]


def read_enabled_events(connection: Connection) -> frozenset[tuple[str, str]]:
    """Return the enabled events on a server as (schema, name)."""
    enabled = f"FROM information_schema.events WHERE status = 'ENABLED' AND {OTHER_EVENTS}"
    rows = query(connection, f"SELECT event_schema, event_name {enabled}")
    return frozenset((str(schema), str(name)) for schema, name in rows)
