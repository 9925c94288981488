"""Tests of the advice for a cluster that is down: wait if the operator can finish, and otherwise name the obstacle."""

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.facts.outage import Outage, explain_outage
from steps.cluster.state.topology import LoginDenied, Member, View, majority_topology
from steps.orchestration.incident_analysis import wording
from steps.orchestration.incident_analysis.cause import diagnose
from steps.orchestration.incident_analysis.evidence import ContainerRun, Evidence, MemberState
from steps.runbooks.rebuild_member import plan

NOW = datetime(2026, 12, 26, 20, 20, tzinfo=UTC)
GROUP, OTHER = "aaaaaaaa-0000-4000-8000-000000000000", "bbbbbbbb-0000-4000-8000-000000000000"
REPAIR = "tiphys submit repair-cluster -p cluster=demo"
Pod = dict[str, Any]


def ago(seconds: float) -> str:
    return (NOW - timedelta(seconds=seconds)).isoformat()


def pod(ordinal: int, container: Pod | None = None, since: float = 20, **conditions: str) -> Pod:
    """Return a ready pod, or one that has not been ready for `since` seconds if `container` has its server's state."""
    ready = str(container is None)
    statuses = {"PodScheduled": "True", "ContainersReady": ready, "Ready": ready, **conditions}
    server = {"name": "mysql", "ready": container is None, "state": {"running": {}}, **(container or {})}
    found = [{"type": kind, "status": status, "lastTransitionTime": ago(since)} for kind, status in statuses.items()]
    return {
        "metadata": {"name": f"demo-{ordinal}"},
        "spec": {"nodeName": f"node{ordinal}", "readinessGates": [{"conditionType": "Gate"}] * ("Gate" in conditions)},
        "status": {"conditions": found, "containerStatuses": [server]},
    }


def exited(code: int, ran: float = 1, reason: str = "Error") -> Pod:
    ended = {"exitCode": code, "reason": reason, "startedAt": ago(10 + ran), "finishedAt": ago(10)}
    return {"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": {"terminated": ended}}


def marked_by_kubelet(found: Pod) -> Pod:
    [ready] = [each for each in found["status"]["conditions"] if each["type"] == "Ready"]
    ready["reason"] = "ReadinessGatesNotReady"
    return found


def deleted(seconds: float) -> Pod:
    found = pod(2, {"state": {"terminated": {"exitCode": 0}}})
    found["metadata"] |= {"deletionTimestamp": ago(seconds), "finalizers": ["kopf.zalando.org/KopfFinalizerMarker"]}
    return found


def view(own: int, *states: str, writable: bool = False) -> View:
    """Return the view of a server that sees the members in `states`. Without states, it is outside the group."""
    seen = dict(enumerate(states)) or {own: "OFFLINE"}
    members = tuple(Member(f"u{n}", "", 3306, state, "", "", f"demo-{n}") for n, state in seen.items() if state)
    return View(f"u{own}", members, writable)


def explain(pods: list[Pod], *views: View, **executed: str) -> Outage:
    by_pod = {f"demo-{each.own_id[1:]}": each for each in views}
    gtids = {name: GtidSet.parse(executed.get(f"m{name[-1]}", f"{GROUP}:1-9")) for name in by_pod}
    return explain_outage(majority_topology("demo", 3, by_pod, {}), pods, gtids, NOW)


UNSCHEDULABLE = pod(2, {})
UNSCHEDULABLE["status"] = {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}
ALONE = view(0, "ONLINE", "UNREACHABLE", "UNREACHABLE")
READY = [pod(0), pod(1), pod(2)]


@pytest.mark.parametrize(
    ("third", "obstacle"),
    [
        (pod(2, exited(1)), "demo-2 cannot start: its container mysql exits with code 1 (see kubectl logs demo-2"),
        (pod(2, exited(137, reason="OOMKilled")), "is killed for lack of memory"),
        (pod(2, {"state": {"waiting": {"reason": "ImagePullBackOff"}}}), "is in the state ImagePullBackOff"),
        (UNSCHEDULABLE, "demo-2 cannot be scheduled"),
        (pod(2, Ready="False"), "demo-2 is on the node node2, which is unreachable"),
        (pod(2), "demo-2 is running but does not respond"),
        (marked_by_kubelet(pod(2, Ready="False", Gate="False")), "demo-2 is running but does not respond"),
        (pod(2, Ready="False", Gate="False"), "demo-2 is on the node node2, which is unreachable"),
        (pod(2, {}, since=600), "demo-2 has not finished starting after 10 minutes"),
        (deleted(90), "demo-2 is stuck in Terminating"),
        (None, "the pod demo-2 does not exist"),
    ],
)
def test_server_that_will_not_respond_blocks_the_reboot(third: Pod | None, obstacle: str) -> None:
    advice = explain([pod(0), pod(1), *([third] if third else [])], view(0), view(1)).advice("demo")
    assert obstacle in advice and advice.endswith(REPAIR) and "wait" not in advice


@pytest.mark.parametrize("third", [pod(2, {}), pod(2, exited(137)), pod(2, exited(2, ran=86400)), deleted(10)])
def test_advice_is_to_wait_for_a_server_that_is_restarting(third: Pod) -> None:
    assert explain([pod(0), pod(1), third], view(0), view(1)).advice("demo").startswith("wait for the operator")


def test_denied_login_is_not_taken_for_silence() -> None:
    topology = majority_topology("demo", 3, {"demo-0": view(0), "demo-1": view(1)}, {"demo-2": LoginDenied("")})
    (obstacle,) = explain_outage(topology, READY, {}, NOW).obstacles
    assert "denies the login (error 1045)" in obstacle and "datadir-demo-2" in obstacle


def test_empty_server_and_conflicting_histories_block_the_reboot() -> None:
    views = view(0), view(1), view(2)
    assert explain(READY, *views, m1=f"{GROUP}:1-7") == Outage()
    assert explain(READY, *views, m0="", m1="", m2="") == Outage(), "the cluster is being created"
    assert explain(READY, *views, m2="").obstacles == ("demo-2 is an empty server that has lost its data",)
    assert "none of demo-0, demo-1, demo-2 has all" in explain(READY, *views, m1=f"{OTHER}:1").obstacles[0]


def test_operator_restores_a_quorum_only_if_a_server_returns_and_none_is_cut_off() -> None:
    damaged = pod(2, exited(1))
    assert explain([pod(0), pod(1, {}), damaged], ALONE) == Outage()
    assert explain([pod(0), pod(1), damaged], ALONE, view(1)) == Outage()
    for pods in ([pod(0), pod(1, exited(1)), damaged], [pod(0), pod(1, {}), pod(2)], READY):
        assert explain(pods, ALONE).obstacles[0] == "the quorum is lost, with only demo-0 left in the group"


def test_separate_groups_are_an_obstacle() -> None:
    views = view(0, "ONLINE", writable=True), view(1, "", "ONLINE", writable=True), view(2)
    assert explain(READY, *views).obstacles == ("demo-0 and demo-1 are the primaries of separate groups",)


def test_outage_is_unconfirmed_if_no_ready_server_can_be_queried() -> None:
    assert "root password" in explain(READY).advice("demo")


def test_incident_report_says_why_a_member_cannot_start_without_quoting_its_log() -> None:
    log = (
        "2026-12-26T20:19:49.100000Z 1 [ERROR] [MY-010334] [Server] Failed to initialize DD Storage Engine\n"
        "2026-12-26T20:19:49.200000Z 0 [ERROR] [MY-010119] [Server] Aborting\n"
    )
    evidence = Evidence(
        *("demo", "tiphys", NOW, NOW - timedelta(hours=1)),
        servers=[pod(0), pod(1), pod(2, exited(1))],
        members={
            f"demo-{n}": MemberState(view(n), f"{GROUP}:1-9", received="", errors=(), is_full=False) for n in range(2)
        },
        logs={ContainerRun("demo-2", "", "mysql", 0): log},
    )
    advice = wording.advice(diagnose(evidence), evidence)
    assert "demo-2 cannot start: InnoDB cannot read its data files" in advice
    assert f"`tiphys submit repair-cluster -n {evidence.namespace} -p cluster=demo`" in advice
    assert "DD Storage" not in advice


def test_rebuild_of_a_dead_cluster_is_refused_with_the_obstacle() -> None:
    down = majority_topology("demo", 3, {}, {})
    facts = plan.Facts(down, "demo-2", "datadir-demo-2", "1", outage=Outage(("demo-2 cannot start",)))
    (reason,) = plan.refusals(facts, plan.ACCEPTABLE)
    assert "because demo-2 cannot start" in reason and reason.endswith(REPAIR)
