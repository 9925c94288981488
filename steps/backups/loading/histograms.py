"""Recreates column histograms after the rows are loaded, so that the optimizer has the source server's statistics."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from itertools import groupby

from steps.backups.dumps.histograms import read_histograms
from steps.backups.dumps.layout import Histogram
from steps.backups.dumps.metadata import RestorePlan, TablePlan
from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS
from steps.backups.loading.missing import MOST_NAMES, MissingObjects
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import query, quoted
from steps.core.log import log


def create_histograms(target: Target, plan: RestorePlan, missing: MissingObjects, parallel: int) -> None:
    """Create the missing histograms, several tables at a time. Record those that the server rejects in `missing`."""
    wanted = [table for table in plan.tables if table.meta.histograms]
    if not wanted:
        return
    with target.session() as connection:
        existing = read_histograms(connection)
    todo = [
        (table, absent)
        for table in wanted
        if (absent := lacking(table.meta.histograms, existing.get((table.meta.schema, table.meta.table), [])))
    ]
    with ThreadPoolExecutor(parallel) as pool:
        created = sum(pool.map(lambda pair: _create(target, pair[0], pair[1], missing), todo))
    log("histograms-created", tables=len(todo), histograms=created)
    if target.others:
        # Secondaries get no histograms, because a read-only server ignores the replicated ANALYZE TABLE.
        # See SERVER_READ_ONLY in sql_admin.cc of MySQL 9.7.4.
        log("histograms-not-replicated", tables=[table.name for table in wanted[:MOST_NAMES]], members=target.others)


def lacking(wanted: list[Histogram], there: list[Histogram]) -> list[Histogram]:
    """Return the histograms in `wanted` that are missing from the server or have different options there."""
    return [histogram for histogram in wanted if histogram not in there]


def _create(target: Target, table: TablePlan, wanted: list[Histogram], missing: MissingObjects) -> int:
    """Create histograms for one table, with one scan per set of options. Return the number created."""

    def kind(histogram: Histogram) -> tuple[int, bool]:
        return histogram.buckets, histogram.auto_update

    name, created = f"{quoted(table.meta.schema)}.{quoted(table.meta.table)}", 0
    with target.session(ALTER_TIMEOUT_SECONDS) as connection:
        for (buckets, auto_update), group in groupby(sorted(wanted, key=kind), key=kind):
            columns = [histogram.column for histogram in group]
            results = query(
                connection,
                f"ANALYZE TABLE {name} UPDATE HISTOGRAM ON {', '.join(quoted(column) for column in columns)}"
                f" WITH {buckets} BUCKETS{' AUTO UPDATE' if auto_update else ''}",
            )
            # ANALYZE TABLE reports errors as result rows, one per column, instead of failing.
            refused = [str(row[3]) for row in results if str(row[2]).lower() == "error"]
            for column in columns:
                if reasons := [message for message in refused if len(columns) == 1 or f"'{column}'" in message]:
                    missing.add("histogram", f"{table.name}: {quoted(column)}", "; ".join(reasons))
                else:
                    created += 1
    return created
