"""Chooses the session time zone in which each table is loaded.

The load recomputes stored generated columns. To get the original values, it must use the original time zone.
"""

from __future__ import annotations

from dataclasses import replace

from steps.backups.dumps.ddl_reader import create_table
from steps.backups.dumps.metadata import RestorePlan, TablePlan
from steps.backups.dumps.stored_columns import zoned_columns
from steps.backups.loading.missing import MissingObjects
from steps.clients.mysql.connection import Connection, query, quoted


def with_known_time_zones(connection: Connection, plan: RestorePlan, missing: MissingObjects) -> RestorePlan:
    """Return a copy of the plan in which UTC replaces each table time zone that the server does not know."""
    named = {table.meta.time_zone for table in plan.tables} - {""}
    known = {zone for zone in named if query(connection, "SELECT CONVERT_TZ('2026-01-01', '+00:00', %s)", [zone])[0][0]}

    def checked(table: TablePlan) -> TablePlan:
        meta = table.meta
        for column in meta.mixed_columns:
            reason = "its values were computed in several time zones, and are now all computed in UTC"
            missing.add("column", f"{table.name}: {quoted(column)}", reason)
        if meta.time_zone in {"", *known}:
            return table
        for zoned in zoned_columns(create_table(table.ddl) or ""):
            reason = (
                f"it was computed in the time zone {meta.time_zone}, which the server does not know, and is now "
                "computed in UTC"
            )
            missing.add("column", f"{table.name}: {zoned.name}", f"{reason}: see mysql_tzinfo_to_sql")
        return replace(table, meta=replace(meta, time_zone=""))

    schemas = tuple(replace(schema, tables=tuple(checked(table) for table in schema.tables)) for schema in plan.schemas)
    return replace(plan, schemas=schemas)
