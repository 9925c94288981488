"""Restores a physical backup into a scratch cluster, and checks its tables."""

from __future__ import annotations

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from steps.dumps.leases import read_lease
from steps.dumps.metadata import TablePlan
from steps.errors import TimedOut
from steps.kube.client import Kube, Object
from steps.log import log, progress
from steps.mysql.connection import SERVER_PORT, query, quoted, session
from steps.mysql.innodbcluster import version_for
from steps.mysql.option_file import settings_of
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


def clone_scratch(kube: Kube, order: VerificationRequest, workflow: str) -> None:
    """Create the scratch cluster from a physical backup, or continue an earlier attempt."""
    started = time.monotonic()
    bucket = Bucket.from_environment(connections=16)
    with closing(bucket), read_lease(bucket, order.backup, order.run, lingers=True):
        backup = open_backup(bucket, order.backup)

        def build() -> tuple[Object, Object]:
            resource, secret = new_scratch(kube, order, workflow)
            spec, manifest = resource["spec"], backup.manifest
            # Use a version and settings that suit the backup, because the source cluster may have changed since.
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
        except TimedOut as error:  # The first server already runs on the backup's data.
            raise NotStarted(str(error)) from error
        for address in find_primary(kube, order.scratch).others:
            with session(address, SERVER_PORT, primary.credentials) as connection:
                stop_events(connection)


def check_clone(order: VerificationRequest, target: Target) -> DataResult:
    """Run CHECK TABLE on every table, count its rows, and run the user-defined queries."""
    started = now()
    with target.session() as connection:
        plans = read_baseline(connection).tables
    tables = []
    with ThreadPoolExecutor(order.parallel) as pool, progress("tables", len(plans), "tables") as bar:
        batches = [plans[start : start + 20] for start in range(0, len(plans), 20)]
        for results in pool.map(lambda batch: _check_tables(target, batch), batches):
            tables += results
            bar.advance(len(results))
    log("tables-compared", tables=len(tables), chunks=0, bad=[table.name for table in tables if table.bad])
    answers = run_queries(target, order.questions, moment_of(order), order.query_seconds)
    return DataResult(started, now(), tuple(tables), (), tuple(answers), (NOTE,))


def _check_tables(target: Target, tables: list[TablePlan]) -> list[TableResult]:
    results = []
    with target.session(READ_TIMEOUT_SECONDS) as connection:
        for table in tables:
            started, name = time.monotonic(), f"{quoted(table.meta.schema)}.{quoted(table.meta.table)}"
            messages = [(str(row[2]), str(row[3])) for row in query(connection, f"CHECK TABLE {name}")]
            wrong = [text for kind, text in messages if kind != "note" and (kind, text) != ("status", "OK")]
            rows = 0 if wrong else int(query(connection, f"SELECT COUNT(*) FROM {name}")[0][0])
            bad = (f"CHECK TABLE reports: {'; '.join(wrong[:3])}",) if wrong else ()
            seconds = round(time.monotonic() - started, 3)
            results.append(TableResult(table.name, rows, None, 0, 0, 0, messages[-1][1], bad, seconds))
    return results
