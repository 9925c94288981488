"""Checks the accuracy of drill results with three experiments whose outcome is known in advance.

1. Every Router is frozen (SIGSTOP) for 3.000 s while a drill's clients write. The reported write downtime must be
   within 0.1 s of the measured time between SIGSTOP and SIGCONT.
2. One acknowledged row is deleted from every member before verification. The drill must report one lost write and FAIL.
3. The fault has no effect. The verdict must be INVALID, although there was no loss and no downtime.

Usage: ``python bench/truth.py [--home HOME] [--cluster demo]``. Requires a running platform (``tiphys up``) and a
cluster (``tiphys submit deploy-cluster -p cluster=demo -p drills=allowed --wait``). Prints one JSON line per
experiment. The exit code is 1 if any result is wrong.
"""

import json
import os
import signal
import sys
import time
from pathlib import Path
from typing import Any

import click

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.client import Kube, connect
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from steps.drills.faults.evidence import Evidence, FaultTarget, Proof
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.faults.registry import Crash, Switchover
from steps.drills.guards import read_facts
from steps.drills.measurement import Measurement
from steps.drills.options import DrillParameters
from steps.drills.report.result import Result, evaluate
from steps.drills.run import Drill
from steps.drills.workload.attempts import Outcome
from steps.drills.workload.verification import verify
from steps.orchestration.rollback.step import roll_back_run
from tiphys.local.process.launch import main_process
from tiphys.local.process.processes import read_stat
from tiphys.local.process.settings import NAMESPACE, Settings

FROZEN_SECONDS = 3.0
TOLERANCE_SECONDS = 0.1
PARAMETERS = DrillParameters(timeout_seconds=60.0)


class FrozenRouters(Fault):
    """Freezes every Router process for a fixed time, and records the exact duration in `frozen_seconds`."""

    name = "frozen-routers"
    event = "every Router was frozen"
    removes_member = False

    def __init__(self, pids: list[int]) -> None:
        self._pids = pids
        self._stopped = False
        self.frozen_seconds = 0.0

    def describe(self, target: FaultTarget) -> str:
        return f"SIGSTOP to the Routers {self._pids} for {FROZEN_SECONDS:.3f} s"

    def inject(self, context: FaultContext, target: FaultTarget) -> None:
        """Stop the Routers, wait, and resume them."""
        for pid in self._pids:
            os.kill(pid, signal.SIGSTOP)
        started = time.monotonic()
        try:
            time.sleep(FROZEN_SECONDS)
            self._stopped = all((stat := read_stat(pid)) and stat.state == "T" for pid in self._pids)
        finally:
            self.frozen_seconds = time.monotonic() - started
            for pid in self._pids:
                os.kill(pid, signal.SIGCONT)

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the fault if every Router process was in the stopped state, and None otherwise."""
        if not self._stopped or not self.frozen_seconds:
            return None
        at = evidence.injected_at
        return Proof(at, at + self.frozen_seconds, "every Router was in state T (stopped)")


class Nothing(Crash):
    """A crash fault that has no effect, which simulates a failed injection."""

    def inject(self, context: FaultContext, target: FaultTarget) -> None:
        """Inject no fault."""

    def detection_timeout(self, target: FaultTarget) -> float:
        """Return a short timeout for detecting the fault. The fault does nothing, so it will never be detected."""
        return 3.0


def router_pids(kube: Kube, cluster: str, home: Path) -> list[int]:
    """Return the main process of each Router of a cluster on the local platform."""
    found = []
    for pod in kube.routers(cluster):
        uid = str(pod["metadata"]["uid"])
        for container in pod["spec"]["containers"]:
            if pid := main_process(home, uid, str(container["name"])):
                found.append(pid)
    if not found:
        raise click.ClickException(
            f"cluster {cluster} has no Router process in {home}; check that --home is the folder of its platform"
        )
    return found


def measured(kube: Kube, cluster: str, run: str, fault: Fault) -> Measurement:
    facts, context = read_facts(ClusterHandle(kube, cluster), run)
    return Drill(facts, context, fault, PARAMETERS, by_hand=True).measure()


def frozen(kube: Kube, cluster: str, home: Path) -> tuple[dict[str, Any], Result]:
    fault = FrozenRouters(router_pids(kube, cluster, home))
    measurement = measured(kube, cluster, "truth-frozen", fault)
    result = evaluate(measurement, verify(kube, measurement))
    error = result.writes.longest - fault.frozen_seconds
    line = {
        "frozen_seconds": round(fault.frozen_seconds, 4),
        "reported_seconds": round(result.writes.longest, 4),
        "error_seconds": round(error, 4),
        "read_seconds": round(result.reads.longest, 4) if result.reads else None,
        "outages": len(result.writes.outages),
        "ok": abs(error) <= TOLERANCE_SECONDS and result.lost == 0 and result.verdict.outcome == "PASS",
    }
    return line, result


def lost(kube: Kube, cluster: str) -> tuple[dict[str, Any], Result]:
    measurement = measured(kube, cluster, "truth-lost", Switchover())
    client, sequence = sorted(measurement.writes(Outcome.ACKNOWLEDGED))[100]
    primary = read_topology(ClusterHandle(kube, cluster)).primary
    assert primary is not None
    credentials = root_credentials(kube, kube.cluster(cluster))
    with session(primary.address, SERVER_PORT, credentials, what=primary.pod) as connection:
        # Simulate a lost write by deleting its row on the primary. The deletion replicates to every member.
        sql = "DELETE FROM tiphys.ledger WHERE run = %s AND client = %s AND attempt = %s"
        query(connection, sql, (measurement.run, client, sequence))
    result = evaluate(measurement, verify(kube, measurement))
    found = [(write.client, write.sequence) for write in result.verification.lost] if result.verification else []
    line = {
        "deleted": [client, sequence],
        "reported_lost": len(found),
        "ok": found == [(client, sequence)] and result.verdict.outcome == "FAIL",
    }
    return line, result


def nothing(kube: Kube, cluster: str) -> tuple[dict[str, Any], Result]:
    measurement = measured(kube, cluster, "truth-nothing", Nothing())
    result = evaluate(measurement, verify(kube, measurement))
    return {"ok": result.verdict.outcome == "INVALID"}, result


@click.command()
@click.option("--home", type=click.Path(path_type=Path), default=None, help="Home folder of the platform.")
@click.option("--cluster", default="demo", show_default=True)
def main(home: Path | None, cluster: str) -> None:
    """Check that drills report known outcomes correctly."""
    settings = Settings.load(home)
    os.environ["KUBECONFIG"] = str(settings.kubeconfig)
    kube = connect(NAMESPACE)
    wrong = 0
    experiments = {
        "truth-frozen": lambda: frozen(kube, cluster, settings.home),
        "truth-lost": lambda: lost(kube, cluster),
        "truth-nothing": lambda: nothing(kube, cluster),
    }
    for name, experiment in experiments.items():
        try:
            line, result = experiment()
        finally:
            roll_back_run.function(NAMESPACE, cluster, name, False)
        wrong += not line["ok"]
        verdict = {"verdict": result.verdict.outcome, "reasons": result.verdict.reasons}
        print(json.dumps({"bench": name, **line, **verdict}), flush=True)
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()
