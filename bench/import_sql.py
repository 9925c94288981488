"""Compares `import-sql` with the mysql client on a mysqldump file, and measures its peak memory.

Usage: ``python bench/import_sql.py [--megabytes 1000] [--members 3]``. Prints one JSON line. It starts its own servers.
Both sides end when all members have applied all rows. The import's time includes the upload and both passes.
"""

from __future__ import annotations

import json
import os
import resource
import sys
import tempfile
import time
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import query, session
from steps.runbooks.import_sql.load import Request, import_file
from steps.runbooks.import_sql.stored_file import StoredFile, upload_file
from tests.help.backups.server import test_address, versity_bucket
from tests.help.mysql.group import ROOT, THREE, Server, mysql_group
from tests.help.runbooks.import_sql import run_client
from tiphys.runs.sql_file import sql_text

TABLES, BATCH_ROWS = 4, 5000
"""A batch is about 1 MB of SQL."""


def fill(target: Target, megabytes: int) -> None:
    with target.session() as connection:
        query(connection, "CREATE DATABASE shop")
        query(connection, f"SET cte_max_recursion_depth = {BATCH_ROWS}")
        for number in range(megabytes):
            table = f"shop.t{number % TABLES}"
            query(
                connection,
                f"CREATE TABLE IF NOT EXISTS {table} (id BIGINT AUTO_INCREMENT PRIMARY KEY, customer INT,"
                " total DECIMAL(10, 2), created DATETIME, note VARCHAR(200), KEY (customer))",
            )
            query(
                connection,
                f"INSERT INTO {table} WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i <"
                f" {BATCH_ROWS}) SELECT NULL, RAND() * 1e6, RAND() * 1e4, NOW(), HEX(RANDOM_BYTES(75)) FROM n",
            )


def settle(target: Target, *statements: str) -> float:
    """Run statements, wait until all members have applied everything, and return the time."""
    with target.session() as connection:
        for statement in statements:
            query(connection, statement)
        gtids = query(connection, "SELECT @@gtid_executed")[0][0]
    for host in target.others:
        with session(host, 3306, ROOT, read_timeout=None) as connection:
            query(connection, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s)", [gtids])
    return time.monotonic()


def cpu_seconds(servers: list[Server]) -> float:
    """Return the CPU time of the servers, this process and its clients. Other load on the machine affects it little."""
    fields = [Path(f"/proc/{each.process.pid}/stat").read_text().split() for each in servers if each.process]
    return sum(int(each[13]) + int(each[14]) for each in fields) / os.sysconf("SC_CLK_TCK") + sum(os.times()[:4])


@click.command()
@click.option("--megabytes", default=1000)
@click.option("--members", type=click.IntRange(1, 3), default=3)
def main(megabytes: int, members: int) -> None:
    """Run the benchmark."""
    with (
        tempfile.TemporaryDirectory() as folder,
        tempfile.TemporaryDirectory() as s3_folder,
        mysql_group(Path(folder), THREE[:members]) as servers,
        versity_bucket(Path(s3_folder), test_address(96, 40)) as bucket,
    ):
        target, file = Target(THREE[0], ROOT, others=tuple(THREE[1:members])), Path(folder) / "shop.sql"
        fill(target, megabytes)
        run_client("mysqldump", target.host, "--set-gtid-purged=OFF", f"--result-file={file}", "--databases", "shop")
        started = settle(target, "DROP DATABASE shop")
        cpu = cpu_seconds(servers)
        with file.open("rb") as text:
            run_client("mysql", target.host, stdin=text)
        client_seconds = settle(target) - started
        client_cpu = cpu_seconds(servers) - cpu
        started = settle(target, "DROP DATABASE shop")
        cpu = cpu_seconds(servers)
        key = upload_file(bucket, sql_text(file, lambda _size: None), None)
        upload_seconds = time.monotonic() - started
        import_file(StoredFile(bucket, key, None), target, Request())
        seconds = settle(target) - started
        figures = {
            "megabytes": file.stat().st_size / 1e6,
            "mysql_seconds": client_seconds,
            "import_seconds": seconds,
            "upload_seconds": upload_seconds,
            "mysql_cpu_seconds": client_cpu,
            "import_cpu_seconds": cpu_seconds(servers) - cpu,
            "speedup": client_seconds / seconds,
            "peak_mib": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024,
        }
        print(json.dumps({name: round(value, 2) for name, value in figures.items()}))


if __name__ == "__main__":
    main()
