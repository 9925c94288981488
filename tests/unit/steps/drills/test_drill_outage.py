"""Tests of outage faults: target selection, fault confirmation, and the timeline if the primary does not change."""

import threading
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, cast

import pytest

from steps.clients.kube.api import ExecResult
from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.drills.faults import outage as outage_faults
from steps.drills.faults.evidence import FaultTarget, new_primary, quorum_loss
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.outage import FullOutage, QuorumLoss
from steps.drills.faults.registry import FAULTS, get_fault
from steps.drills.faults.samples import MemberSample, PodSample
from steps.drills.guards import describe_plan, refusals
from steps.drills.measurement import Measurement, from_json, to_json
from steps.drills.report.result import evaluate
from steps.drills.target import rollback_state
from steps.drills.workload.attempts import Attempt, Outcome
from tests.help.drills import story
from tests.help.drills.facts import facts, topology

NOTICED_AT, FORCED_AT, BACK_AT, WHOLE_AT = 9.0, 12.0, 12.4, 20.0
"""Times at which the survivor loses quorum, a new group forms, writes resume, and all members are ONLINE."""


def pods(fault: QuorumLoss | FullOutage, servers: int) -> list[str]:
    return [member.pod for member in fault.killed_members(topology(servers))]


def test_just_enough_members_are_killed_to_remove_the_majority() -> None:
    assert pods(QuorumLoss(), 3) == ["demo-1", "demo-2"]
    assert pods(QuorumLoss("secondary"), 3) == ["demo-0", "demo-1"]
    for servers in (3, 4, 5, 7, 9):
        for survivor in ("primary", "secondary"):
            killed = pods(QuorumLoss(survivor), servers)
            assert 2 * (servers - len(killed)) <= servers < 2 * (servers - len(killed) + 1), "no more than necessary"
            assert ("demo-0" in killed) == (survivor == "secondary") and len(set(killed)) == len(killed)
    assert pods(FullOutage(), 3) == ["demo-0", "demo-1", "demo-2"]
    assert (
        "full-outage" in QuorumLoss().group_preconditions(topology(2))[0]
        and FullOutage().group_preconditions(topology(1)) == []
    )
    assert isinstance(get_fault("quorum-loss", survivor="secondary"), QuorumLoss)
    assert get_fault("crash", survivor="secondary") is FAULTS["crash"]


@pytest.mark.parametrize("name", ["quorum-loss", "full-outage"])
def test_outage_requires_allow_outage_and_is_named_in_the_plan(name: str) -> None:
    fault = FAULTS[name]
    (reason,) = refusals(facts(), fault)
    assert "blocks all writes" in reason and "allow-outage=true" in reason
    allowed = facts(allow_outage=True)
    assert refusals(allowed, fault) == []
    assert "not fully ONLINE" in refusals(facts(allow_outage=True, topology=topology(3, online=2)), fault)[0]
    text = describe_plan(
        allowed, fault, fault.describe(target(kept="uuid-a" if name == "quorum-loss" else "")), dry_run=True
    )
    assert all(pod in text for pod in (["demo-1", "demo-2"] if name == "quorum-loss" else story.PODS.values()))
    assert (
        f"leaves {1 if name == 'quorum-loss' else 0} of 3 servers and quorum requires 2, so this is an outage" in text
    )


def target(kept: str = "") -> FaultTarget:
    """Return a fault target that covers every server except `kept`. The primary is `uuid-a`."""
    hit = [
        FaultTarget(pod, server, PodSample(0.0, pod, f"uid-{pod}", True, 0, f"c-{pod}"), -100.0)
        for server, pod in story.PODS.items()
        if server != kept
    ]
    return replace(hit[0], other_targets=tuple(hit[1:]), outage=True, primary="uuid-a" if kept == "uuid-a" else "")


def samples(kept: str, successor: str) -> list[MemberSample]:
    """Return member samples in which the killed servers restart 3 s after the fault and rejoin at 15 s."""
    result = []
    for step in range(260):
        at = step * 0.1
        for server, pod in story.PODS.items():
            started = -100.0
            states = dict.fromkeys(story.PODS, "ONLINE")
            primary = "uuid-a" if at < FORCED_AT else successor
            if server != kept and story.FAULT_AT < at < 15.0:
                started = 7.0
                if at < 7.0 or (server != successor or at < FORCED_AT):
                    view = story.view(server, {server: "OFFLINE"}, "") if at >= 7.0 else None
                    result.append(
                        MemberSample(pod, at, at + 0.001, view, "" if view else "2003", started if view else None)
                    )
                    continue
            if server == kept and NOTICED_AT <= at < FORCED_AT:
                states = {each: "ONLINE" if each == kept else "UNREACHABLE" for each in states}
            if FORCED_AT <= at < 15.0:
                states = {successor: "ONLINE"}
            elif 15.0 <= at < WHOLE_AT:
                states = {each: "ONLINE" if each == successor else "RECOVERING" for each in states}
            result.append(
                MemberSample(
                    pod,
                    at,
                    at + 0.001,
                    story.view(server, states, primary),
                    "",
                    7.0 if server != kept and at > 7 else started,
                )
            )
    return result


def writes(successor: str) -> list[Attempt]:
    """Return one write per 100 ms. One write is in flight when the fault is injected, and is still acknowledged."""
    result = []
    for sequence in range(250):
        start = 1.0 + sequence * 0.1
        if start <= story.FAULT_AT:
            result.append(Attempt(sequence, start, start + 0.02, Outcome.ACKNOWLEDGED, 0, "uuid-a"))
        elif start < BACK_AT:
            result.append(Attempt(sequence, start, start + 0.01, Outcome.REFUSED, 2003))
        else:
            first = result[-1].outcome is Outcome.REFUSED
            result.append(
                Attempt(
                    sequence, start, start + 0.02, Outcome.ACKNOWLEDGED, 0, successor, start + 0.01 if first else None
                )
            )
    return result


def outage(kept: str, successor: str, **changes: Any) -> Measurement:
    killed = target(kept)
    m = story.measurement(
        fault="quorum-loss" if kept else "full-outage",
        event="all servers were killed",
        target=killed,
        members=samples(kept, successor),
        pods=[
            item.initial_pod._replace(at=5.0, ended=item.initial_pod.container, exit_code=137)
            for item in killed.all_targets
        ],
        **changes,
    )
    m.clients[0].attempts, m.clients[1].attempts = writes(successor), []
    m.clients = m.clients[:1] + m.clients[2:]
    return m


@pytest.mark.parametrize(
    ("kept", "successor"), [("uuid-a", "uuid-a"), ("uuid-c", "uuid-c"), ("", "uuid-a"), ("", "uuid-b")]
)
def test_outage_timeline_is_complete_for_any_new_primary(kept: str, successor: str) -> None:
    m = outage(kept, successor)
    fault = FAULTS[m.fault]
    m.proof = fault.proof(m.target, m.evidence())
    assert m.proof is not None and all(item.pod in m.proof.text for item in m.target.all_targets)
    assert ("had no quorum" if kept else "no server was in a group") in m.proof.text
    assert story.FAULT_AT < m.proof.at < m.proof.seen_at
    found = evaluate(m, story.verified(m))
    assert found.new_primary == story.PODS[successor] and found.verdict.outcome == "PASS"
    at = {event.key: event.at for event in found.timeline.moments}
    assert at["left"] is None and at["unreachable"] is None
    noticed = NOTICED_AT if kept else story.FAULT_AT
    assert at["no-quorum"] == pytest.approx(noticed, abs=1.2), "a survivor reports the loss only after detecting it"
    assert at["elected"] == pytest.approx(FORCED_AT, abs=0.15)
    assert at["first-write"] == pytest.approx(BACK_AT, abs=0.15), "the response just after the injection does not count"
    assert at["whole"] == pytest.approx(WHOLE_AT, abs=0.15)
    assert from_json(to_json(m)).target == m.target, "all targets are serialized"


@pytest.mark.parametrize("kept", ["uuid-a", ""])
def test_advice_blames_no_setting_for_the_operator_repair_time(kept: str) -> None:
    operator_settings = {
        "group_replication_consistency": "BEFORE_ON_PRIMARY_FAILOVER",
        "group_replication_member_expel_timeout": "5",
        "group_replication_unreachable_majority_timeout": "0",
    }
    m = outage(kept, "uuid-a", settings=operator_settings)
    m.proof = FAULTS[m.fault].proof(m.target, m.evidence())
    found = evaluate(m, story.verified(m))
    assert found.timeline.phase("elected") is not None
    assert [
        item for item in found.advice if item.gain_seconds or "group_replication" in item.finding + item.change
    ] == []


def test_late_response_to_an_earlier_write_does_not_end_the_outage() -> None:
    m = outage("uuid-a", "uuid-a")
    m.proof = FAULTS[m.fault].proof(m.target, m.evidence())
    hung = Attempt(900, story.FAULT_AT + 0.05, NOTICED_AT + 2, Outcome.ACKNOWLEDGED, 0, "uuid-a")
    m.clients[0].attempts = sorted([*m.clients[0].attempts, hung], key=lambda attempt: attempt.start)
    found = evaluate(m, story.verified(m))
    at = {event.key: event.at for event in found.timeline.moments}
    assert NOTICED_AT + 2 < FORCED_AT - 0.5, "the response precedes the new primary"
    assert at["elected"] == pytest.approx(FORCED_AT, abs=0.15)
    assert at["first-write"] == pytest.approx(BACK_AT, abs=0.15)


def test_no_proof_if_a_target_survives_or_quorum_remains() -> None:
    for kept in ("uuid-a", ""):
        m = outage(kept, "uuid-a")
        fault, evidence = FAULTS[m.fault], m.evidence()
        assert fault.proof(m.target, evidence) is not None
        item = m.target.other_targets[-1]
        surviving = [
            s._replace(server_started=-100.0 if s.server_started else None) if s.pod == item.pod else s
            for s in m.members
        ]
        ended = [p for p in m.pods if p.pod != item.pod]
        assert fault.proof(m.target, replace(evidence, members=surviving, pods=ended)) is None
        unnoticed = [
            snapshot for snapshot in evidence.snapshots if snapshot.topology.members or not snapshot.topology.views
        ]
        assert quorum_loss(m.target, replace(evidence, snapshots=unnoticed)) is None or not kept
    m = story.measurement()
    killed = replace(target("uuid-b"), outage=True)
    assert quorum_loss(killed, m.evidence()) is None and new_primary(killed, m.evidence()) is None
    assert FAULTS["quorum-loss"].proof(killed, m.evidence()) is None


def test_outage_drill_fails_on_a_lost_write_or_without_recovery() -> None:
    m = outage("uuid-c", "uuid-c")
    lost = evaluate(m, story.verified(m, lose={(0, 3)}))
    assert lost.verdict.outcome == "FAIL" and lost.lost == 1
    stays = outage("", "uuid-a", end="timeout", end_reason="not recovered within 180 s: no majority view")
    assert evaluate(stays, story.verified(stays)).verdict.outcome == "FAIL"


class Servers:
    """A fake API server that records kill commands. Each command blocks until three have been issued."""

    def __init__(self, broken: str = "") -> None:
        self.broken, self.killed = broken, list[str]()
        self.together = threading.Barrier(3)

    def execute(self, pod: str, container: str, command: Sequence[str], *, timeout: float) -> ExecResult:
        self.together.wait(120)  # The barrier times out unless the kill commands run concurrently.
        self.killed.append(f"{pod} {container} {command[-1]}")
        return ExecResult(1, "", "no such process") if pod == self.broken else ExecResult(0, "", "")


def test_servers_are_killed_concurrently_and_a_failure_names_its_pod(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outage_faults, "pid_file", lambda context, item: f"/run/{item.pod}.pid")
    servers = Servers()
    context = FaultContext(ClusterHandle(cast(Kube, servers), "demo", Credentials("root", "x")))
    assert str(FullOutage().inject(context, target())).startswith("3 servers were killed within 0.")
    assert sorted(text.split()[0] for text in servers.killed) == list(story.PODS.values())
    assert all("mysql pid=$(cat /run/demo-" in text and 'kill -9 "$pid"' in text for text in servers.killed)
    broken = FaultContext(ClusterHandle(cast(Kube, Servers("demo-1")), "demo", context.cluster.credentials))
    with pytest.raises(StepError, match="1 of 3 servers could not be killed: The kill command in demo-1 failed"):
        FullOutage().inject(broken, target())
    assert rollback_state(target())["also"] == ["demo-1", "demo-2"]
