"""Measures a switch of the primary on a busy cluster.

Usage: ``python bench/switch.py pause``. It starts its own servers, and prints one JSON line.
"""

from __future__ import annotations

import json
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
from steps.cluster.operations.restarts.set_primary import move_primary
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


if __name__ == "__main__":
    main()
