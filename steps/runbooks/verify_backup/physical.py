"""Restores a physical backup into a scratch cluster, and checks its tables."""

import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator

from steps.backups.dump_format.metadata import TablePlan
from steps.backups.loading.rows import Target
from steps.backups.physical.seeding.baseline import read_baseline
from steps.backups.scratch.records import DataResult, TableResult, VerificationRequest, now
from steps.clients.mysql.connection import Connection, query, quoted
from steps.core.errors import Temporary
from steps.core.log import log, progress
from steps.core.polling import poll
from steps.core.threads import share_work
from steps.orchestration.verification.content import READ_TIMEOUT_SECONDS
from steps.orchestration.verification.queries import run_queries
from steps.runbooks.verify_backup.step import moment_of

NOTE = (
    "A physical backup records no row counts or checksums of rows, so its tables were checked only for corruption. "
    "Set compare=source to compare them with the live cluster."
)
CRASHED = "the server went down twice while it checked this table, which indicates a corrupt page"
_FILE_SIZES = "SELECT name, file_size FROM information_schema.innodb_tablespaces"


def check_clone(request: VerificationRequest, target: Target) -> DataResult:
    """Run CHECK TABLE on every table, count its rows, and run the user-defined queries."""
    started = now()
    with target.session() as connection:
        plans = read_baseline(connection).tables
        sizes = _table_sizes(connection, plans)
    # Start with the largest tables, so that all connections finish at about the same time.
    by_size = sorted(plans, key=lambda table: sizes[_name(table)], reverse=True)
    results: dict[str, TableResult] = {}
    lock = threading.Lock()

    def record(table: TablePlan, result: TableResult) -> None:
        with lock:
            results[_name(table)] = result
            bar.advance(sizes[_name(table)])

    crashed = False
    with progress("tables", sum(sizes.values()), "bytes") as bar:
        while not crashed and (rest := [table for table in by_size if _name(table) not in results]):
            interrupted = _check_tables(target, rest, request.parallel, record)
            if not interrupted and len(results) < len(plans):
                raise Temporary(f"The scratch server at {target.host} became unavailable during the checks.")
            # A crash interrupts all running checks, so repeat them one at a time to find the table that caused it.
            for table in interrupted:
                record(table, _check_again(target, table, request.timeout_seconds))
                if crashed := CRASHED in results[_name(table)].bad:
                    break
    tables = tuple(results[_name(table)] for table in plans if _name(table) in results)
    log("tables-compared", tables=len(tables), chunks=0, bad=[table.name for table in tables if table.bad])
    if crashed:
        note = f"The crash ended the checks after {len(tables)} of {len(plans)} tables, and no queries were run."
        return DataResult(started, now(), tables, notes=(NOTE, note))
    answers = run_queries(target, request.questions, moment_of(request), request.query_seconds)
    return DataResult(started, now(), tables, (), tuple(answers), () if request.compare == "source" else (NOTE,))


def _name(table: TablePlan) -> str:
    return f"{quoted(table.meta.schema)}.{quoted(table.meta.table)}"


def _table_sizes(connection: Connection, tables: list[TablePlan]) -> dict[str, int]:
    """Return the size of each table's files. A table in a shared tablespace counts as one byte."""
    files: Counter[str] = Counter()
    for tablespace, size in query(connection, _FILE_SIZES):
        files[tablespace.partition("#p#")[0]] += size or 0  # Each partition has its own file.
    return {_name(table): files[f"{table.meta.schema}/{table.meta.table}"] or 1 for table in tables}


def _check_tables(
    target: Target, tables: list[TablePlan], parallel: int, record: Callable[[TablePlan, TableResult], None]
) -> list[TablePlan]:
    """Check tables over several connections. Return those whose check lost its connection, which is not replaced."""
    interrupted: list[TablePlan] = []

    def work(pending: Iterator[TablePlan]) -> None:
        table = None
        try:
            with target.session(READ_TIMEOUT_SECONDS) as connection:
                for table in pending:
                    record(table, _check_table(connection, table))
        except Temporary:
            if table:
                interrupted.append(table)

    share_work(work, tables, min(parallel, len(tables)))
    return interrupted


def _check_again(target: Target, table: TablePlan, seconds: float) -> TableResult:
    """Wait for the server and check a table. If the server goes down during the check, report the table as corrupt."""
    log("table-check-interrupted", table=table.name)
    if not any(_is_up(target) for _ in poll(seconds, interval=1)):
        raise Temporary(f"The scratch server went down while it checked {table.name}, and did not start again.")
    try:
        with target.session(READ_TIMEOUT_SECONDS) as connection:
            return _check_table(connection, table)
    except Temporary:
        if _is_up(target):
            raise
        return TableResult(table.name, 0, None, 0, 0, 0, "crashed", (CRASHED,))


def _is_up(target: Target) -> bool:
    try:
        with target.session(30):
            return True
    except Temporary:
        return False


def _check_table(connection: Connection, table: TablePlan) -> TableResult:
    started, name = time.monotonic(), _name(table)
    messages = [(str(row[2]), str(row[3])) for row in query(connection, f"CHECK TABLE {name}")]
    wrong = [text for kind, text in messages if kind != "note" and (kind, text) != ("status", "OK")]
    rows = 0 if wrong else int(query(connection, f"SELECT COUNT(*) FROM {name}")[0][0])
    bad = (f"CHECK TABLE reports: {'; '.join(wrong[:3])}",) if wrong else ()
    return TableResult(table.name, rows, None, 0, 0, 0, messages[-1][1], bad, round(time.monotonic() - started, 3))
