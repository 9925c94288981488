"""Measures `tiphys sessions` on an idle and on a stalled cluster, beside the views of the schema sys.

Usage: ``python bench/sessions.py [--sessions 2000] [--rows 1000000]``. It starts its own group, and prints one JSON
line for each state. `pause` is the longest statement of another client, which keeps locking a row of its own.
"""

import json
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import wait
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import click
import mysql.connector

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.clients.mysql.connection import Connection, query
from steps.core.threads import start_daemon
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import make_cluster, run
from tests.help.local.apiserver import ApiServer
from tests.help.mysql.group import THREE, Server, mysql_group
from tests.help.mysql.sessions import busy_schema
from tests.help.waiting import eventually

COMMAND = [str(Path(sys.executable).with_name("tiphys")), "sessions", "-n", "tiphys", "-c", "demo"]
VIEW_SECONDS = 20


def timed(server: Server, action: Callable[[], object], rounds: int = 1) -> dict[str, float]:
    """Return the median duration of an action, and the longest pause that another client had meanwhile."""
    durations = []
    pause = 0.0
    with closing(server.connect()) as client:
        for _ in range(rounds):
            started = time.monotonic()
            result = start_daemon(action)
            while not result.done():
                sent = time.monotonic()
                query(client, "SELECT * FROM busy.other FOR UPDATE")
                pause = max(pause, time.monotonic() - sent)
                time.sleep(0.005)
            result.result()
            durations.append(time.monotonic() - started)
    return {"seconds": round(statistics.median(durations), 3), "pause": round(pause, 3)}


def show(expected: str) -> None:
    screen = subprocess.check_output(COMMAND, text=True)
    assert expected in screen and "could not be read" not in screen, screen


def read_view(server: Server, view: str) -> None:
    try:
        run(server, f"SELECT /*+ MAX_EXECUTION_TIME({VIEW_SECONDS * 1000}) */ * FROM sys.{view}")
    except mysql.connector.Error as error:
        click.echo(f"sys.{view} gave no result: {error}", err=True)


@contextmanager
def queued(server: Server, holder: Connection, pool: list[Connection], statement: str) -> Iterator[None]:
    """Let a pool wait for the transaction of `holder`, which ends with the block."""
    results = [start_daemon(partial(query, each, statement)) for each in pool]
    waiting = f"SELECT COUNT(*) FROM performance_schema.processlist WHERE info = '{statement}'"
    eventually(lambda: run(server, waiting) == [(len(pool),)])
    yield
    query(holder, "ROLLBACK")
    wait(results)


@click.command()
@click.option("--sessions", "count", default=2000, help="Number of sessions. Half of them wait.")
@click.option("--rows", default=1_000_000, help="Number of rows that one transaction locks.")
@click.option("--rounds", default=5)
def main(count: int, rows: int, rounds: int) -> None:
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    half = count // 2
    with (
        tempfile.TemporaryDirectory() as folder,
        mysql_group(Path(folder), THREE) as [server, *others],
        ApiServer(Path(folder)) as api,
        api.connect() as kube,
        busy_schema(server, others) as sessions,
    ):
        make_cluster(kube)
        sql(server, f"SET GLOBAL max_connections = {2 * count + 50}")
        sql(server, "CREATE TABLE busy.other LIKE busy.stock", "INSERT INTO busy.other VALUES (1, 0)")
        numbers = f"WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < {rows}) SELECT n FROM c"
        # The secondaries do not get these rows, so that they are idle during the measurements.
        sql(server, f"SET sql_log_bin = 0, cte_max_recursion_depth = {rows}", f"INSERT INTO busy.orders (n) {numbers}")
        idle = timed(server, partial(show, "No stall"), rounds)
        click.echo(json.dumps({"state": "idle", "tiphys": idle}))

        def measure(state: str, expected: str, view: str) -> None:
            ours = timed(server, partial(show, expected), rounds)
            theirs = timed(server, partial(read_view, server, view))
            ratio = round(ours["seconds"] / idle["seconds"], 2)
            click.echo(json.dumps({"state": state, "tiphys": ours, "ratio": ratio, f"sys.{view}": theirs}))

        holder = sessions.hold(server, "BEGIN", "SELECT SUM(n) FROM orders FOR UPDATE")
        sessions.start(server, "SELECT * FROM orders LIMIT 1 FOR UPDATE")
        measure("row locks", "rows of busy.orders", "innodb_lock_waits")
        query(holder, "ROLLBACK")

        for _ in range(half):
            sessions.hold(server, "BEGIN", "SELECT * FROM orders LIMIT 1", ssl_disabled=True)
        pool = [sessions.hold(server, "SET innodb_lock_wait_timeout = 3600", ssl_disabled=True) for _ in range(half)]
        holder = sessions.hold(server, "BEGIN", "SELECT * FROM stock")
        sessions.start(server, "ALTER TABLE stock ADD note INT")
        eventually(lambda: run(server, "SELECT 1 FROM performance_schema.metadata_locks WHERE lock_status = 'PENDING'"))
        with queued(server, holder, pool, "SELECT * FROM stock"):
            measure("metadata lock", f"{half:,} sessions of app", "schema_table_lock_waits")

        holder = sessions.hold(server, "BEGIN", "SELECT * FROM stock FOR UPDATE")
        with queued(server, holder, pool, "SELECT * FROM stock FOR UPDATE"):
            measure("one row", "rows of busy.stock", "innodb_lock_waits")


if __name__ == "__main__":
    main()
