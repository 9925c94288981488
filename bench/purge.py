"""Measures the errors and the latency of clients that write during purge-binlogs, and during an equal time without it.

Usage: ``python bench/purge.py [--rounds 3] [--megabytes 100]``. It starts its own group of three servers, and prints
one JSON line. The clients connect to the primary. The exit code is 1 if a client got an error or nothing was purged.
"""

from __future__ import annotations

import json
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from unittest.mock import patch

import click
import mysql.connector

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.clients.mysql.connection import query
from steps.cluster.client import Kube
from tests.help.backups.purge import execute_here, make_members, purge, write_files
from tests.help.local.apiserver import ApiServer
from tests.help.mysql.group import THREE, Server, mysql_group

CLIENTS = 4
FILE_MEGABYTES = 10


@dataclass
class Writes:
    seconds: list[float] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)

    def figures(self) -> dict[str, float]:
        ordered = sorted(self.seconds)
        return {
            "writes": len(ordered),
            "errors": len(self.errors),
            "p99_ms": round(1000 * ordered[int(0.99 * len(ordered))], 1),
            "max_ms": round(1000 * ordered[-1], 1),
        }


@contextmanager
def load(primary: Server, writes: Writes) -> Iterator[None]:
    stop, connected = threading.Event(), threading.Barrier(CLIENTS + 1)

    def write() -> None:
        with closing(primary.connect()) as connection:
            connected.wait()
            while not stop.wait(0.01):
                started = time.monotonic()
                try:
                    query(connection, "INSERT INTO purged.t (data) VALUES ('x')")
                except mysql.connector.Error as error:
                    writes.errors.append(str(error))
                writes.seconds.append(time.monotonic() - started)

    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(write) for _ in range(CLIENTS)]
        try:
            connected.wait(60)
            yield
        finally:
            stop.set()
        for client in clients:
            client.result()


@click.command()
@click.option("--rounds", default=3, show_default=True)
@click.option("--megabytes", default=100, show_default=True, help="Binary log size per member and round.")
def main(rounds: int, megabytes: int) -> None:
    during, without, freed, took = Writes(), Writes(), 0, []
    with (
        tempfile.TemporaryDirectory() as folder,
        mysql_group(Path(folder), THREE) as servers,
        ApiServer(Path(folder)) as api,
        api.connect() as kube,
        patch.object(Kube, "execute", execute_here),
    ):
        make_members(kube, servers)
        for _ in range(rounds):
            write_files(servers, megabytes // FILE_MEGABYTES, FILE_MEGABYTES * 10**6)
            with load(servers[0], during):
                started = time.monotonic()
                freed += purge().freed_bytes
                took.append(round(time.monotonic() - started, 2))
            with load(servers[0], without):
                time.sleep(took[-1])
    figures = {"during": during.figures(), "without": without.figures()}
    click.echo(json.dumps({"bench": "purge", "freed_bytes": freed, "seconds": took, **figures}))
    sys.exit(bool(during.errors) or not freed)


if __name__ == "__main__":
    main()
