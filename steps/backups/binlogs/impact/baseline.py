"""Fills the catalog with the objects of the backup that a replay starts from."""

from collections.abc import Collection

from steps.backups.binlogs.impact.catalog import Catalog, Table
from steps.backups.binlogs.impact.statements import Statements
from steps.backups.binlogs.statements.accounts import parse_account_change
from steps.backups.binlogs.statements.columns import read_charset
from steps.backups.binlogs.statements.definition import create_definition
from steps.backups.binlogs.statements.statement import parse
from steps.backups.dump_format import ddl_reader
from steps.backups.dump_format.metadata import RestorePlan, TablePlan
from steps.clients.mysql.tokens import Name

Missing = Collection[tuple[str, str]]
"""The kind and name of each object that the server rejected when the backup was loaded."""


def load_baseline(
    catalog: Catalog, statements: Statements, dump: RestorePlan, *, invisible_key: bool, missing: Missing
) -> None:
    """Add the schemas, tables, views, tablespaces and grants of a backup to an empty catalog."""
    statements.existence.tablespaces.update(dump.tablespaces)
    for schema in dump.schemas:
        parsed = (parse(ddl.sql) for ddl in ddl_reader.statements(schema.ddl))
        definition = next((ddl for ddl in parsed if (ddl.verb, ddl.kind) == ("CREATE", "SCHEMA")), None)
        catalog.schemas[schema.name] = read_charset(definition.body) if definition else ""
        for plan in schema.tables:
            table = _table(plan, invisible_key)
            table.frozen = ("rows", plan.name) in missing
            _add(catalog, table, ("table", plan.name) not in missing)
        for view in schema.views:
            name = Name(schema.name, view.name.removeprefix(f"{schema.name}."))
            _add(catalog, Table(name, is_view=True), ("view", view.name) not in missing)
    for account_ddl in ddl_reader.statements(dump.users):
        statement = parse(account_ddl.sql)
        if (change := parse_account_change(statement)) is None:
            continue
        if ("account", account_ddl.name) in missing:
            statements.existence.only_in_source.update(f"account {account}" for account in change.accounts)
        elif statement.verb == "GRANT":
            statements.accounts.restore_grant(statement, change)


def _add(catalog: Catalog, table: Table, restored: bool) -> None:
    assert isinstance(table.origin, Name)
    catalog.source[table.origin] = table
    if restored:
        catalog.copy[table.origin] = table
    else:
        table.absence = "the server rejected it when the backup was loaded"


def _table(plan: TablePlan, invisible_key: bool) -> Table:
    statement = parse(ddl_reader.create_table(plan.ddl) or "", plan.meta.schema)
    definition = create_definition(statement)
    table = Table(Name(plan.meta.schema, plan.meta.table), definition, definition)
    table.triggers = {name.lower() for name in plan.meta.triggers}
    options = statement.body.rest()
    if options.skip_to("AUTO_INCREMENT") and options.accept("="):
        table.next_id = int(options.take().value)
    if invisible_key and not plan.shape.has_key:
        table.added_key = "my_row_key" if ddl_reader.has_auto_increment(plan.ddl) else "my_row_id"
        table.ordered = len(plan.chunks) <= 1
    return table
