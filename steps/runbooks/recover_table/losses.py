"""Describes the changes to their definitions that live tables lose if they are replaced."""

import os
from collections import defaultdict
from collections.abc import Sequence

from steps.backups.binlogs.archive.documents import DamagedArchive
from steps.backups.binlogs.impact.later_changes import later_queries
from steps.backups.binlogs.impact.script import Script
from steps.backups.binlogs.recovery_plan import RecoveryPlan
from steps.backups.binlogs.statements.statement import parse
from steps.backups.encryption import Keyring
from steps.backups.swap.catalog import read_catalog
from steps.backups.swap.column_pairs import describe_columns
from steps.clients.mysql.connection import Connection
from steps.clients.mysql.tokens import Name
from steps.core.text import join_names
from steps.runbooks.recover_table.request import Request


def approval_scope(connection: Connection, request: Request, replace: bool) -> list[str]:
    """Name what an approval covers, including each column, trigger and constraint of a live table that is replaced.

    The tables of a physical backup are unknown until it is restored, so its scope has only their patterns.
    """
    action = "swap in" if replace else "copy"
    scope = [f"{action} {name} as of {request.point}" for name in request.patterns or request.tables]
    if not replace or not request.tables:
        return scope
    catalog = read_catalog(connection, {table.schema for table in request.tables})
    live = catalog.tables.intersection(request.tables)
    for table in map(Name._make, live):
        scope += [f"replace column {name} of {table}" for name in describe_columns(connection, table)]
    scope += [
        f"replace {each.kind} {each.name} of {Name(*each.table)}" for each in catalog.attached if each.table in live
    ]
    return scope


def lost_columns(connection: Connection, script: Script, tables: Sequence[Name]) -> list[str]:
    """Name the columns that the live `tables` have, and the recovered tables in `script` do not."""
    lines = []
    for table in tables:
        if definition := script.definitions.get(table):
            kept = {column.name for column in definition.columns}
            if lost := [each.name for name, each in describe_columns(connection, table).items() if name not in kept]:
                lines.append(f"{table} loses these columns: {join_names(lost)}")
    return lines


def lost_statements(plan: RecoveryPlan, script: Script, tables: Sequence[Name], fold_case: bool) -> list[str]:
    """Name the archived statements that define the live `tables` and are not replayed."""
    triggers = {(table.schema, name): table for table in tables for name in script.triggers.get(table, ())}
    found = defaultdict(list)
    try:
        for step, query in later_queries(plan, Keyring.read(os.environ)) if tables else ():
            ddl = parse(query.sql, query.schema, query.sql_mode, fold_case)
            names: list[Name | None] = [ddl.table]
            if (ddl.verb, ddl.kind) == ("DROP", "TRIGGER"):
                names = [triggers.get((name.schema, name.table.lower())) for name in ddl.names]
            elif ddl.kind == "TABLE" and ddl.verb in ("CREATE", "ALTER", "RENAME"):
                names = [*ddl.names, ddl.new_name]
            for name in set(names):
                found[name].append(f"{ddl.verb} {ddl.kind} ({step.gtid})")
    except DamagedArchive:
        return ["later changes to the definitions cannot be listed, because the archive is damaged after the target"]
    return [f"{table} loses the effect of {join_names(found[table])}" for table in tables if table in found]
