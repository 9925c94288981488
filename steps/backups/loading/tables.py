"""Creates a plan's tables, loads and counts their rows, and adds their indexes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

from steps.backups.dump_format.histograms import read_histograms
from steps.backups.dump_format.layout import Histogram
from steps.backups.dump_format.metadata import RestorePlan, TablePlan
from steps.backups.dump_format.source import Source
from steps.backups.loading import indexes as load_indexes
from steps.backups.loading import objects
from steps.backups.loading import state as restore_state
from steps.backups.loading.empty_tables import TABLES_PER_CONNECTION, create_tables
from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS
from steps.backups.loading.missing import (
    MOST_NAMES,
    NOT_VITAL,
    MissingObject,
    MissingObjects,
    read_missing,
    without_missing_tables,
)
from steps.backups.loading.row_values import without_row_values
from steps.backups.loading.rows import Target, load_rows
from steps.backups.loading.settings import has_strict_secondary
from steps.backups.loading.unlogged import unlogged_load
from steps.clients.mysql.connection import Connection, query, quoted
from steps.cluster.state.restores.state import Restore
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.text import join_names
from steps.core.threads import map_in_threads

ROWS_PER_CONNECTION = 50_000
"""Number of rows that justifies one more connection for counting them."""


@dataclass(frozen=True, slots=True)
class StagedTable(TablePlan):
    """The plan for a table that is loaded into a staging schema instead of `live_schema`."""

    live_schema: str

    @property
    def name(self) -> str:
        """The table's live name, for messages."""
        return f"{self.live_schema}.{self.meta.table}"


def load_tables(
    connection: Connection,
    source: Source,
    target: Target,
    plan: RestorePlan,
    state: Restore,
    missing: MissingObjects,
    parallel: int,
    phases: Sequence[str],
) -> RestorePlan:
    """Run the load phases that have not finished yet.

    `phases` contains four phase names. The first three are for creating tables, loading rows and adding indexes. The
    fourth is the phase that the restore enters afterwards.

    Returns:
        The plan without the tables that the server rejected.
    """
    tables_phase, rows_phase, indexes_phase, next_phase = phases
    indexes = load_indexes.DeferredIndexes(plan, sort_room=target.sort_room)
    if target.others:
        target = replace(target, is_strict=has_strict_secondary(target))
    if state.phase == tables_phase:
        create_tables(target, plan, indexes, missing, invisible_key=state.invisible_key, parallel=parallel)
        with target.session() as worker:
            objects.create_accounts(worker, plan, state.accounts or [], missing)
        restore_state.enter_phase(connection, state, rows_phase)
    if target.appliers and state.phase != next_phase:
        target.appliers.check()
    plan = without_missing_tables(plan, read_missing(connection, state.id))
    if state.phase == rows_phase:
        with restore_state.local_infile(connection, state), unlogged_load(connection, target.is_alone) as is_alone:
            load_rows(replace(target, is_alone=is_alone), source, plan, state, missing, parallel=parallel)
        refused = {item.name for item in read_missing(connection, state.id) if item.kind == "rows"}
        complete = [table for table in plan.tables if table.name not in refused]
        count_rows(target, complete, restore_state.loaded_rows(connection, state), parallel)
        restore_state.enter_phase(connection, state, indexes_phase)
    if state.phase == indexes_phase:
        load_indexes.add_indexes(target, plan, indexes, missing, parallel)
        create_histograms(target, plan, missing, parallel)
        restore_state.enter_phase(connection, state, next_phase)
    return plan


class ObjectsRejected(StepError):
    """A copy is too incomplete to replace the live tables. `problem` says so without advice or row values."""

    def __init__(self, lost: Sequence[MissingObject]) -> None:
        details = "; ".join(f"{item}: {without_row_values(item.reason)}" for item in lost[:20])
        self.problem = f"The server rejected some objects of a restore that replaces existing data ({details})"
        super().__init__(
            f"{self.problem}. Correct the cause, or set accept-missing=true to replace the old objects anyway. The "
            "rejected objects will then be missing."
        )


def refuse_incomplete(connection: Connection, state: Restore) -> None:
    """Raise ObjectsRejected if the server rejected an object, so that no incomplete copy replaces the live tables.

    Rejected objects of the kinds in `NOT_VITAL`, such as histograms, are tolerated.
    """
    if lost := [item for item in read_missing(connection, state.id) if item.kind not in NOT_VITAL]:
        raise ObjectsRejected(lost)


def count_rows(target: Target, tables: Sequence[TablePlan], loaded: Mapping[str, int], parallel: int) -> None:
    """Count each table's rows, and raise StepError unless the count matches both the load and the backup."""
    loaded_counts = {table.name: sum(loaded[chunk.file] for chunk in table.chunks) for table in tables}
    # Reuse each connection for several tables, because connecting takes longer than counting a small table's rows.
    largest = sorted(tables, key=lambda table: loaded_counts[table.name], reverse=True)

    def count(part: Sequence[TablePlan]) -> list[str]:
        mismatches = []
        with target.session() as connection:
            for table in part:
                sql = f"SELECT COUNT(*) FROM {quoted(table.meta.schema)}.{quoted(table.meta.table)}"
                actual, expected = int(query(connection, sql)[0][0]), loaded_counts[table.name]
                if actual != expected or table.rows not in (None, actual):
                    mismatches.append(
                        f"{table.name} has {actual} ({expected} were loaded, the backup lists {table.rows})"
                    )
        return mismatches

    useful = 1 + sum(loaded_counts.values()) // ROWS_PER_CONNECTION + len(tables) // TABLES_PER_CONNECTION
    connections = min(parallel, useful, len(tables))
    parts = [largest[first::connections] for first in range(connections)]
    wrong = [message for mismatches in map_in_threads(count, parts) for message in mismatches]
    if wrong and isinstance(tables[0], StagedTable):
        raise StepError(f"Row counts do not match: {join_names(wrong)}. Restore from a different backup.")
    if wrong:
        raise StepError(
            f"Row counts do not match: {join_names(wrong)}. Either clients wrote to these tables during the load, or "
            "the backup is damaged. Rename the restored tables into another schema, which keeps the clients' rows, "
            "and restore with replace=true. If the counts differ again, restore from a different backup."
        )
    log("rows-counted", tables=len(tables))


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
    created = sum(map_in_threads(lambda pair: _create(target, pair[0], pair[1], missing), todo, parallel))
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
