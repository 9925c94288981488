"""Measures a switch of the primary on a busy cluster, and the reading of activity on which it depends.

Usage: ``python bench/switch.py pause`` or ``python bench/switch.py reading``. Each starts its own servers, and prints
one JSON line.
"""

from __future__ import annotations

import json
import resource
import statistics
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from itertools import cycle, pairwise
from pathlib import Path

import click
import mysql.connector

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.clients.mysql.connection import query
from steps.cluster._activity.read import POLL_SECONDS, read_member
from steps.cluster.restarts.set_primary import move_primary
from steps.cluster.topology import Member
from steps.core.threads import start_daemon
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import make_cluster
from tests.help.local.apiserver import ApiServer
from tests.help.mysql.group import ROOT, THREE, Server, mysql_group
from tests.help.mysql.sessions import busy_schema

WRITE_SECONDS = 0.02


@click.group()
def main() -> None:
    """Run one of the benchmarks."""


def longest_pause(old: Server, new: Server, switch: Callable[[], object]) -> float:
    """Return the longest time without a write. The client tries both servers, so no Router's delay is included."""
    has_ended = threading.Event()
    acknowledged = []

    def write() -> None:
        for server in cycle([old, new]):
            with suppress(mysql.connector.Error), closing(server.connect()) as connection:
                while not has_ended.wait(WRITE_SECONDS):
                    query(connection, "INSERT INTO busy.orders () VALUES ()")
                    acknowledged.append(time.monotonic())
                return

    writer = start_daemon(write)
    time.sleep(0.5)
    switch()
    time.sleep(1)
    has_ended.set()
    writer.result()
    return max(later - earlier for earlier, later in pairwise([*acknowledged, time.monotonic()]))


@main.command()
@click.option("--rounds", default=3)
@click.option("--transaction-seconds", default=20)
def pause(rounds: int, transaction_seconds: int) -> None:
    """Compare the other clients' pause with and without an idle transaction, and with MySQL's own function."""
    pauses = defaultdict(list)
    with (
        tempfile.TemporaryDirectory() as folder,
        mysql_group(Path(folder), THREE) as servers,
        ApiServer(Path(folder)) as api,
        api.connect() as kube,
        busy_schema(servers[0], servers) as sessions,
    ):
        make_cluster(kube)
        cases = ["idle_cluster", "idle_transaction"] * rounds + ["mysql_function"]
        for case, (old, new) in zip(cases, pairwise(cycle(servers)), strict=False):
            if case != "idle_cluster":
                sessions.hold(old, "BEGIN", "UPDATE stock SET n = n + 1")
            pod = f"demo-{servers.index(new)}"
            switch = partial(move_primary, kube, "demo", pod, ROOT, running_seconds=transaction_seconds)
            if case == "mysql_function":
                function = f"group_replication_set_as_primary(@@server_uuid, {transaction_seconds})"
                switch = partial(sql, new, f"SELECT {function}")
            pauses[case].append(longest_pause(old, new, switch))
    medians = {case: round(statistics.median(each), 3) for case, each in pauses.items()}
    ratio = round(medians["idle_transaction"] / medians["idle_cluster"], 2)
    click.echo(json.dumps({"pause_seconds": medians, "ratio": ratio}))


def reading_seconds(server: Server) -> float:
    member = Member("id", server.address, 3306, "ONLINE", "PRIMARY", "", "demo-0", server.address)
    durations = []
    for _ in range(5):
        time.sleep(POLL_SECONDS)
        started = time.monotonic()
        activity = read_member(member, ROOT)
        durations.append(time.monotonic() - started)
        assert not activity.error, activity.error
    return round(statistics.median(durations), 3)


@main.command()
@click.option("--sessions", "count", default=2000, help="Number of sessions, each with an open transaction.")
@click.option("--rows", default=1_000_000, help="Number of rows that one transaction locks.")
def reading(count: int, rows: int) -> None:
    """Compare the time to read an idle member, one with many row locks, and one with many sessions."""
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    with (
        tempfile.TemporaryDirectory() as folder,
        mysql_group(Path(folder), THREE[:1]) as [server],
        busy_schema(server) as sessions,
    ):
        sql(server, f"SET GLOBAL max_connections = {count + 20}")
        numbers = f"WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < {rows}) SELECT n FROM c"
        sql(server, f"SET cte_max_recursion_depth = {rows}", f"INSERT INTO busy.orders (n) {numbers}")
        seconds = {"idle": reading_seconds(server)}
        sessions.hold(server, "BEGIN", "SELECT SUM(n) FROM orders FOR UPDATE")
        sessions.start(server, "DELETE FROM orders LIMIT 1")
        seconds["row_locks"] = reading_seconds(server)
        sessions.end()
        for _ in range(count):
            sessions.hold(server, "BEGIN", "SELECT * FROM stock", ssl_disabled=True)
        seconds["sessions"] = reading_seconds(server)
    ratios = {case: round(each / seconds["idle"], 1) for case, each in seconds.items()}
    click.echo(json.dumps({"seconds": seconds, "ratio": ratios}))


if __name__ == "__main__":
    main()
