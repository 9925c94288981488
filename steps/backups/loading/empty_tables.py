"""Creates the schemas and the empty tables of a dump, over several connections."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace

from steps.backups.dump_format.ddl_reader import CREATE_SCHEMA, Statement, statements
from steps.backups.dump_format.ddl_writer import TABLE_SETTINGS
from steps.backups.dump_format.metadata import RestorePlan, TablePlan
from steps.backups.loading.adapt import for_target, needs_innodb, needs_own_key, with_invisible_key
from steps.backups.loading.indexes import DeferredIndexes, parents_of
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.objects import run_statements
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query, quoted
from steps.core.log import log, progress
from steps.core.threads import share_work

TABLES_PER_CONNECTION = 20
"""Number of small tables that justifies one more connection."""

type _Name = tuple[str, str]


def create_tables(
    target: Target,
    plan: RestorePlan,
    indexes: DeferredIndexes,
    missing: MissingObjects,
    *,
    invisible_key: bool,
    parallel: int,
) -> None:
    """Create the schemas and tables that do not exist yet.

    Args:
        indexes: The indexes to omit until the rows are loaded.
        missing: Records the tables that the server rejects.
        invisible_key: Add an invisible primary key to tables without a key.
    """
    with target.session() as connection:
        run_statements(connection, "@.sql", statements(plan.before))
        for schema in plan.schemas:
            run_statements(connection, schema.name, (s for s in statements(schema.ddl) if CREATE_SCHEMA.match(s.sql)))
    tables = plan.tables
    with progress("tables", len(tables), "tables") as bar:

        def work(groups: Iterator[list[TablePlan]]) -> None:
            with target.session() as connection:
                schema = ""
                for table in (table for group in groups for table in group):
                    if table.meta.schema != schema:
                        query(connection, f"USE {quoted(schema := table.meta.schema)}")
                    _create_table(connection, table, indexes, missing, invisible_key)
                    bar.advance(1)

        share_work(work, linked_tables(tables), min(parallel, 1 + len(tables) // TABLES_PER_CONNECTION))


def linked_tables(tables: Iterable[TablePlan]) -> list[list[TablePlan]]:
    """Group the tables that foreign keys connect. Creating one locks the others, so a group needs one connection."""
    links: dict[_Name, _Name] = {}

    def root(name: _Name) -> _Name:
        while (linked := links.get(name, name)) != name:
            links[name] = links.get(linked, linked)  # Shorten the path for the next search.
            name = linked
        return name

    by_name = {(table.meta.schema, table.meta.table): table for table in tables}
    for name, table in by_name.items():
        for parent, _ in parents_of(table):
            links[root(name)] = root(parent)
    groups = defaultdict(list)
    for name, table in by_name.items():
        groups[root(name)].append(table)
    return list(groups.values())


def _create_table(
    connection: Connection, table: TablePlan, indexes: DeferredIndexes, missing: MissingObjects, invisible_key: bool
) -> None:
    own_key = invisible_key and needs_own_key(table)
    if invisible_key:
        generates_key = not own_key and not table.shape.has_key
        query(connection, f"SET SESSION sql_generate_invisible_primary_key={generates_key:d}")
    if needs_innodb(table):
        log("table-converted", table=table.name, engine=table.shape.engine)
    todo = [replace(each, sql=for_target(table, each.sql)) for each in _without_settings(indexes.without(table))]
    if own_key:
        todo = [replace(statement, sql=with_invisible_key(statement.sql)) for statement in todo]
    run_statements(connection, table.name, todo, missing, ("table", table.name))


def _without_settings(todo: list[Statement]) -> list[Statement]:
    """Save three requests for a table whose file has only the usual settings."""
    others = [each for each in todo if each.sql not in TABLE_SETTINGS]
    return others if len(others) == 1 else todo
