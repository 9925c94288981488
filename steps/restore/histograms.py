"""Histograms are made anew, once the rows are there: what the optimizer knows of a column is then as good as it was."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from itertools import groupby

from steps.dumps.histograms import read_histograms
from steps.dumps.layout import Histogram
from steps.dumps.metadata import RestorePlan, TablePlan
from steps.log import log
from steps.mysql.connection import query, quoted
from steps.restore.indexes import ALTER_TIMEOUT_SECONDS
from steps.restore.missing import MOST_NAMES, MissingObjects
from steps.restore.rows import Target


def create_histograms(target: Target, plan: RestorePlan, missing: MissingObjects, parallel: int) -> None:
    """Make the histograms that are not there yet, several tables at a time; what the server refuses is noted."""
    wanted = [table for table in plan.tables if table.meta.histograms]
    if not wanted:
        return
    with target.session() as connection:
        there = read_histograms(connection)
    todo = [
        (table, left)
        for table in wanted
        if (left := lacking(table.meta.histograms, there.get((table.meta.schema, table.meta.table), [])))
    ]
    with ThreadPoolExecutor(parallel) as pool:
        made = sum(pool.map(lambda pair: _create(target, pair[0], pair[1], missing), todo))
    log("histograms-created", tables=len(todo), histograms=made)
    if target.others:
        # The statement is replicated, but a read-only server ignores it (sql_admin.cc of 9.7.4, SERVER_READ_ONLY).
        log("histograms-not-replicated", tables=[table.name for table in wanted[:MOST_NAMES]], members=target.others)


def lacking(wanted: list[Histogram], there: list[Histogram]) -> list[Histogram]:
    """Return the histograms whose columns have none, or another one."""
    return [each for each in wanted if each not in there]


def _create(target: Target, table: TablePlan, wanted: list[Histogram], missing: MissingObjects) -> int:
    """Make histograms of one table, those alike with one reading of it; return how many the server made."""

    def kind(one: Histogram) -> tuple[int, bool]:
        return one.buckets, one.auto_update

    name, made = f"{quoted(table.meta.schema)}.{quoted(table.meta.table)}", 0
    with target.session(ALTER_TIMEOUT_SECONDS) as connection:
        for (buckets, updated), alike in groupby(sorted(wanted, key=kind), key=kind):
            columns = [each.column for each in alike]
            results = query(
                connection,
                f"ANALYZE TABLE {name} UPDATE HISTOGRAM ON {', '.join(quoted(column) for column in columns)}"
                f" WITH {buckets} BUCKETS{' AUTO UPDATE' if updated else ''}",
            )
            # ANALYZE TABLE never fails: it answers with a row for each column.
            refused = [str(row[3]) for row in results if str(row[2]).lower() == "error"]
            for column in columns:
                if reasons := [why for why in refused if len(columns) == 1 or f"'{column}'" in why]:
                    missing.add("histogram", f"{table.name}: {quoted(column)}", "; ".join(reasons))
                else:
                    made += 1
    return made
