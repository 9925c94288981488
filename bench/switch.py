"""Measures a switch of the primary on a busy cluster.

Usage: ``python bench/switch.py pause|busy``. It starts its own servers, and prints one JSON line.
"""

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
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.restarts.set_primary import move_primary
from steps.core.threads import start_daemon
from tests.help.application.history import Period
from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import make_cluster
from tests.help.local.apiserver import ApiServer
from tests.help.mysql.group import ROOT, THREE, Server, mysql_group
from tests.help.mysql.sessions import busy_schema
from tests.help.scenarios.busy_cluster import application_on, wait_for_writes
from tests.help.scenarios.local_platform import local_platform

WRITE_SECONDS = 0.02
MOST_ATTEMPTS = 20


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
            switch = partial(move_primary, ClusterHandle(kube, "demo", ROOT), pod, running_seconds=transaction_seconds)
            if case == "mysql_function":
                function = f"group_replication_set_as_primary(@@server_uuid, {transaction_seconds})"
                switch = partial(sql, new, f"SELECT {function}")
            pauses[case].append(longest_pause(old, new, switch))
    medians = {case: round(statistics.median(each), 3) for case, each in pauses.items()}
    ratio = round(medians["idle_transaction"] / medians["idle_cluster"], 2)
    click.echo(json.dumps({"pause_seconds": medians, "ratio": ratio}))


@main.command()
@click.option("--switches", default=30, help="Number of switches with max-pause-seconds=1.")
@click.option("--default-switches", default=10, help="Number of switches without it.")
def busy(switches: int, default_switches: int) -> None:
    """Run switch-primary beside the test application, and measure its time without writes through a Router."""
    sides = {"bounded": (switches, {"max_pause_seconds": 1}), "default": (default_switches, {})}
    pauses = defaultdict(list)
    with local_platform() as platform:
        platform.succeeds("deploy-cluster", cluster="shop", servers=3, routers=1)
        with application_on(platform, "shop") as application:

            def switch(**parameters: int) -> float:
                # A run is refused while the application's DDL waits on the primary or on both secondaries.
                # A pause during such an attempt counts too.
                began = time.monotonic()
                for _ in range(MOST_ATTEMPTS):
                    name = platform.submit("switch-primary", cluster="shop", measure=False, **parameters)
                    run = platform.ended(name, 600)
                    wait_for_writes(application, 30)
                    click.echo(f"{run.phase}: {run.outputs.get('summary') or run.outputs.get('next')}", err=True)
                    if run.phase == "Succeeded":
                        return application.history.downtime(Period(began, time.monotonic()))
                raise click.ClickException(platform.logs(run))

            for side, (count, parameters) in sides.items():
                for _ in range(count):
                    pauses[side].append(round(switch(**parameters), 2))
                    click.echo(f"{side}: {pauses[side][-1]} s", err=True)
    click.echo(
        json.dumps(
            {
                side: {"count": len(each), "median": statistics.median(each), "max": max(each)}
                for side, each in pauses.items()
            }
        )
    )


if __name__ == "__main__":
    main()
