"""The plan and the summary of a table recovery. They contain names and counts, but never row values."""

from __future__ import annotations

from collections.abc import Collection

from steps.backups.dumps.metadata import RestorePlan, TablePlan
from steps.backups.swap import children as swap_children
from steps.backups.swap import old_rows
from steps.backups.swap.constraints import planned_constraints
from steps.backups.swap.displaced_tables import read_displaced
from steps.backups.swap.staging import Name, live_name, qualified
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.cluster.restores.scope import read_existing_objects
from steps.cluster.restores.state import read_restores
from steps.core.report.text import counted, join_names
from steps.runbooks.recover_table.request import Request

MAX_TABLES = 20
"""Number of tables that a plan or a summary describes in detail."""


def describe_plan(request: Request, load: RestorePlan, transactions: int, live: Collection[Name], replace: bool) -> str:
    """Describe the plan as text. `load` is the part of the backup to load, and `live` lists the existing tables."""
    rows = sum(table.rows or 0 for table in load.tables)
    lines = [
        f"recover {join_names(list(map(str, request.tables)))} as of {request.point}",
        f"load {counted(len(load.tables), 'table')} with {counted(rows, 'row')} from {request.backup}",
        f"on a scratch server, read {counted(transactions, 'transaction')} and replay the changes to these tables",
    ]
    if request.needed:
        lines.append(f"the replay also needs {join_names(list(map(str, request.needed)))}")
    if not replace:
        lines.append(f"copy the tables to {', '.join(request.side_schemas.values())}; no live table is changed")
    for table in request.tables[:MAX_TABLES] if replace else ():
        if table in live:
            lines.append(f"replace {table}; later changes remain only in the old table, which is kept")
        else:
            lines.append(f"create {table}, which does not exist now, with its triggers and foreign keys")
    return "\n  ".join(lines)


def describe_deferred_plan(request: Request, transactions: int, replace: bool) -> str:
    """Describe the plan for a physical backup as text. The backup's tables are unknown until it is restored."""
    lines = [
        f"recover the tables that match {join_names(list(request.patterns))} as of {request.point}",
        f"restore all of the physical backup {request.backup} on a scratch server, and check the names there",
        f"replay up to {counted(transactions, 'transaction')}",
        "replace or create those tables; later changes remain only in the old tables, which are kept"
        if replace
        else "copy the tables to side schemas; no live table is changed",
    ]
    return "\n  ".join(lines)


def describe_side_schemas(connection: Connection, request: Request, plan: RestorePlan) -> str:
    """Summarize a recovery that put the tables into new schemas instead of replacing the live tables.

    The summary includes the SQL to compare, merge and drop the recovered tables.
    """
    live = read_existing_objects(connection).tables
    lines = [f"recovered {counted(len(plan.tables), 'table')} as of {request.point}; no live table was changed"]
    for table in plan.tables[:MAX_TABLES]:
        name = live_name(table)
        side = request.side_schemas[name[0]], name[1]
        lines.append(f"{'.'.join(side)}: {counted(table.rows or 0, 'row')}, checksums verified")
        if name not in live:
            lines.append(f"{table.name} does not exist; replace=true restores it with its triggers and foreign keys")
            continue
        lines.append(f"compare: TABLE {qualified(side)} EXCEPT TABLE {qualified(name)};")
        if key := ", ".join(map(quoted, table.meta.key)):
            columns = ", ".join(map(quoted, table.meta.columns))
            lines.append(
                f"merge missing rows: INSERT INTO {qualified(name)} ({columns}) SELECT {columns} FROM {qualified(side)}"
                f" WHERE ({key}) NOT IN (SELECT {key} FROM {qualified(name)});"
            )
    lines += _more(plan)
    lines.append(f"drop when done: {_drop_sql(request.side_schemas.values())}")
    return "\n  ".join(lines)


def describe_swap(connection: Connection, request: Request, plan: RestorePlan, workflow: str) -> tuple[str, list[str]]:
    """Compare the old and recovered tables, and check foreign keys. Return the summary and a list of violations."""
    state = next(item for item in read_restores(connection) if item.workflow == request.label(workflow))
    aside = read_displaced(connection, state)
    replaced = {(move.schema, move.name) for move in aside.of("table")}
    lines = [f"recovered {counted(len(plan.tables), 'table')} as of {request.point}"]
    for table in plan.tables[:MAX_TABLES]:
        name = live_name(table)
        action = "replaced" if name in replaced else "created"
        lines.append(f"{table.name}: {action} with {counted(table.rows or 0, 'row')}, checksums verified")
        if name in replaced:
            lines += _differences(connection, (aside.schemas[name[0]], name[1]), table)
    lines += _more(plan)
    keys = [swap_children.ChildKey(child, key) for child, own in planned_constraints(plan)[1].items() for key in own]
    violated = []
    for item in keys + swap_children.read_child_keys(connection, request.tables):
        rows, sql = old_rows.count_orphans(connection, *item)
        if rows:
            count = counted(rows, "row") if isinstance(rows, int) else "an unknown number of rows"
            violated.append(f"foreign key {item} has {count} without a parent")
            lines += [f"{violated[-1]}: {sql};"] * (len(violated) <= MAX_TABLES)
    if aside.schemas:
        lines.append(f"drop the old tables when done: {_drop_sql(aside.schemas.values())}")
    return "\n  ".join(lines), violated


def _differences(connection: Connection, old: Name, table: TablePlan) -> list[str]:
    import mysql.connector

    new, title = live_name(table), f"old table {'.'.join(old)}"
    old_columns, key, _ = old_rows.read_columns(connection, old)
    new_columns, new_key, _ = old_rows.read_columns(connection, new)
    if not key or set(key) != set(new_key):
        return [f"{title}: not compared, because the tables have no common primary key"]
    joined, absent, same = old_rows.comparison_sql(old, new, key, [each for each in old_columns if each in new_columns])
    try:
        counts = query(connection, f"SELECT COUNT(*), SUM({absent}), SUM(NOT ({absent} OR {same})) {joined}")[0]
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        return [f"{title}: not compared (error {error.errno})"]
    total, only, changed = (int(count or 0) for count in counts)
    back = max(0, (table.rows or 0) - (total - only))
    lines = [f"{title}: lacks {counted(back, 'recovered row')}, has {only:,} more, and {changed:,} with other values"]
    if unshared := sorted(set(old_columns) ^ set(new_columns)):
        lines.append(f"columns in only one of them, not compared: {join_names(unshared)}")
    if only or changed:
        lines.append(f"list those rows: SELECT o.* {joined} WHERE NOT ({same});")
    return lines


def _more(plan: RestorePlan) -> list[str]:
    more = len(plan.tables) - MAX_TABLES
    return [f"and {counted(more, 'more table')}"] if more > 0 else []


def _drop_sql(schemas: Collection[str]) -> str:
    return " ".join(f"DROP SCHEMA {quoted(schema)};" for schema in schemas)
