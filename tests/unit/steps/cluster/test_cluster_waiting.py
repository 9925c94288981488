"""Tests of log messages and errors while waiting for a cluster."""

import itertools
import json
import math
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import CONFIGURED_CONDITION
from steps.cluster.model.resource import Cluster
from steps.cluster.state import waiting
from steps.cluster.state.operator.pending_work import PendingWork
from steps.cluster.state.topology import Member, View, majority_topology
from steps.cluster.state.waiting import ClusterSnapshot, wait_until
from steps.core import polling
from steps.core.errors import TimedOut

WAITS = {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 40s"}}


def test_crash_looping_server_is_logged_once_and_named_in_the_error(capsys: pytest.CaptureFixture[str]) -> None:
    looks = 0

    def servers(cluster: str) -> list[dict[str, Any]]:
        nonlocal looks
        looks += 1
        last = {"terminated": {"exitCode": 1}}
        mysql = {"name": "mysql", "restartCount": looks, "state": WAITS, "lastState": last}
        return [{"metadata": {"name": "demo-0"}, "status": {"phase": "Running", "containerStatuses": [mysql]}}]

    found = {"spec": {"instances": 1}}
    found = Cluster(found)
    kube = cast(Kube, SimpleNamespace(cluster=lambda name: found, servers=servers, routers=lambda name: list[Any]()))
    root = Credentials("root", "x")
    wait_until(
        ClusterHandle(kube, "demo", root),
        lambda snapshot: "" if looks > 3 else f"{looks}",
        what="up",
        deadline=math.inf,
        interval=0,
    )
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    reason = (
        "container mysql is waiting: CrashLoopBackOff back-off 40s; restarts: {}, last exit code 1; "
        "see kubectl logs demo-0 -c"
    )
    (logged,) = (item for item in lines if item["event"] == "pod-stuck")
    assert logged["pod"] == "demo-0" and logged["why"] == f"{reason.format(1)} mysql --previous"
    assert [item["missing"] for item in lines if item["event"] == "condition-unmet"] == ["1", "2", "3"]
    with pytest.raises(TimedOut, match=f"^Timed out after \\d+ s: pod demo-0 {reason.format(5)} mysql --previous"):
        wait_until(ClusterHandle(kube, "demo", root), lambda snapshot: "all", what="up", deadline=0, interval=0)


def group(primary: str, *, role: str = "PRIMARY", silent: str = "") -> ClusterSnapshot:
    """Return a group of three in which the first member has the state `primary`."""
    members = tuple(
        Member(f"u{n}", f"demo-{n}", 3306, *(("ONLINE", "SECONDARY") if n else (primary, role)), "9.7.4", f"demo-{n}")
        for n in range(3)
    )
    views = {f"demo-{n}": View(f"u{n}", members) for n in range(3) if f"demo-{n}" != silent}
    topology = majority_topology("demo", 3, views, {silent: "connection refused"} if silent else {})
    return ClusterSnapshot(Cluster({"metadata": {"name": "demo"}}), [], [], topology)


def test_settled_read_waits_for_the_new_primary(monkeypatch, capsys, fast_clock) -> None:
    crashed = [group("ONLINE", silent="demo-0"), group("UNREACHABLE", silent="demo-0")]
    snapshots = iter([*crashed, group("ONLINE"), group("UNREACHABLE")])
    monkeypatch.setattr(waiting, "read_cluster", lambda *_: next(snapshots))
    found = waiting.read_settled_cluster(ClusterHandle(cast(Kube, None), "demo", Credentials("root", "x")))
    assert found.topology.primary is not None and not found.topology.unreachable
    logged = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    assert [(item["event"], "failover" in item["goal"]) for item in logged] == [("condition-unmet", True)] * 2


@pytest.mark.parametrize(
    "snapshot",
    [
        ClusterSnapshot(Cluster({}), [], [], majority_topology("demo", 3, {}, {"demo-0": "refused"})),
        group("ONLINE", role="SECONDARY"),
    ],
    ids=["no quorum", "no primary after all"],
)
def test_wait_for_a_primary_is_limited_to_the_failover_time(monkeypatch, snapshot, fast_clock) -> None:
    monkeypatch.setattr(waiting, "read_cluster", lambda *_: snapshot)
    found = waiting.read_settled_cluster(ClusterHandle(cast(Kube, None), "demo", Credentials("root", "x")))
    assert found.topology.primary is None
    assert fast_clock.skipped <= waiting.FAILOVER_SECONDS + 1


@pytest.mark.parametrize("is_new", [True, False])
def test_unregistered_primary_is_awaited_only_in_a_new_cluster(monkeypatch, is_new, fast_clock) -> None:
    registered = group("ONLINE")
    snapshots = iter([replace(registered, pending=PendingWork(("demo-0",), primary_unregistered=True)), registered])
    monkeypatch.setattr(waiting, "read_cluster", lambda *_: next(snapshots))
    monkeypatch.setattr(waiting, "cluster_set_of", lambda *_: None)
    found = waiting.read_settled_cluster(
        ClusterHandle(cast(Kube, None), "demo", Credentials("root", "x")), is_new=is_new
    )
    assert found.pending.primary_unregistered != is_new


def test_crash_loop_ends_the_wait_only_for_a_new_cluster(fast_clock) -> None:
    mysql = {"name": "mysql", "restartCount": 3, "state": WAITS, "lastState": {"terminated": {"exitCode": 1}}}
    pods = [{"metadata": {"name": "demo-0"}, "status": {"phase": "Running", "containerStatuses": [mysql]}}]
    found = Cluster({"spec": {"instances": 1}, "status": {"cluster": {"status": "PENDING"}}})
    kube = cast(Kube, SimpleNamespace(cluster=lambda _: found, servers=lambda _: pods, routers=lambda _: []))
    root = Credentials("root", "x")
    with pytest.raises(TimedOut, match="demo cannot start: pod demo-0 is in a crash loop"):
        wait_until(ClusterHandle(kube, "demo", root), lambda snapshot: "all", what="up", deadline=0)
    found["status"]["createTime"] = "2026-01-01T00:00:00Z"
    with pytest.raises(TimedOut, match="Timed out after"):
        wait_until(ClusterHandle(kube, "demo", root), lambda snapshot: "all", what="up", deadline=0)
    pods.clear()
    with pytest.raises(TimedOut, match=r"^Timed out after \d+ s: no pod exists\. Goal: up\."):
        wait_until(ClusterHandle(kube, "demo", root), lambda snapshot: "no pod exists", what="up", deadline=0)


DENIED = "mysqlsh.DBError: MySQL Error (1045): Access denied for user 'root'@'10.0.0.7' (using password: YES)"
READ_ONLY = "mysqlsh.DBError: MySQL Error (1290): The MySQL server is running with the --super-read-only option"


def wait_beside_sidecar(log, state=WAITS, joining=("demo-1",)):
    """Wait for two minutes beside a sidecar that has failed three times, and return the error."""
    sidecar = {"name": "sidecar", "restartCount": 3, "state": state, "lastState": {"terminated": {"exitCode": 1}}}
    pods = [{"metadata": {"name": "demo-1"}, "status": {"phase": "Running", "containerStatuses": [sidecar]}}]
    found = Cluster({"spec": {"instances": 2}, "status": {"createTime": "2026-01-01T00:00:00Z"}})
    kube = SimpleNamespace(namespace="here", cluster=lambda _: found, servers=lambda _: pods, routers=lambda _: [])
    kube.log = lambda *_, **__: log()
    cluster = ClusterHandle(cast(Kube, kube), "demo", Credentials("root", "x"))
    with pytest.raises(TimedOut) as caught:
        wait_until(cluster, lambda _: "all", what="up", deadline=polling.now() + 120, joining=joining)
    return str(caught.value)


def test_failing_sidecar_of_a_joining_server_ends_the_wait_with_its_cause(fast_clock):
    message = wait_beside_sidecar(lambda: DENIED)
    assert "demo cannot start: the sidecar of demo-1 keeps exiting with MySQL error 1045, because" in message
    assert "10.0.0.7" not in message, "the log must not be quoted"
    assert wait_beside_sidecar(lambda: DENIED, joining=()).startswith("Timed out")
    assert wait_beside_sidecar(lambda: DENIED, state={"running": {}}).startswith("Timed out")


def test_sidecar_on_an_old_volume_does_not_end_the_wait_when_it_starts_again(fast_clock):
    """Kubernetes returns the log of the new run while the pod's status still shows the last one."""
    logs = itertools.cycle([READ_ONLY, READ_ONLY, "Bootstrapping"])
    assert wait_beside_sidecar(lambda: next(logs)).startswith("Timed out")


def test_finished_setup_moves_the_deadline_once(fast_clock):
    started = polling.now()

    def servers(_):
        configured = {"type": CONFIGURED_CONDITION, "status": str(polling.now() - started >= 500)}
        return [{"metadata": {"name": "demo-0"}, "status": {"conditions": [configured]}}]

    found = Cluster({"spec": {"instances": 1}})
    kube = cast(Kube, SimpleNamespace(cluster=lambda _: found, servers=servers, routers=lambda _: []))
    cluster = ClusterHandle(kube, "demo", Credentials("root", "x"))
    with pytest.raises(TimedOut, match=r"Timed out after 1(09|10)\d s"):
        wait_until(cluster, lambda _: "all", what="up", deadline=started + 600, joining=["demo-0"], stall_seconds=600)
