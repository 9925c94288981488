"""Tests of stopping an injected fault, and of the recovery timeout."""

import sys
from dataclasses import replace
from typing import cast
from unittest.mock import MagicMock

import pytest

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import Refused, Temporary
from steps.drills.faults.drain.fault import DrainNode
from steps.drills.faults.evidence import FaultTarget
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.faults.registry import FAULTS
from steps.drills.injection import Injection
from steps.drills.options import DrillParameters
from steps.drills.run import Drill
from steps.drills.workload.app_endpoint import AppEndpoint
from steps.drills.workload.attempts import Attempt, Outcome
from steps.drills.workload.clock import Clock
from steps.drills.workload.http_clients import Request
from tests.help.drills import story
from tests.help.drills.facts import facts
from tests.help.waiting import eventually

CONTEXT = FaultContext(ClusterHandle(cast(Kube, None), "demo", Credentials("", "")), "run-1")


class FailsToStopOnce(Fault):
    """A long-running fault whose `stop` fails on the first call."""

    name = "stubborn"
    has_duration = True

    def __init__(self) -> None:
        self.stops = 0

    def inject(self, context: FaultContext, target: FaultTarget) -> str | None:
        return "it is there"

    def stop(self, context: FaultContext, target: FaultTarget) -> None:
        self.stops += 1
        if self.stops == 1:
            raise Temporary("no answer")


def test_failed_stop_is_retried(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("steps.drills.injection.STOP_RETRY_SECONDS", 0.01)
    fault, measurement, clock = FailsToStopOnce(), story.measurement(released_at=None, gaps=[]), Clock()
    injection = Injection(fault, CONTEXT, measurement, clock, hold_seconds=0.0)
    injection.begin(measurement.target)
    eventually(lambda: not injection.under_way)
    eventually(lambda: not injection.is_active(clock()))
    assert fault.stops == 2 and measurement.released_at is not None
    assert measurement.gaps == ["the fault could not be stopped: no answer"]


@pytest.mark.parametrize(("fault", "seconds"), [("freeze", 700.0), ("crash", 100.0)])
def test_recovery_timeout_excludes_the_hold_time(fault: str, seconds: float) -> None:
    parameters = DrillParameters(hold_seconds=600.0, timeout_seconds=100.0)
    drill = Drill(facts(), CONTEXT, FAULTS[fault], parameters)
    assert drill._wait_seconds(story.measurement().target) == seconds


OPERATOR_POD = replace(story.measurement().target, grace_seconds=120)
"""A server pod as Oracle's operator creates it. Its preStop hook sleeps for 60 s of the grace period."""


@pytest.mark.parametrize(
    ("fault", "also", "longest_seen"),
    # The numbers are the longest recovery times, in seconds, measured with Oracle's operator 9.1.0-2.2.2.
    [("delete-pod", (), 185.0), ("restart-container", (), 170.0), ("quorum-loss", (OPERATOR_POD,), 190.0)],
)
def test_recovery_timeout_depends_on_the_fault_and_grace_period(
    fault: str, also: tuple[FaultTarget, ...], longest_seen: float
) -> None:
    target = replace(OPERATOR_POD, other_targets=also)
    drill = Drill(facts(), CONTEXT, FAULTS[fault], DrillParameters())
    assert drill._wait_seconds(target) > 1.5 * longest_seen
    slow = replace(target, grace_seconds=600)
    assert fault == "quorum-loss" or drill._wait_seconds(slow) == drill._wait_seconds(target) + 480.0
    given = Drill(facts(), CONTEXT, FAULTS[fault], DrillParameters(timeout_seconds=60.0))
    assert given._wait_seconds(slow) == 60.0, "an explicit timeout takes precedence"


OPERATOR_ATTEMPTS = (30, 90, 210, 450, 750, 1050, 1350)
"""The ages of a new pod at which operator 26.10 looks at it, give or take 10%."""
LONGEST_JOIN_SEEN = 120


class Drained(Fault):
    replaces_pod = DrainNode.replaces_pod
    has_duration = DrainNode.has_duration


@pytest.mark.parametrize("start_seconds", [20, 100, 150])
@pytest.mark.parametrize(("fault", "pending"), [(FAULTS["delete-pod"], 0), (Drained(), 120), (Drained(), 600)])
def test_slow_pod_has_time_for_the_next_attempt_of_the_operator(fault: Fault, pending: int, start_seconds: int) -> None:
    drill = Drill(facts(), CONTEXT, fault, DrillParameters(hold_seconds=pending))
    noticed_at = next(age for age in OPERATOR_ATTEMPTS if age >= pending + start_seconds)
    assert drill._wait_seconds(replace(OPERATOR_POD, grace_seconds=0)) >= noticed_at + LONGEST_JOIN_SEEN


def test_application_is_blamed_only_if_the_cluster_is_steady(monkeypatch: pytest.MonkeyPatch) -> None:
    drill = Drill(facts(), CONTEXT, FAULTS["crash"], DrillParameters(), app_endpoint=AppEndpoint("http://shop/"))
    assert drill._http_clients is not None
    drill._http_clients.requests += [Request(at / 10, at / 10, 503) for at in range(100)]
    good = [Attempt(at, at / 10, at / 10, Outcome.ACKNOWLEDGED) for at in range(100)]
    monkeypatch.setattr(drill, "_group_is_whole", lambda: True)
    with pytest.raises(Refused, match="http://shop/ is not healthy"):
        drill._require_application([good], 5.0, 10.0)
    bad = [*good[:-1], good[-1]._replace(outcome=Outcome.REFUSED)]
    drill._require_application([good, bad], 5.0, 10.0)
    monkeypatch.setattr(drill, "_group_is_whole", lambda: False)
    drill._require_application([good], 5.0, 10.0)


def test_switch_interval_is_restored_if_the_drill_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    checks = ("require_safe", "choose_target", "require_preconditions", "rollback_state", "acquire_lock")
    queries = ("ledger_table", "read_settings", "read_versions")
    # A MagicMock is not thread-safe. If two threads begin to iterate over one, the loop may never end.
    threads = ("GroupSampler", "Heartbeat", "KillSwitch", "guarding_joins", "keeping_events")
    for name in (*checks, *queries, *threads, "Drill._make_ledger"):
        monkeypatch.setattr(f"steps.drills.run.{name}", MagicMock())
    monkeypatch.setattr("steps.cluster.state.topology.Member.session", MagicMock())
    before, during = sys.getswitchinterval(), []
    drill = Drill(
        facts(),
        FaultContext(ClusterHandle(MagicMock(), "demo", MagicMock())),
        MagicMock(),
        DrillParameters(timeout_seconds=60.0),
    )
    monkeypatch.setattr(drill, "_wait_until_steady", lambda: during.append(sys.getswitchinterval()))
    monkeypatch.setattr(drill, "_inject_and_watch", MagicMock())
    monkeypatch.setattr(drill, "_finish", MagicMock(side_effect=Temporary("no answer")))
    with pytest.raises(Temporary):
        drill.measure()
    assert during == [pytest.approx(0.001)] and sys.getswitchinterval() == pytest.approx(before)
