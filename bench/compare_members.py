"""Measures compare-members against its checksum queries alone and against CHECKSUM TABLE, at two sizes.

Usage: ``python bench/compare_members.py [--rows 100000]``. Prints one JSON line for each size. It starts its own three
servers. The comparison runs in a new process, whose peak memory is reported.
"""

from __future__ import annotations

import importlib
import json
import multiprocessing
import re
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

import click

from steps.backups.comparison.checksums import MAX_ROWS, read_checksum
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.row_reader import SESSION_SQL
from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.cluster.topology import majority_topology, read_views
from steps.core.log import Progress
from steps.core.rate_limit import RateLimiter
from steps.runbooks.compare_members.compare import compare
from steps.runbooks.compare_members.findings import EQUAL, State
from steps.runbooks.compare_members.tables import read_table

STEP = 10_000
CREATE = "CREATE TABLE bench.t (id INT PRIMARY KEY, k INT, at DATETIME, note VARCHAR(200))"
FILL = f"""INSERT INTO bench.t WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < {STEP - 1})
    SELECT %s + i, i, '2026-01-01' + INTERVAL i SECOND, SHA2(i, 256) FROM n"""


def run_comparison(addresses: list[str], credentials: Credentials) -> tuple[float, float]:
    """Return the seconds that a comparison takes, and the peak memory of this process in MiB."""
    importlib.import_module("steps.runbooks.compare_members.step")  # Count the memory of the step's imports too.
    pods, state = {f"demo-{number}": address for number, address in enumerate(addresses)}, State("bench")
    started = time.monotonic()
    compare(
        lambda: majority_topology("demo", len(pods), *read_views(pods, credentials)),
        credentials,
        Selection(),
        state,
        limiter=RateLimiter(0),
        bar=Progress("rows compared", 0, "rows", interval=60),
        save=state.to_json,
    )
    seconds = time.monotonic() - started
    assert state.verdict == EQUAL, state
    return seconds, int(re.findall(r"VmHWM:\s*(\d+)", Path("/proc/self/status").read_text())[0]) / 1024


def on_all(addresses: list[str], credentials: Credentials, work: Callable[[Connection], object]) -> float:
    """Return the seconds that `work` takes on all servers in parallel."""

    def run(address: str) -> None:
        with session(address, SERVER_PORT, credentials, read_timeout=600) as connection:
            query(connection, SESSION_SQL)
            work(connection)

    started = time.monotonic()
    with ThreadPoolExecutor(len(addresses)) as pool:
        list(pool.map(run, addresses))
    return time.monotonic() - started


def measure(addresses: list[str], credentials: Credentials, rows: int) -> dict[str, float]:
    def checksums(connection: Connection) -> None:
        table = read_table(connection, ("bench", "t"))
        for low in range(0, rows, MAX_ROWS):
            read_checksum(connection, table, KeyRange((low,), (low + MAX_ROWS,), inclusive=False))

    native = on_all(addresses, credentials, lambda connection: query(connection, "CHECKSUM TABLE bench.t"))
    before = on_all(addresses, credentials, checksums)
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as process:
        seconds, memory = process.submit(run_comparison, addresses, credentials).result()
    queries = (before + on_all(addresses, credentials, checksums)) / 2
    return {
        "rows": rows,
        "seconds": seconds,
        "checksum_queries_seconds": queries,
        "ratio": seconds / queries,
        "checksum_table_seconds": native,
        "peak_mib": memory,
    }


@click.command()
@click.option("--rows", default=100_000, help="Rows of the smaller size. The larger size has ten times as many.")
def main(rows: int) -> None:
    """Fill a table on each of three members, and compare them."""
    sys.path.insert(0, str(Path(__file__).parents[1]))
    from tests.help.mysql.group import ROOT, THREE, mysql_group

    with (
        tempfile.TemporaryDirectory() as folder,
        mysql_group(Path(folder), THREE) as servers,
        closing(servers[0].connect()) as connection,
    ):
        query(connection, "CREATE SCHEMA bench")
        query(connection, CREATE)
        query(connection, f"SET SESSION cte_max_recursion_depth = {STEP}")
        filled = 0
        for size in (rows, 10 * rows):
            while filled < size:
                query(connection, FILL, [filled])
                filled += STEP
            wait = f"DO WAIT_FOR_EXECUTED_GTID_SET('{query(connection, 'SELECT @@global.gtid_executed')[0][0]}')"
            on_all(THREE, ROOT, partial(query, sql=wait))
            click.echo(json.dumps({key: round(value, 2) for key, value in measure(THREE, ROOT, filled).items()}))


if __name__ == "__main__":
    main()
