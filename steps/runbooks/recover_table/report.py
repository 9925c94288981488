"""The plan and the summary of a table recovery. They contain names and counts, but never row values."""

import os
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from graphlib import CycleError, TopologicalSorter

from steps.backups.binlogs.archive.documents import DamagedArchive
from steps.backups.binlogs.impact.later_changes import later_column_names
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.definition import Definition, create_definition
from steps.backups.binlogs.statements.statement import parse
from steps.backups.dump_format import ddl_reader
from steps.backups.dump_format.metadata import RestorePlan, TablePlan
from steps.backups.encryption import Keyring
from steps.backups.swap import children as swap_children
from steps.backups.swap import old_rows
from steps.backups.swap.column_pairs import describe_columns, pair_columns, read_pairs
from steps.backups.swap.constraints import planned_constraints
from steps.backups.swap.displaced_tables import read_displaced
from steps.backups.swap.staging import live_name, qualified
from steps.clients.mysql.connection import Connection, quoted
from steps.clients.mysql.name_pattern import NamePattern
from steps.clients.mysql.tokens import Name
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.restores.state import read_restores
from steps.core.text import counted, join_names
from steps.runbooks.recover_table.plan import folds_case
from steps.runbooks.recover_table.request import Request

MAX_TABLES = 20
"""Number of tables that a plan or a summary describes in detail."""

_EXACT_VALUES = "/*+ SET_VAR(sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO') */"
"""An optimizer hint that keeps the ID 0, and makes an INSERT fail if a value no longer fits its column."""


def describe_plan(
    request: Request,
    load: RestorePlan,
    transactions: int,
    live: Collection[tuple[str, str]],
    replace: bool,
    warnings: Sequence[str] = (),
) -> str:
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
            lines.append(f"replace {table}; later changes to rows and definition remain only in the old, kept table")
        else:
            lines.append(f"create {table}, which does not exist now, with its triggers and foreign keys")
    return "\n  ".join([*lines, *warnings[: 3 * MAX_TABLES], *["and more"] * (len(warnings) > 3 * MAX_TABLES)])


def describe_patterns(patterns: Sequence[str], replaced: Sequence[Name]) -> list[str]:
    """Warn about the live tables that are replaced because a wildcard or a schema name matches them."""
    lines = []
    for pattern in (NamePattern(text.lower()) for text in patterns):
        names = [name for name in replaced if name.matches(pattern)]
        if names and (pattern.wildcards or pattern.has_schema(names[0].schema.lower())):
            count, listed = counted(len(names), "live table"), join_names(list(map(str, names)))
            lines.append(f"{pattern.text} replaces {count}, even if intact: {listed}")
    return lines


def describe_deferred_plan(request: Request, transactions: int, replace: bool) -> str:
    """Describe the plan for a physical backup as text. The backup's tables are unknown until it is restored."""
    lines = [
        f"recover the tables that match {join_names(list(request.patterns))} as of {request.point}",
        f"restore all of the physical backup {request.backup} on a scratch server, and check the names there",
        f"replay up to {counted(transactions, 'transaction')}",
        "replace or create all of them; later changes to rows and definitions remain only in the old, kept tables"
        if replace
        else "copy the tables to side schemas; no live table is changed",
    ]
    return "\n  ".join(lines)


def describe_side_schemas(
    connection: Connection, request: Request, plan: RestorePlan, recovery: RecoveryPlan | None
) -> str:
    """Summarize a recovery that put the tables into new schemas instead of replacing the live tables.

    The summary includes the SQL to compare, merge and drop the recovered tables. With `recovery`, it follows
    columns that were renamed after the target.
    """
    live = read_existing_objects(connection).tables
    lines = [f"recovered {counted(len(plan.tables), 'table')} as of {request.point}; no live table was changed"]
    later = live_column_names(connection, plan, recovery) if recovery else {}
    mergeable = 0
    for table in parents_first(plan)[:MAX_TABLES]:
        name = Name(*live_name(table))
        side = Name(request.side_schemas[name.schema], name.table)
        lines.append(f"{'.'.join(side)}: {counted(table.rows or 0, 'row')}, checksums verified")
        if name not in live:
            lines.append(f"{table.name} does not exist; replace=true restores it with its triggers and foreign keys")
            continue
        described, complete = describe_merge(connection, side, name, later.get(name, {}))
        lines += described
        mergeable += complete
    lines += _more(plan)
    schemas = list(request.side_schemas.values())
    if mergeable < len(plan.tables):
        lines.append(f"keep {join_names(schemas)} until you have copied the values that no merge above brings back")
    else:
        lines.append("after the merge, run each compare again, and continue only if it returns no rows")
        lines.append(f"drop when done: {_drop_sql(schemas)}")
    return "\n  ".join(lines)


def describe_swap(connection: Connection, request: Request, plan: RestorePlan, workflow: str) -> tuple[str, list[str]]:
    """Compare the old and recovered tables, and check foreign keys. Return the summary and a list of violations."""
    state = next(item for item in read_restores(connection) if item.workflow == request.label(workflow))
    aside = read_displaced(connection, state)
    replaced = {(move.schema, move.name) for move in aside.of("table")}
    lines = [f"recovered {counted(len(plan.tables), 'table')} as of {request.point}"]
    redundant = 0
    for table in plan.tables[:MAX_TABLES]:
        name = live_name(table)
        action = "replaced" if name in replaced else "created"
        lines.append(f"{table.name}: {action} with {counted(table.rows or 0, 'row')}, checksums verified")
        if name in replaced:
            described, differs = _differences(connection, Name(aside.schemas[name[0]], name[1]), table)
            lines += described
            redundant += not differs
    lines += _more(plan)
    keys = [swap_children.ChildKey(child, key) for child, own in planned_constraints(plan)[1].items() for key in own]
    violated = []
    for item in keys + swap_children.read_child_keys(connection, request.tables):
        rows, sql = old_rows.count_orphans(connection, *item)
        if rows:
            count = counted(rows, "row") if isinstance(rows, int) else "an unknown number of rows"
            violated.append(f"foreign key {item} has {count} without a parent")
            lines += [f"{violated[-1]}: {sql};"] * (len(violated) <= MAX_TABLES)
    if redundant < len(replaced):
        kept = join_names(list(aside.schemas.values()))
        lines.append(f"keep {kept} until you have copied the later changes that you need; no other table has them")
    elif aside.schemas:
        lines.append(f"drop the old tables when done: {_drop_sql(aside.schemas.values())}")
    return "\n  ".join(lines), violated


def _differences(connection: Connection, old: Name, table: TablePlan) -> tuple[list[str], bool]:
    """Return the summary's lines for an old table, and whether it may have values that the new table lacks."""
    new, title = live_name(table), f"old table {'.'.join(old)}"
    old_columns, key, _ = old_rows.read_columns(connection, old)
    new_columns, new_key, _ = old_rows.read_columns(connection, new)
    if not key or set(key) != set(new_key):
        return [f"{title}: not compared, because the tables have no common primary key"], True
    pairs = read_pairs(connection, old, new)
    joined, absent, same = old_rows.comparison_sql(old, new, key, list(pairs), pairs)
    counts = old_rows.count_differences(connection, joined, absent, same)
    if isinstance(counts, str):
        return [f"{title}: {counts}"], True
    total, only, changed = counts
    back = max(0, (table.rows or 0) - (total - only))
    lines = [f"{title}: lacks {counted(back, 'recovered row')}, has {only:,} more, and {changed:,} with other values"]
    if unshared := sorted(set(old_columns) ^ set(new_columns)):
        lines.append(f"columns in only one of them, not compared: {join_names(unshared)}")
    if only or changed:
        lines.append(f"list those rows: {old_rows.listing_sql(old_columns, joined, same)};")
    return lines, bool(only or changed) or len(pairs) < len(old_columns)


def _more(plan: RestorePlan) -> list[str]:
    more = len(plan.tables) - MAX_TABLES
    return [f"and {counted(more, 'more table')}"] if more > 0 else []


def _drop_sql(schemas: Collection[str]) -> str:
    sql = " ".join(f"DROP SCHEMA {quoted(schema)};" for schema in schemas)
    # A foreign key from one of the schemas to another would make DROP SCHEMA fail.
    return f"SET foreign_key_checks = 0; {sql} SET foreign_key_checks = 1;" if len(schemas) > 1 else sql


def _definition(table: TablePlan) -> Definition:
    return create_definition(parse(ddl_reader.create_table(table.ddl) or "", table.meta.schema)) or Definition()


def parents_first(plan: RestorePlan) -> list[TablePlan]:
    """Return the tables in an order in which their foreign keys allow them to be merged, if there is one."""
    tables = {Name(*live_name(table)): table for table in plan.tables}
    parents = {name: {key.parent for key in _definition(tables[name]).foreign.values()} - {name} for name in tables}
    with suppress(CycleError):
        return [tables[name] for name in TopologicalSorter(parents).static_order() if name in tables]
    return plan.tables


def live_column_names(connection: Connection, plan: RestorePlan, recovery: RecoveryPlan) -> dict[Name, dict[str, str]]:
    """Follow column renames through the archive, for the recovered tables whose live columns differ."""
    altered = {}
    for table in plan.tables:
        name, definition = Name(*live_name(table)), _definition(table)
        if list(describe_columns(connection, name)) not in ([], [column.name for column in definition.columns]):
            altered[name] = definition
    # Without the archive, `describe_merge` reports a renamed column as missing.
    with suppress(DamagedArchive):
        return later_column_names(recovery, Keyring.read(os.environ), altered, folds_case(plan)) if altered else {}
    return {}


def describe_merge(connection: Connection, side: Name, live: Name, later: Mapping[str, str]) -> tuple[list[str], bool]:
    """Return the summary's lines for one table, and whether the merge brings back all of its values."""
    recovered, current = describe_columns(connection, side), describe_columns(connection, live)
    pairs, key = pair_columns(recovered, current, later), old_rows.read_columns(connection, side)[1]
    if not key or not pairs.keys() >= set(key):
        return [f"cannot be compared or merged, because {live} lacks the columns of the primary key"], False
    joined, absent, same = old_rows.comparison_sql(side, live, key, list(pairs), pairs)
    counts = old_rows.count_differences(connection, joined, absent, same)
    if isinstance(counts, str):
        return [counts], False
    _, missing, changed = counts
    lines = [f"{live} lacks {counted(missing, 'row')}, and has {changed:,} with the same key and other values"]
    lines.append(f"compare: {old_rows.listing_sql([each.name for each in recovered.values()], joined, same)};")
    if changed:
        lines.append(f"the merge cannot bring back {counted(changed, 'row')}: updated since, or the key was reused")
    if lost := [each.name for each in recovered.values() if each.name not in pairs and not each.generated]:
        lines.append(f"not compared or merged, because {live} has no such column: {join_names(lost)}")
    values = {new.name: f"o.{old.name}" for old, new in pairs.values() if not new.generated}
    if required := [each.name for each in current.values() if each.required and each.name not in values]:
        return [*lines, f"cannot be merged, because new columns have no default: {join_names(required)}"], False
    lines.append(
        f"merge missing rows: INSERT {_EXACT_VALUES} INTO {qualified(live)} ({', '.join(values)})"
        f" SELECT {', '.join(values.values())} {joined} WHERE {absent};"
    )
    return lines, not (changed or lost)
