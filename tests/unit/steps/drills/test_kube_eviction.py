"""Tests of drain planning: which pods are evicted, in which order, and with which timeout."""

from dataclasses import replace
from typing import Any

import pytest

from steps.clients.kube.errors import NotFound
from steps.drills.faults.drain.eviction import (
    MARGIN_SECONDS,
    Action,
    Decision,
    Policy,
    decide,
    drain,
    drain_timeout,
)

POLICY = Policy("drill-1", "tiphys", "demo")
OWNED: dict[str, Any] = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u", "controller": True}


def new_pod(name: str = "p", **changes: Any) -> dict[str, Any]:
    """Return a pod object. By default it has a controller."""
    meta: dict[str, Any] = {"name": name, "namespace": "tiphys", "uid": f"uid-{name}", "ownerReferences": [OWNED]}
    for key in ("namespace", "labels", "annotations", "ownerReferences", "deletionTimestamp"):
        if key in changes:
            meta[key] = changes.pop(key)
    phase = changes.pop("phase", "Running")
    return {"metadata": meta, "spec": {"containers": [], **changes}, "status": {"phase": phase}}


SCRATCH: dict[str, Any] = {"volumes": [{"name": "tmp", "emptyDir": {}}, {"name": "data", "persistentVolumeClaim": {}}]}
ARGO: dict[str, Any] = {"volumes": [{"name": name, "emptyDir": {}} for name in ("var-run-argo", "tmp-dir-argo")]}
OURS: dict[str, Any] = {"volumes": [{"name": "tiphys-scratch", "emptyDir": {}}]}
OPERATOR: dict[str, Any] = {"volumes": [{"name": name, "emptyDir": {}} for name in ("mysqlsh-home", "tmpdir")]}
BUS: dict[str, Any] = {"volumes": [{"name": name, "emptyDir": {}} for name in ("pid", "js-data")]}
DAEMON: Any = [{**OWNED, "kind": "DaemonSet", "name": "logs"}]
MEMBER: dict[str, Any] = {"labels": {"mysql.oracle.com/cluster": "demo"}}


@pytest.mark.parametrize(
    ("item", "action", "reason"),
    [
        (new_pod(), Action.EVICT, ""),
        (new_pod(annotations={"kubernetes.io/config.mirror": "x"}, ownerReferences=[]), Action.SKIP, "mirror"),
        (new_pod(ownerReferences=DAEMON), Action.SKIP, "DaemonSet logs"),
        (new_pod(ownerReferences=DAEMON, **SCRATCH), Action.SKIP, "DaemonSet logs"),
        (new_pod(ownerReferences=[], phase="Succeeded"), Action.SKIP, "finished"),
        (new_pod(labels={"workflows.argoproj.io/workflow": "drill-1"}), Action.SKIP, "step of this drill"),
        (new_pod(labels={"workflows.argoproj.io/workflow": "drill-2"}), Action.EVICT, ""),
        (new_pod(**ARGO, labels={"workflows.argoproj.io/workflow": "game-day-1"}), Action.EVICT, ""),
        (new_pod(**SCRATCH, labels={"workflows.argoproj.io/workflow": "build"}), Action.REFUSE, "emptyDir tmp"),
        (new_pod(**ARGO), Action.REFUSE, "emptyDir var-run-argo"),
        (new_pod(**OURS, labels={"workflows.argoproj.io/workflow": "game-day-1"}), Action.EVICT, ""),
        (new_pod(**SCRATCH, labels={"sensor-name": "runbooks"}), Action.EVICT, ""),
        (new_pod(**SCRATCH, labels={"eventsource-name": "runbooks"}), Action.EVICT, ""),
        (new_pod(**BUS, labels={"eventbus-name": "default"}), Action.REFUSE, "emptyDir js-data;"),
        (new_pod(**OPERATOR, containers=[{"name": "mysql-operator"}], labels={"name": "renamed"}), Action.EVICT, ""),
        (new_pod(**SCRATCH, labels={"app": "argo-server"}, namespace="argo"), Action.EVICT, ""),
        (new_pod(**OPERATOR, labels={"name": "somebody"}), Action.REFUSE, "emptyDir mysqlsh-home, tmpdir"),
        (new_pod(**SCRATCH, containers=[{"name": "mysql-operator"}]), Action.REFUSE, "emptyDir tmp"),
        (new_pod(ownerReferences=[]), Action.REFUSE, "force=true"),
        (new_pod(ownerReferences=[{**OWNED, "controller": False}]), Action.REFUSE, "no controller"),
        (new_pod(**SCRATCH), Action.REFUSE, "emptyDir tmp"),
        (new_pod(**SCRATCH, ownerReferences=[], deletionTimestamp="2026-12-31T00:00:00Z"), Action.EVICT, ""),
        (new_pod(**SCRATCH, **MEMBER), Action.EVICT, ""),
        (new_pod(**SCRATCH, **MEMBER, namespace="other"), Action.REFUSE, "emptyDir tmp"),
    ],
)
def test_each_pod_is_evicted_skipped_or_refused_by_its_rule(item: dict[str, Any], action: Action, reason: str) -> None:
    (decision,) = decide([item], POLICY)
    assert decision.action is action and reason in decision.why, decision


def test_permissive_policy_still_skips_daemonset_pods() -> None:
    free = Policy("drill-1", "tiphys", "demo", empty_dir=True, unmanaged=True)
    found = decide([new_pod("a", ownerReferences=[], **SCRATCH), new_pod("b", ownerReferences=DAEMON, **SCRATCH)], free)
    assert [item.action for item in found] == [Action.EVICT, Action.SKIP]
    assert "loses the data in its emptyDir tmp" in found[0].why


def test_timeout_follows_the_longest_grace_period_of_evicted_pods() -> None:
    pods = [
        new_pod("a", terminationGracePeriodSeconds=120),
        new_pod("b", terminationGracePeriodSeconds=900, ownerReferences=DAEMON),
        new_pod("c"),
        new_pod("d", terminationGracePeriodSeconds=0),
    ]
    assert drain_timeout(decide(pods, POLICY)) == 240 + MARGIN_SECONDS
    assert [item.seconds for item in decide(pods, POLICY)] == [120, 900, 30, 0]


def test_only_innodbcluster_servers_are_assigned_to_a_cluster() -> None:
    """The label `component=mysqld` alone does not identify an InnoDBCluster's pod, because other software uses it."""
    name = {"mysql.oracle.com/cluster": "demo"}
    pods = [
        new_pod("a", labels={"component": "mysqld"}),
        new_pod("b", labels=name),
        new_pod("c", labels={"component": "mysqld"} | name),
    ]
    assert [item.cluster for item in decide(pods, POLICY)] == ["", "", "tiphys/demo"]


def test_timeout_includes_a_rejoin_for_a_second_server_of_a_cluster() -> None:
    server = Decision("shop", "copy-1", "1", Action.EVICT, seconds=120, cluster="shop/copy")
    others = [
        replace(server, uid="2"),
        replace(server, uid="3", cluster="shop/demo"),
        replace(server, uid="4", cluster=""),
    ]
    alone, together = [server, *others[1:]], [server, *others]
    assert drain_timeout(alone) == 240 + MARGIN_SECONDS
    assert drain_timeout(together) == 240 + MARGIN_SECONDS + 120 + 381


def test_pods_with_the_longest_grace_period_are_evicted_first() -> None:
    pods = [new_pod(name, terminationGracePeriodSeconds=grace) for name, grace in (("a", 5), ("b", 300), ("c", 30))]

    class EmptyCluster:
        def within(self, namespace: str) -> EmptyCluster:
            return self

        def evict(self, pod: str, *, uid: str) -> None:
            raise NotFound("gone")

        def everywhere(self, *_: object) -> list[dict[str, Any]]:
            return []

    evictions = drain(EmptyCluster(), "node", decide(pods, POLICY), 5.0)  # type: ignore[arg-type]
    assert [eviction.pod for eviction in evictions] == ["b", "c", "a"]
