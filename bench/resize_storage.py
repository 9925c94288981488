"""Counts the errors that clients see during resize-storage, and during an idle period of the same length.

Requires a running platform (``tiphys up``) with an otherwise idle cluster, whose volumes grow by 1 MiB in each round.
A writer and a reader use the Router on persistent connections, and a third client connects for every query. Prints one
JSON line. The exit code is 1 if a run failed, a pod was replaced, or a client saw an error during a resize.

Usage: ``python bench/resize_storage.py [--cluster demo] [--rounds 3]``
"""

from __future__ import annotations

import json
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path

import click
from chaos_parts.platform import Platform

from steps.clients.mysql.connection import ROUTER_RO_PORT, ROUTER_RW_PORT, query, session
from steps.cluster.credentials import root_credentials
from steps.cluster.operator.data_volumes import size_in_spec
from steps.core.errors import StepError
from steps.runbooks.resize_storage.sizes import MIB, bytes_of
from tiphys.local.process.settings import Settings

SCHEMA = "bench_resize"
CLIENTS = (
    (ROUTER_RW_PORT, f"INSERT INTO {SCHEMA}.t VALUES ()", True),
    (ROUTER_RO_PORT, "SELECT 1", True),
    (ROUTER_RW_PORT, "SELECT 1", False),
)
"""The port and statement of each client, and whether it keeps its connection."""


@dataclass
class Observed:
    queries: int = 0
    slowest_seconds: float = 0.0
    errors: list[str] = field(default_factory=list)


@contextmanager
def clients(platform: Platform, observed: Observed) -> Iterator[None]:
    """Run the clients for the duration of the block, and add their results to `observed`."""
    address = platform.kube.service_address(platform.cluster)
    credentials = root_credentials(platform.kube, platform.kube.cluster(platform.cluster))
    stop, lock = threading.Event(), threading.Lock()

    def run(port: int, statement: str, is_persistent: bool) -> None:
        while not stop.wait(0.1):
            try:
                with session(address, port, credentials) as connection:
                    while not stop.wait(0.02):
                        started = time.monotonic()
                        query(connection, statement)
                        with lock:
                            observed.queries += 1
                            observed.slowest_seconds = max(
                                observed.slowest_seconds, round(time.monotonic() - started, 3)
                            )
                        if not is_persistent:
                            break
            except StepError as error:
                observed.errors.append(str(error))

    with ThreadPoolExecutor() as pool:
        futures = [pool.submit(run, *client) for client in CLIENTS]
        try:
            yield
        finally:
            stop.set()
    for future in futures:
        future.result()


def execute(platform: Platform, *statements: str) -> None:
    credentials = root_credentials(platform.kube, platform.kube.cluster(platform.cluster))
    with session(platform.kube.service_address(platform.cluster), ROUTER_RW_PORT, credentials) as connection:
        for statement in statements:
            query(connection, statement)


def resize(platform: Platform) -> str:
    """Grow the volumes by 1 MiB, and return the run's final phase."""
    size = bytes_of(size_in_spec(platform.kube.cluster(platform.cluster))) // MIB + 1
    run = platform.submit("resize-storage", {"cluster": platform.cluster, "storage": f"{size}Mi"})
    platform.until(f"{run} ends", lambda: platform.over(run))
    return platform.phase(run)


@click.command()
@click.option(
    "--home", type=click.Path(path_type=Path), default=lambda: Settings.load().home, help="Home folder of the platform."
)
@click.option("--cluster", default="demo", show_default=True, help="Name of the InnoDBCluster.")
@click.option("--rounds", type=click.IntRange(1), default=3, show_default=True, help="Number of resizes.")
def main(home: Path, cluster: str, rounds: int) -> None:
    """Resize a cluster's volumes under load, and report what the clients saw."""
    platform, resizing, idle = Platform(home, cluster), Observed(), Observed()
    pods = {pod["metadata"]["uid"] for pod in platform.kube.servers(cluster)}
    phases, seconds = [], []
    execute(platform, f"CREATE SCHEMA {SCHEMA}", f"CREATE TABLE {SCHEMA}.t (id SERIAL PRIMARY KEY)")
    try:
        for _ in range(rounds):
            started = time.monotonic()
            with clients(platform, resizing):
                phases.append(resize(platform))
            seconds.append(round(time.monotonic() - started, 1))
            with clients(platform, idle):
                time.sleep(seconds[-1])
    finally:
        execute(platform, f"DROP SCHEMA {SCHEMA}")
    replaced = len(pods - {pod["metadata"]["uid"] for pod in platform.kube.servers(cluster)})
    figures = {"phases": phases, "seconds": seconds, "replaced_pods": replaced}
    print(json.dumps({"bench": "resize-storage", **figures, "resizing": asdict(resizing), "idle": asdict(idle)}))
    sys.exit(1 if resizing.errors or replaced or set(phases) != {"Succeeded"} else 0)


if __name__ == "__main__":
    main()
