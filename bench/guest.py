"""Measures what Tiphys costs an application: sysbench alone, and beside each kind of work that Tiphys does.

Usage: ``python bench/guest.py [--seconds 8] [--rows 100000] [--threads 4] [GUEST ...]``. It needs sysbench, starts its
own group of three, and prints one JSON line. Each ratio compares with the mean of the runs alone before and after it,
and the ratio of the guest `nothing` shows the noise. Checks and backups repeat for as long as sysbench runs. They share
the machine with the servers and S3, so the ratios include their own work.
"""

import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import patch

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from bench.physical import server_cpu
from steps.backups.dump_format.server_schema import Selection
from steps.cluster.health.finding import CRITICAL, WARNING
from steps.cluster.health.stalls.findings import CHECKS
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.join_guard_event import reconcile_guard_events
from steps.cluster.state.topology import read_topology
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.check_cluster.step import check_one
from tests.help.backups.binlogs import Archived, sql
from tests.help.backups.physical import CLONING, KEY, s3_environment
from tests.help.backups.server import test_address, versity_bucket, wait_for_a_free_name
from tests.help.cluster.group_cluster import ROUTER, make_cluster
from tests.help.local.apiserver import ApiServer
from tests.help.mysql.group import ROOT, THREE, Server, mysql_group
from tests.help.mysql.router import router
from tests.help.waiting import eventually

BACKUPS = ("dump", "physical", "base", "differential")
GUESTS = ("nothing", "guard", "archiver", "check-cluster", *BACKUPS)
FIGURES = {"transactions_per_second": r"transactions:.*\(([\d.]+) per sec", "p99_ms": r"99th percentile: +([\d.]+)"}
MAX_LAG_SECONDS = 10
SETTINGS = re.sub(r"(?m)^performance_schema_.*\n", "", CLONING)
"""The Performance Schema has its defaults, because they add to the cost of the guard's statements."""


@dataclass(frozen=True)
class Site:
    kube: Kube
    servers: list[Server]
    cluster: Archived
    options: list[str]

    def sysbench(self, command: str) -> str:
        """Run sysbench on the primary, and return its output once all members have caught up."""
        login = [f"--mysql-host={THREE[0]}", f"--mysql-user={ROOT.user}", f"--mysql-password={ROOT.password}"]
        output = subprocess.check_output(["sysbench", "oltp_read_write", *login, *self.options, command], text=True)
        for server in self.servers[1:]:
            sql(server, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{self.cluster.executed()}')")
        return output

    def load(self) -> dict[str, float]:
        output = self.sysbench("run")
        return {name: float(re.findall(pattern, output)[0]) for name, pattern in FIGURES.items()}

    def back_up(self, kind: str) -> str:
        """Take a backup and return its kind. After many changes, a differential becomes a new base."""
        wait_for_a_free_name()
        job = BackupJob(
            topology=read_topology(ClusterHandle(self.kube, "demo")),
            credentials=ROOT,
            bucket=self.cluster.bucket,
            namespace=self.kube.namespace,
            selection=Selection(),
            parallel=4,
            keyring=self.cluster.keyring,
            physical=kind != "dump",
            differential=kind in ("base", "differential"),
            base_age_days=0 if kind == "base" else 7,
        )
        manifest, _ = back_up(job)
        return "base" if manifest.is_base else kind

    def check(self) -> str:
        problems = {each.check for each in check_one(ClusterHandle(self.kube, "demo")).of(WARNING, CRITICAL)}
        return "check with a stall" if problems & {*CHECKS, "sessions"} else "check"

    @contextmanager
    def guarded(self) -> Iterator[None]:
        """Run both parts of the join guard."""
        is_free = partial(sql, self.servers[0], "SELECT 1 WHERE IS_FREE_LOCK('tiphys.join_guard')")
        assert not reconcile_guard_events(ClusterHandle(self.kube, "demo"))
        with guarding_joins(ClusterHandle(self.kube, "demo")):
            eventually(lambda: not is_free())
            yield
        assert not reconcile_guard_events(ClusterHandle(self.kube, "demo"), remove=True)
        eventually(is_free)

    def guest(self, name: str, runs: Counter[str]) -> AbstractContextManager[Any]:
        if name == "guard":
            return self.guarded()
        if name == "archiver":
            self.cluster.catch_up()
            return self.cluster.archiving(MAX_LAG_SECONDS)
        if name == "check-cluster":
            return repeating(self.check, runs)
        if name == "differential":
            self.back_up("base")
        if name in BACKUPS:
            return repeating(partial(self.back_up, name), runs)
        return nullcontext()


@contextmanager
def repeating(work: Callable[[], str], runs: Counter[str]) -> Iterator[None]:
    """Repeat `work` during the block, and count its results in `runs`."""
    stopped = threading.Event()

    def repeat() -> None:
        while not stopped.is_set():
            runs[work()] += 1

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            stopped.set()
            running.result()


def idle_cost(site: Site, seconds: int) -> dict[str, float]:
    """Return the CPU use of an idle primary in percent of a core, without and with the guard."""

    def percent() -> float:
        time.sleep(seconds / 5)  # InnoDB is still flushing the last changes.
        before = server_cpu(site.servers[0])
        time.sleep(seconds)
        return round(100 * (server_cpu(site.servers[0]) - before) / seconds, 2)

    with site.guarded():
        guarded = percent()
    alone = percent()
    return {"alone": alone, "guarded": guarded, "guard": round(guarded - alone, 2)}


def compare(site: Site, guests: tuple[str, ...]) -> dict[str, Any]:
    alone = [site.load()]
    beside = {}
    for name in guests:
        click.echo(f"Running sysbench beside: {name}", err=True)
        runs: Counter[str] = Counter()
        with site.guest(name, runs):
            figures = site.load()
        alone.append(site.load())
        ratio = {key: round(figures[key] / statistics.mean(each[key] for each in alone[-2:]), 2) for key in FIGURES}
        beside[name] = {**figures, "ratio": ratio, "runs": runs}
    return {"alone": alone, "beside": beside}


@click.command()
@click.option("--seconds", default=8, help="Duration of each sysbench run.")
@click.option("--idle-seconds", default=15, help="Duration of each measurement of the idle primary.")
@click.option("--rows", default=100_000, help="Number of rows in sysbench's table.")
@click.option("--threads", default=4, help="Number of sysbench's clients.")
@click.argument("guests", type=click.Choice(GUESTS), nargs=-1)
def main(seconds: int, idle_seconds: int, rows: int, threads: int, guests: tuple[str, ...]) -> None:
    """Run the benchmark."""
    if not shutil.which("sysbench"):
        raise click.ClickException("sysbench is not on PATH. Install your distribution's package.")
    options = [f"--time={seconds}", f"--table-size={rows}", f"--threads={threads}", "--percentile=99"]
    options.append("--auto-inc=off")  # A group can leave gaps between generated IDs, which sysbench does not expect.
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as name,
        patch("tests.help.mysql.group.SETTINGS", SETTINGS),
        mysql_group(Path(name), THREE) as servers,
        router(ROUTER, THREE),
        versity_bucket(Path(name), test_address(84, 19)) as bucket,
        ApiServer(Path(name)) as api,
        api.connect() as kube,
    ):
        os.environ.update(KEY | s3_environment(bucket))
        make_cluster(kube)
        kube.label("innodbclusters", "demo", {JOIN_GUARD: "on"})
        site = Site(kube, servers, Archived(servers, bucket), options)
        site.cluster.commit("SET gtid_next = 'AUTOMATIC:mysqlsh'", "CREATE SCHEMA sbtest")
        idle = idle_cost(site, idle_seconds)
        site.sysbench("prepare")
        site.load()  # Warm up the servers.
        results = compare(site, guests or GUESTS)
    click.echo(json.dumps({"bench": "guest", "idle_primary_cpu_percent": idle, **results}))


if __name__ == "__main__":
    main()
