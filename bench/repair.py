"""Measures how long repair-cluster takes to make a cluster writable, compared with the same SQL run by hand.

Requires a running platform (``tiphys up``) with an otherwise idle cluster of three servers. Each side gets its own
outage. The time runs from the start of the repair step's process, or from the first statement, to the first write that
a client gets acknowledged through the Router. Prints one JSON line for each case.

Usage: ``python bench/repair.py --cluster NAME [--case damaged] [--case quorum]``
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import Any

import click
from chaos_parts.platform import Platform

from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, query, session
from steps.cluster.credentials import root_credentials
from steps.cluster.repair.survey import Surveyor
from steps.core.errors import StepError

STEP = Path(sys.executable).with_name("step")
CASES = ("damaged", "quorum")
"""damaged: all servers are killed, and one cannot start. quorum: both secondaries are killed and cannot start."""
DICTIONARY = "mysql.ibd"
PATIENCE_SECONDS = 400.0


class Bench:
    def __init__(self, platform: Platform) -> None:
        self.platform = platform
        self.credentials = root_credentials(platform.kube, platform.kube.cluster(platform.cluster))
        self.surveyor = Surveyor(platform.kube, platform.cluster, self.credentials)
        self.router = platform.kube.service_address(platform.cluster)

    def sql(self, address: str, *statements: str) -> list[tuple[Any, ...]]:
        with session(address, SERVER_PORT, self.credentials, read_timeout=PATIENCE_SECONDS) as connection:
            return [query(connection, statement) for statement in statements][-1]

    def wait(self, what: str, check: Callable[[], Any]) -> None:
        self.platform.until(what, check, PATIENCE_SECONDS, pause=0.1)

    def measure(self, case: str, *, by_hand: bool) -> float:
        """Cause an outage, repair it, undo the damage, and return the seconds until the first write."""
        self.wait("a complete group", lambda: self.platform.topology().is_whole)
        group = self.platform.topology()
        assert group.primary is not None
        members = [group.primary, *group.secondaries]
        self.sql(group.primary.address, "CREATE SCHEMA IF NOT EXISTS repair_bench")
        files = [self.sql(member.address, "SELECT @@datadir, @@pid_file")[0] for member in members]
        killed, damaged = (files, files[2:]) if case == "damaged" else (files[1:], files[1:])
        dictionaries = [Path(datadir) / DICTIONARY for datadir, _ in damaged]
        try:
            for path in dictionaries:
                path.rename(path.with_suffix(".intact"))
                path.write_bytes(b"damaged " * 16384)
            for _, pid_file in killed:
                os.kill(int(Path(pid_file).read_text()), signal.SIGKILL)
            self.wait("the outage", lambda: self._is_down(len(members) - len(damaged)))
            started = time.monotonic()
            with ThreadPoolExecutor(1) as pool:
                repaired = (
                    pool.submit(self._by_hand, case, group.primary.address) if by_hand else pool.submit(self._step)
                )
                self.wait("a write", lambda: self._writes() or (repaired.done() and repaired.result()))
                seconds = time.monotonic() - started
                repaired.result()
        finally:
            for path in dictionaries:
                path.with_suffix(".intact").replace(path)
        return round(seconds, 1)

    def _is_down(self, survivors: int) -> bool:
        survey = self.surveyor.survey()
        has_quorum = any(status.view.has_quorum for status in survey.servers.values())
        stopped = all(survey.pods[pod].stopped for pod in survey.absent)
        return len(survey.servers) == survivors and stopped and not has_quorum

    def _writes(self) -> bool:
        with suppress(StepError), session(self.router, ROUTER_RW_PORT, self.credentials, timeout=1) as connection:
            query(connection, "DROP SCHEMA IF EXISTS repair_bench")
            return True
        return False

    def _by_hand(self, case: str, address: str) -> None:
        if case == "damaged":
            flag = "SET GLOBAL group_replication_bootstrap_group"
            self.sql(address, f"{flag} = ON", "START GROUP_REPLICATION", f"{flag} = OFF")
        else:
            members = "SET GLOBAL group_replication_force_members"
            self.sql(address, f"{members} = @@group_replication_local_address", f"{members} = ''")

    def _step(self) -> None:
        target = [f"--namespace={self.platform.kube.namespace}", f"--cluster={self.platform.cluster}"]
        with tempfile.TemporaryDirectory() as outputs:
            command = [str(STEP), "repair-cluster", *target, "--workflow=repair-bench", "--accept=unreachable"]
            subprocess.run(command, check=True, env={**os.environ, "STEP_OUTPUTS": outputs})


@click.command(help=__doc__)
@click.option("--home", type=click.Path(exists=True, path_type=Path), envvar="TIPHYS_HOME", required=True)
@click.option("--cluster", required=True, help="Cluster whose servers are killed and damaged.")
@click.option("--case", "cases", type=click.Choice(CASES), multiple=True, default=CASES[:1], show_default=True)
def main(home: Path, cluster: str, cases: tuple[str, ...]) -> None:
    bench = Bench(Platform(home, cluster))
    for case in cases:
        step, by_hand = (bench.measure(case, by_hand=each) for each in (False, True))
        load = round(os.getloadavg()[0], 1)
        click.echo(json.dumps({"case": case, "step_seconds": step, "by_hand_seconds": by_hand, "load": load}))


if __name__ == "__main__":
    main()
