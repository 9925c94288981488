"""Tests of the `router-kill` fault: target selection, the check that it took effect, and Router recovery."""

import os
import subprocess
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, cast

import pytest

from steps.clients.kube.api import ExecResult, Object
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.drills.faults.evidence import Evidence, FaultTarget
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.router_kill import RouterKill
from steps.drills.faults.samples import PodSample
from steps.drills.measurement import from_json, to_json
from steps.drills.report.timeline import timeline
from tests.help.drills import story
from tests.help.mysql.login import login_as

FAULT = RouterKill()
ROUTER = PodSample(0.0, "demo-router-b", "uid-r", True, 0, "r1", False, "10.0.0.9", "node-1")


def pod(name: str, ready: str) -> Object:
    status = {"name": "router", "containerID": "r1", "restartCount": 0}
    conditions = [{"type": "Ready", "status": ready}]
    return {
        "metadata": {"name": name, "uid": "uid-r"},
        "status": {"containerStatuses": [status], "conditions": conditions},
    }


class FakeKube:
    """A fake API server whose Router containers run commands on this machine. `main` is the Router's PID."""

    main = ""

    def routers(self, cluster: str) -> list[Object]:
        return [pod("demo-router-c", "True"), pod("demo-router-a", "False"), pod("demo-router-b", "True")]

    def execute(self, pod: str, container: str, command: Sequence[str], *, timeout: float) -> ExecResult:
        assert (pod, container) == ("demo-router-b", "router")
        environment = {**os.environ, "TIPHYS_MAIN_PID": self.main}
        done = subprocess.run(command, capture_output=True, text=True, timeout=timeout, env=environment)
        return ExecResult(done.returncode, done.stdout, done.stderr)


def context(kube: FakeKube) -> FaultContext:
    return FaultContext(ClusterHandle(cast(Kube, kube), "demo", login_as("root", "secret")))


def test_terminating_router_is_not_chosen_even_if_ready(monkeypatch) -> None:
    leaving = pod("demo-router-a", "True")
    leaving["metadata"]["deletionTimestamp"] = "2026-12-01T12:00:00Z"
    monkeypatch.setattr(FakeKube, "routers", lambda self, cluster: [leaving, pod("demo-router-b", "True")])
    chosen = FAULT.router(context(FakeKube()))
    assert chosen is not None and chosen.pod == "demo-router-b"
    monkeypatch.setattr(FakeKube, "routers", lambda self, cluster: [leaving])
    assert FAULT.router(context(FakeKube())) is None


def target() -> FaultTarget:
    return replace(story.measurement().target, router=ROUTER)


def test_first_ready_router_is_killed() -> None:
    kube = FakeKube()
    chosen = FAULT.router(context(kube))
    assert chosen is not None and (chosen.pod, chosen.container) == ("demo-router-b", "r1")
    with subprocess.Popen(["sleep", "600"]) as running:
        kube.main = str(running.pid)
        FAULT.inject(context(kube), target())
        assert running.wait(10) == -9


def test_failed_kill_is_an_error() -> None:
    kube = FakeKube()
    with subprocess.Popen(["true"]) as ended:
        pass
    kube.main = str(ended.pid)
    with pytest.raises(StepError, match="demo-router-b failed with exit code"):
        FAULT.inject(context(kube), target())


def test_fault_is_refused_without_a_ready_router() -> None:
    assert FAULT.target_preconditions(target()) == []
    (reason,) = FAULT.target_preconditions(replace(target(), router=None))
    assert "no ready Router" in reason


def evidence(*pods: PodSample) -> Evidence:
    return Evidence(story.FAULT_AT, [ROUTER, *pods], [], [])


def test_terminated_container_is_proof_and_ready_container_is_recovery() -> None:
    ended = ROUTER._replace(at=4.3, ready=False, ended="r1", exit_code=137)
    again = ROUTER._replace(at=14.0, restarts=1, container="r2", ended="r1", exit_code=137)
    found = FAULT.proof(target(), evidence(ended))
    assert found is not None and found.at == 4.3 and "container router of demo-router-b terminated" in found.text
    assert FAULT.proof(target(), evidence(ended._replace(pod="demo-router-c"))) is None, "another Router"
    assert FAULT.proof(target(), evidence(ended._replace(at=3.0))) is None, "before the fault"
    assert not FAULT.has_recovered(target(), evidence(ended))
    assert not FAULT.has_recovered(target(), evidence(ended, again._replace(ready=False)))
    assert FAULT.has_recovered(target(), evidence(ended, again))
    events = timeline(target(), evidence(ended, again), found, [])
    assert events.at("router-back") == 14.0 and events.phase("router-back") is not None
    assert events.at("elected") is None


def test_router_target_round_trips_through_json() -> None:
    measured: Any = story.measurement(target=target())
    assert from_json(to_json(measured)).target == measured.target
