"""The SQL that compares a table in a side schema with the live table, and merges its missing rows."""

from __future__ import annotations

import os
from collections.abc import Mapping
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
from steps.backups.swap import old_rows
from steps.backups.swap.column_pairs import describe_columns, pair_columns
from steps.backups.swap.staging import live_name, qualified
from steps.clients.mysql.connection import Connection
from steps.clients.mysql.tokens import Name
from steps.core.text import counted, join_names
from steps.runbooks.recover_table.plan import folds_case

_EXACT_VALUES = "/*+ SET_VAR(sql_mode = 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO') */"
"""An optimizer hint that keeps the ID 0, and makes an INSERT fail if a value no longer fits its column."""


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
