"""Checks that the cost per table of backup and restore does not grow with the number of tables.

For each table count, a backup and a restore of three-row tables run in separate processes. The reported ratio is the
CPU time per table at the last count divided by that at the first count. CPU time includes the step and the server.

Usage: ``python bench/many_tables.py [--tables 3000,30000]``. Prints one JSON line. It starts its own servers.
"""

import json
import multiprocessing
import os
import resource
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup import ADDRESS
from backup_parts.other_tools import SCHEMA
from restore import s3_environment, s3_server, used

from steps.backups.catalog.listing import finished_backups
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import alone, lone_server
from tests.help.mysql.group import ROOT, Server

Work = Callable[[str, Bucket], int]


def backup(address: str, bucket: Bucket) -> int:
    return back_up(BackupJob(alone(address), ROOT, bucket, "tiphys", Selection((SCHEMA,)), parallel=4))[0].rows


def restore(address: str, bucket: Bucket) -> int:
    name = finished_backups(bucket)[0].name
    return restore_from(S3Source(bucket, backup_prefix(name)), Target(address, ROOT), name=name, only=[SCHEMA]).rows


def in_child(work: Work, address: str) -> dict[str, float]:
    bucket = Bucket.from_environment(connections=20)
    started, before = time.monotonic(), time.process_time()
    return {
        "rows": work(address, bucket),
        "seconds": round(time.monotonic() - started, 1),
        "step_cpu_seconds": round(time.process_time() - before, 1),
        "peak_mib": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024,
    }


def measure(work: Work, server: Server, tables: int) -> dict[str, float]:
    before = used([server])
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        figures = pool.submit(in_child, work, server.address).result()
    assert figures.pop("rows") == 3 * tables
    seconds = figures["step_cpu_seconds"] + used([server]) - before
    server.kill()  # Kill the server, because a clean shutdown is slow with this many tables.
    return {"tables": tables, **figures, "cpu_ms_per_table": round(1000 * seconds / tables, 1)}


def make_tables(tables: int) -> None:
    """Create many small tables. They share one tablespace, because the benchmark measures only the per-table cost."""
    with session(ADDRESS, 3306, ROOT, read_timeout=3600) as connection:
        query(connection, "SET GLOBAL innodb_file_per_table = OFF")
        query(connection, f"CREATE SCHEMA {SCHEMA}")
        for number in range(tables):
            table = f"{SCHEMA}.t{number}"
            query(connection, f"CREATE TABLE {table} (id INT PRIMARY KEY, name VARCHAR(50), KEY (name))")
            query(connection, f"INSERT INTO {table} VALUES (1, 'a'), (2, 'b'), (3, 'c')")


@click.command()
@click.option("--tables", default="3000,30000", help="Comma-separated table counts.")
def main(tables: str) -> None:
    """Measure a backup and a restore for each table count."""
    results: dict[str, list[dict[str, float]]] = {"backup": [], "restore": []}
    for count in map(int, tables.split(",")):
        with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as folder, s3_server(Path(folder)) as bucket:
            os.environ |= s3_environment(bucket.client.meta.endpoint_url)
            with lone_server(Path(folder, "source"), ADDRESS) as server:
                make_tables(count)
                results["backup"].append(measure(backup, server, count))
            with lone_server(Path(folder, "target"), ADDRESS) as server:
                results["restore"].append(measure(restore, server, count))
    key = "cpu_ms_per_table"
    ratio = {name: round(runs[-1][key] / runs[0][key], 2) for name, runs in results.items()}
    print(json.dumps({"bench": "many-tables", **results, "ratio": ratio}))


if __name__ == "__main__":
    main()
