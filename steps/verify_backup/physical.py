"""Restores a physical backup into a scratch cluster, and checks its tables."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

from steps.dumps.leases import read_lease
from steps.dumps.metadata import TablePlan
from steps.errors import Temporary, TimedOut
from steps.kube.client import Kube, Object
from steps.log import log, progress
from steps.mysql.connection import SERVER_PORT, query, quoted, session
from steps.mysql.innodbcluster import version_for
from steps.mysql.option_file import settings_of
from steps.polling import poll
from steps.restore.cloning import grow
from steps.restore.physical.baseline import read_baseline
from steps.restore.physical.choice import open_backup
from steps.restore.physical.requirements import added_settings, required_settings, version_problems
from steps.restore.physical.seed import NotStarted, seed
from steps.restore.rows import Target
from steps.restore.step import find_primary
from steps.s3.bucket import Bucket
from steps.verify_backup.content import READ_TIMEOUT_SECONDS
from steps.verify_backup.prepare import moment_of
from steps.verify_backup.queries import run_queries
from steps.verify_backup.record import DataResult, TableResult, VerificationRequest, now
from steps.verify_backup.scratch_cluster import new_scratch, stop_events

NOTE = (
    "A physical backup records no row counts or checksums of rows, so its tables were checked only for corruption. "
    "Set compare=source to compare them with the live cluster."
)
CRASHED = "the server went down twice while it checked this table, which indicates a corrupt page"


def clone_scratch(kube: Kube, order: VerificationRequest, workflow: str) -> None:
    """Create the scratch cluster from a physical backup, or continue an earlier attempt."""
    started = time.monotonic()
    bucket = Bucket.from_environment(connections=16)
    with closing(bucket), read_lease(bucket, order.backup, order.run, lingers=True):
        backup = open_backup(bucket, order.backup)

        def build() -> tuple[Object, Object]:
            resource, secret = new_scratch(kube, order, workflow)
            spec, manifest = resource["spec"], backup.manifest
            # Match the MySQL version and settings to the backup, because the source cluster may have been reconfigured.
            if version_problems(manifest.server_version, spec.get("version", "")):
                spec["version"] = version_for(manifest.server_version)
            mycnf = spec.get("mycnf", "")
            settings = added_settings(manifest, settings_of(mycnf)) | required_settings(manifest)
            spec["mycnf"] = "\n".join([mycnf, "[mysqld]", *map("=".join, settings.items()), ""]).lstrip()
            return resource, secret

        seed(kube, backup, order.scratch, build, order.timeout_seconds)
    primary = find_primary(kube, order.scratch)
    if order.servers > 1:
        try:
            grow(kube, order.scratch, primary, order.servers, time.monotonic() - started)
        except TimedOut as error:  # The backup is not at fault, because the first server started from its data.
            raise NotStarted(str(error)) from error
        for address in find_primary(kube, order.scratch).others:
            with session(address, SERVER_PORT, primary.credentials) as connection:
                stop_events(connection)


def check_clone(order: VerificationRequest, target: Target) -> DataResult:
    """Run CHECK TABLE on every table, count its rows, and run the user-defined queries."""
    started = now()
    with target.session() as connection:
        plans = read_baseline(connection).tables
    results: dict[str, TableResult] = {}
    crashed = False
    with ThreadPoolExecutor(order.parallel) as pool, progress("tables", len(plans), "tables") as bar:
        while not crashed and (rest := [table for table in plans if _name(table) not in results]):
            batches = [rest[start : start + 20] for start in range(0, len(rest), 20)]
            interrupted = []
            for table in pool.map(lambda batch: _check_batch(target, batch, results), batches):
                interrupted += [table] if table else []
                bar.advance(len(results) - bar.done)
            if not interrupted and len(results) < len(plans):
                raise Temporary(f"The scratch server at {target.host} became unavailable during the checks.")
            # A crash interrupts all running checks, so repeat them one at a time to find the table that caused it.
            for table in interrupted:
                results[_name(table)] = _check_again(target, table, order.timeout_seconds)
                if crashed := CRASHED in results[_name(table)].bad:
                    break
    tables = tuple(results[_name(table)] for table in plans if _name(table) in results)
    log("tables-compared", tables=len(tables), chunks=0, bad=[table.name for table in tables if table.bad])
    if crashed:
        note = f"The crash ended the checks after {len(tables)} of {len(plans)} tables, and no queries were run."
        return DataResult(started, now(), tables, notes=(NOTE, note))
    answers = run_queries(target, order.questions, moment_of(order), order.query_seconds)
    return DataResult(started, now(), tables, (), tuple(answers), () if order.compare == "source" else (NOTE,))


def _name(table: TablePlan) -> str:
    return f"{quoted(table.meta.schema)}.{quoted(table.meta.table)}"


def _check_batch(target: Target, tables: list[TablePlan], results: dict[str, TableResult]) -> TablePlan | None:
    """Check tables and add them to `results`. If the connection is lost, return the table that was being checked."""
    table = None
    try:
        with target.session(READ_TIMEOUT_SECONDS) as connection:
            for table in tables:
                results[_name(table)] = _check_table(connection, table)
    except Temporary:
        return table
    return None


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


def _check_table(connection: Any, table: TablePlan) -> TableResult:
    started, name = time.monotonic(), _name(table)
    messages = [(str(row[2]), str(row[3])) for row in query(connection, f"CHECK TABLE {name}")]
    wrong = [text for kind, text in messages if kind != "note" and (kind, text) != ("status", "OK")]
    rows = 0 if wrong else int(query(connection, f"SELECT COUNT(*) FROM {name}")[0][0])
    bad = (f"CHECK TABLE reports: {'; '.join(wrong[:3])}",) if wrong else ()
    return TableResult(table.name, rows, None, 0, 0, 0, messages[-1][1], bad, round(time.monotonic() - started, 3))
