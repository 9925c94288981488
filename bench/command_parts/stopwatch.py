"""Runs `tiphys` as a program on a local platform, and records how long it and the other tools take."""

import json
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path
from statistics import median
from typing import Any

import click

from steps.backups.loading.rows import Target
from steps.backups.restoring.primary import find_primary
from steps.clients.mysql.connection import query
from steps.cluster.model.handle import ClusterHandle
from tests.help.backups.keys import new_key
from tests.help.scenarios.platform_run import TIPHYS, Finished, Platform

KEY_SECRET = "tiphys-backup-key"


class Stopwatch:
    """The seconds that each side has needed for each job. `folder` is for temporary files."""

    def __init__(self, platform: Platform, folder: Path, rounds: int) -> None:
        self.platform, self.folder, self.rounds = platform, folder, range(rounds)
        self._seconds: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))

    def time[Result](self, job: str, side: str, work: Callable[[], Result]) -> Result:
        started = time.monotonic()
        result = work()
        self.record(job, side, time.monotonic() - started)
        return result

    def record(self, job: str, side: str, value: float) -> None:
        """Add a measurement. It is in seconds, unless the job's name has another unit."""
        self._seconds[job][side].append(round(value, 2))
        click.echo(f"{job}, {side}: {value:.2f}", err=True)

    def share(self, side: str, measured: str, jobs: list[str]) -> None:
        """Use a side's times for the job `measured` also for those of the `jobs` that have run."""
        for job in self._seconds.keys() & jobs:
            self._seconds[job][side] = self._seconds[measured][side]

    def tiphys(self, *arguments: str, job: str = "", side: str = "tiphys", may_fail: bool = False) -> str:
        """Time a command, and return its output. The job is named after its first two words by default."""
        job = job or " ".join(word for word in arguments[:2] if not word.startswith("-"))
        options = {"capture_output": True, "text": True, "env": self.platform.environment}
        done = self.time(job, side, lambda: subprocess.run([TIPHYS, *arguments], **options))
        assert may_fail or done.returncode == 0, f"{arguments}: {done.stdout}{done.stderr}"
        return done.stdout

    def submit(self, runbook: str, job: str = "", side: str = "tiphys", **parameters: object) -> Finished:
        """Time a run from its submission to its result."""
        options = [word for name, value in parameters.items() for word in ("-p", f"{name.replace('_', '-')}={value}")]
        return Finished(
            json.loads(self.tiphys("submit", runbook, *options, "--wait", "-o", "json", job=job or runbook, side=side))
        )

    def primary(self, cluster: str) -> Target:
        return find_primary(ClusterHandle(self.platform.kube, cluster))

    def sql(self, cluster: str, *statements: str) -> list[tuple[Any, ...]]:
        """Run statements in one session, and return the rows of the last."""
        with self.primary(cluster).session() as connection:
            return [query(connection, statement) for statement in statements][-1]

    def encrypt_backups(self) -> None:
        self.platform.kube.create("secrets", {"metadata": {"name": KEY_SECRET}, "stringData": {"key": new_key()}})

    def results(self) -> dict[str, dict[str, float]]:
        """Return the median seconds of each side. `ratio` compares ours with that of the fastest other tool."""
        jobs = {job: {side: median(each) for side, each in sides.items()} for job, sides in self._seconds.items()}
        for sides in jobs.values():
            if others := [seconds for side, seconds in sides.items() if side != "tiphys"]:
                sides["ratio"] = round(sides["tiphys"] / min(others), 2)
        return jobs
