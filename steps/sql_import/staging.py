"""The second pass over a SQL file, which fills the staging schemas or, in place, the new ones."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from contextlib import ExitStack, closing
from typing import NamedTuple

lazy import mysql.connector

from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS, MAX_BYTES, MIN_BYTES, split_definition
from steps.backups.loading.objects import VIEW_SQL_MODE
from steps.backups.loading.rows import Target
from steps.backups.swap.displaced_tables import with_schema_name
from steps.backups.swap.staging import TemporaryNames
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.clients.mysql.tokens import Name
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.restores.state import Restore
from steps.core.log import log
from steps.sql_import.reading.model import Action, Create, Drop, FileContents, OrderedRows, Rows
from steps.sql_import.rows import RowLoader
from steps.sql_import.staged_objects import save_definitions
from steps.sql_import.statements import StagingSession, confined, redirected
from steps.sql_import.tables import MAX_QUEUED, TableCreator


class Filled(NamedTuple):
    """The number of warnings for each table, and the SQL of each view. The views are not created yet."""

    warnings: Counter[Name]
    views: dict[tuple[str, str], str]


def stage(target: Target, state: Restore, found: FileContents, todo: Iterable[Action], parallel: int) -> Counter[Name]:
    """Create the tables, rows and stored programs in the staging schemas, and return the warnings for each table."""
    schemas = TemporaryNames(state).schemas
    with target.session() as connection:
        existing = read_existing_objects(connection).schemas & schemas.keys()
        for live, staging in schemas.items():
            query(connection, _create_schema(connection, live if live in existing else "", staging))
    filled = fill(target, state, found, todo, parallel, schemas, existing)
    with target.session() as connection:
        save_definitions(connection, state, filled.views, found.enabled_events)
    return filled.warnings


def fill(
    target: Target,
    state: Restore,
    found: FileContents,
    todo: Iterable[Action],
    parallel: int,
    schemas: Mapping[str, str],
    existing: Collection[str] = (),
) -> Filled:
    """Create the tables, rows and stored programs. The events are disabled.

    Args:
        schemas: For each schema of the file, the empty schema that gets its contents.
        existing: The schemas of the file that the cluster has.
    """
    with confined(target, TemporaryNames(state).account, schemas.values()) as limited, ExitStack() as stack:
        stager = _Stager(limited, schemas, found, existing, parallel, stack)
        for action in todo:
            target.check_appliers()
            stager.run(action)
        stager.finish_queued()
    return Filled(stager.loader.warnings, _create_programs(target, schemas, stager.programs))


class _Stager:
    """Creates the schemas' tables and rows, and collects the other statements in `programs`.

    `stack` closes the connections and the threads. `fill` describes the other arguments.
    """

    def __init__(
        self,
        target: Target,
        schemas: Mapping[str, str],
        found: FileContents,
        existing: Collection[str],
        parallel: int,
        stack: ExitStack,
    ) -> None:
        def connect() -> StagingSession:
            return StagingSession(stack.enter_context(target.session(ALTER_TIMEOUT_SECONDS)), schemas)

        self._schemas, self._existing = schemas, existing
        self.programs: list[Action] = []
        # Creating a table locks the parents of its foreign keys, so linked schemas could deadlock.
        creators = [connect() for _ in range(1 if found.links_schemas else min(parallel, len(schemas)))]
        self._definitions = connect()
        if target.others:  # A secondary leaves the group if a table is valid only without strict mode.
            for session in (self._definitions, *creators):
                query(session.connection, "SET innodb_strict_mode = DEFAULT")
        # A foreign key that is checked must exist during the load, and so must the indexes that it uses.
        row_bytes = {} if found.checks_keys else found.row_bytes
        self._indexes = RemovedIndexes(connect().connection, schemas, row_bytes)
        loaders = [connect() for _ in range(parallel)]
        self._creator = stack.enter_context(closing(TableCreator(creators)))
        self.loader = stack.enter_context(closing(RowLoader(loaders, self._creator.wait_for)))

    def run(self, action: Action) -> None:
        if isinstance(action, Rows):
            self._insert(action)
        elif action.kind == "table":
            self._define_table(action)
        elif action.kind != "schema":
            self.programs.append(action)
        elif action.name.schema not in self._existing:  # An existing one keeps its options for its other tables.
            if self._creator.has_tables_in(action.name.schema):
                self._creator.wait()
            if not isinstance(action, Create):
                self.programs.append(action)  # A stored program keeps the collation that its schema has at creation.
            _set_schema_options(self._definitions, action, self._schemas)

    def finish_queued(self) -> None:
        self._creator.wait()
        self.loader.drain()
        self._indexes.add_back()

    def _insert(self, rows: Rows) -> None:
        needs_all_tables = isinstance(rows, OrderedRows) or rows.name in self._indexes.large
        self._creator.wait(0 if needs_all_tables else MAX_QUEUED)
        self._indexes.remove(rows.name)
        self.loader.add(rows)

    def _define_table(self, action: Action) -> None:
        if self._indexes.pending or not isinstance(action, Create):
            self.finish_queued()
        if isinstance(action, Create):
            self._creator.add(action)
        else:
            self._definitions.run(action)


def _create_programs(
    target: Target, schemas: Mapping[str, str], programs: Iterable[Action]
) -> dict[tuple[str, str], str]:
    """Run the statements other than those for views, and return the SQL of each view."""
    views: dict[tuple[str, str], str] = {}
    with target.session() as connection, target.session() as creating:
        session = StagingSession(creating, schemas)
        for action in programs:
            if action.kind == "view" and isinstance(action, Drop):
                del views[action.name]
            elif action.kind == "view":
                views[action.name] = _view_sql(connection, action)
            else:
                session.run(action)
    return views


def _create_schema(connection: Connection, like: str, name: str) -> str:
    definition = str(query(connection, f"SHOW CREATE DATABASE {quoted(like)}")[0][1]) if like else "CREATE DATABASE `s`"
    return with_schema_name(definition, "CREATE DATABASE", name)


def _set_schema_options(session: StagingSession, action: Action, schemas: Mapping[str, str]) -> None:
    """Apply the options of a CREATE or ALTER DATABASE statement to the staging schema, which already exists."""
    staging = quoted(schemas[action.name.schema]).encode()
    if not isinstance(action, Create):
        session.run(action)
    elif options := redirected(action, schemas).partition(staging)[2].strip():
        query(session.connection, f"ALTER DATABASE {staging.decode()} {options.decode(errors='replace')}")


def _view_sql(connection: Connection, view: Action) -> str:
    """Return the SQL that creates a view, in the format of a backup."""
    settings = view.session
    sql = f"SELECT CONVERT(CONVERT(X'{view.sql.hex()}' USING {settings.character_set_client}) USING utf8mb4)"
    definition = str(query(connection, sql)[0][0])
    collation = f"SET collation_connection = '{settings.collation_connection}';\n" * bool(settings.collation_connection)
    modes = ",".join(filter(None, [settings.sql_mode, VIEW_SQL_MODE]))
    return (
        f"SET NAMES utf8mb4;\n{collation}SET sql_mode = '{modes}';\nCREATE {definition[len('CREATE') :].strip()}\n;\n"
        f"SET NAMES utf8mb4;\nSET sql_mode = '{VIEW_SQL_MODE}';\n"
    )


class RemovedIndexes:
    """The indexes that are removed from large staged tables, because a sorted build is faster.

    Call `add_back` before any other DDL, and after the last rows.

    Args:
        row_bytes: The size of the INSERT statements for each table.
    """

    def __init__(self, connection: Connection, staging: Mapping[str, str], row_bytes: Mapping[Name, int]) -> None:
        self._connection, self._staging = connection, staging
        self.large = {name for name, size in row_bytes.items() if MIN_BYTES <= size <= MAX_BYTES}
        self.pending: list[str] = []

    def remove(self, name: Name) -> None:
        """Remove a table's indexes, if it is large and this is the first call for it."""
        if name not in self.large:
            return
        self.large.remove(name)
        table = Name(self._staging[name.schema], name.table).sql
        parts = split_definition(str(query(self._connection, f"SHOW CREATE TABLE {table}")[0][1]))
        drops = [*(f"DROP FOREIGN KEY {key}" for key in parts.foreign), *(f"DROP KEY {key}" for key in parts.keys)]
        if not drops:
            return
        try:
            query(self._connection, f"ALTER TABLE {table} {', '.join(drops)}")
        except mysql.connector.Error as error:
            if refuses_statement(error):
                return  # A foreign key of another table needs one of the indexes.
            raise
        for definitions in filter(None, (parts.keys, parts.foreign)):
            self.pending.append(f"ALTER TABLE {table} ADD {', ADD '.join(definitions.values())}")
        log("indexes-deferred", table=str(name), indexes=len(parts.keys))

    def add_back(self) -> None:
        while self.pending:
            query(self._connection, self.pending.pop(0))
