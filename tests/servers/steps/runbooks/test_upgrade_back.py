"""Tests of upgrade rollback against a real API server: which runs it undoes, and which pods it deletes."""

from dataclasses import replace
from typing import Any

import pytest

from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import pause_updates, resume_updates, updates_paused
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import Member, Topology
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.errors import StepError, VerdictAborted
from steps.runbooks.set_config import restart
from steps.runbooks.set_config.restart import replace_crashing
from steps.runbooks.upgrade_cluster import rollback
from steps.runbooks.upgrade_cluster import step as upgrade_cluster
from steps.runbooks.upgrade_cluster.roll import RollingUpgrade
from tests.help.runbooks.reap import drilled, noted, run
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.

BEFORE = {"version": "9.7.3", "target": "9.7.4", "back": "in place", "servers": {}}


def upgrade_lock(workflow: str) -> cluster_lock.ClusterLock:
    return cluster_lock.ClusterLock(workflow, rollback.NAME, cluster_lock.now(), BEFORE)


def cluster(kube: Kube, name: str, version: str) -> None:
    spec = {"secretName": "root", "instances": 3, "version": version}
    manifest = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": name}, "spec": spec}
    kube.create("innodbclusters", manifest)


def test_journal_entry_without_a_lock_rolls_nothing_back(kube: Kube) -> None:
    cluster(kube, "a", "9.7.4")  # Version 9.7.4 was set by a later upgrade, not by the run that was killed.
    journal.add(ClusterHandle(kube, "a"), upgrade_lock("killed-early"))
    assert run() == 1 and noted(kube) == []
    assert kube.cluster("a")["spec"]["version"] == "9.7.4"


def test_reap_undoes_drills_before_slow_upgrade_rollbacks(kube: Kube, monkeypatch: Any) -> None:
    cluster(kube, "a", "9.7.4")
    cluster_lock.acquire(ClusterHandle(kube, "a"), upgrade_lock("terminated"))
    drilled(kube, "b")
    left: list[list[str]] = []

    def roll_back(*given: Any) -> list[str]:
        left.append(noted(kube))
        return []

    monkeypatch.setattr(rollback, "roll_back", roll_back)
    assert run() == 2 and noted(kube) == []
    assert left == [["terminated", "terminated"]], "the drill on b was undone first"


@pytest.mark.parametrize("key", ["failure", "failed"], ids=["current", "0.3.0"])
def test_run_interrupted_during_rollback_continues_the_rollback(kube: Kube, monkeypatch: Any, key: str) -> None:
    cluster(kube, "a", "9.7.4")
    own = upgrade_lock("upgrade-1")
    cluster_lock.acquire(ClusterHandle(kube, "a"), replace(own, previous_state={**BEFORE, key: "a-2 did not rejoin."}))
    monkeypatch.setattr(upgrade_cluster, "try_rollback", lambda *given: "It was rolled back to 9.7.3.")
    monkeypatch.setattr(RollingUpgrade, "apply", lambda roll: None)
    given = {"backup_max_age": "0", "accept": None, "measure": False, "member_timeout_seconds": 0}
    with pytest.raises(StepError, match=r"a-2 did not rejoin\. It was rolled back to 9\.7\.3\."):
        upgrade_cluster.upgrade_cluster.call(
            namespace="tiphys", cluster="a", workflow="upgrade-1", version="9.7.4", **given
        )
    assert noted(kube) == []


def test_updates_are_paused_again_after_the_strategy_was_reset(kube: Kube) -> None:
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "mysql", "image": "x:1"}]}}
    spec = {"selector": {"matchLabels": {"a": "b"}}, "serviceName": "a", "template": template}
    kube.create(
        "statefulsets", {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "a"}, "spec": spec}
    )
    pause_updates(kube, "a")
    kube.patch("statefulsets", "a", {"spec": {"updateStrategy": {"type": "RollingUpdate"}}})
    pause_updates(kube, "a")
    assert updates_paused(kube.get("statefulsets", "a"))
    resume_updates(kube, "a")
    assert kube.get("statefulsets", "a")["spec"]["updateStrategy"]["type"] == "RollingUpdate"


def pod(kube: Kube, name: str, version: str, *, ready: bool) -> dict[str, Any]:
    spec = {"containers": [{"name": "mysql", "image": f"registry/mysql/community-server:{version}"}]}
    labels = {"mysql.oracle.com/cluster": "a", "component": "mysqld"}
    manifest = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec}
    kube.create("pods", manifest)
    status = {"conditions": [{"type": "Ready", "status": "True" if ready else "False"}]}
    return kube.patch("pods", name, {"status": status}, subresource="status")


def snapshot(pods: list[dict[str, Any]], online: list[str]) -> ClusterSnapshot:
    members = tuple(Member(item, item, 3306, "ONLINE", "SECONDARY", "9.7.4", item) for item in online)
    return ClusterSnapshot(Cluster({}), pods, [], Topology("a", 3, members))


def test_unready_pod_of_an_online_member_is_not_deleted_with_a_failed_one(kube: Kube) -> None:
    pods = [pod(kube, "a-0", "9.7.3", ready=True), *(pod(kube, f"a-{n}", "9.7.4", ready=False) for n in (1, 2))]
    done = rollback._delete_broken(kube, snapshot(pods, ["a-0", "a-1"]), "9.7.3")
    assert done == ["deleted pod a-2, which did not start"], "deleting a-1 too would leave a-0 without quorum"
    done = rollback._delete_broken(kube, snapshot(pods[:2], ["a-0", "a-1", "a-2"]), "9.7.3")
    assert done == ["deleted pod a-1, which did not start"]


@pytest.mark.parametrize("field, container", [("containerStatuses", "mysql"), ("initContainerStatuses", "initmysql")])
def test_server_that_has_crashed_once_keeps_its_pod_while_the_group_needs_it(kube, field, container):
    recovered = pod(kube, "a-1", "9.7.4", ready=False)
    crash = {"name": container, "restartCount": 1, "lastState": {"terminated": {"exitCode": 1}}}
    recovered["status"][field] = [crash]
    assert not replace_crashing(kube, snapshot([recovered], ["a-0", "a-1"]), {}, set())
    assert replace_crashing(kube, snapshot([recovered], ["a-0", "a-2"]), {}, set()) == "a-1"


def test_resumed_change_stops_although_the_rollback_has_healed_the_group(kube, monkeypatch):
    members = ["a-0", "a-1", "a-2"]
    healed = snapshot([pod(kube, name, "9.7.4", ready=True) for name in members], members)
    monkeypatch.setattr(restart, "wait_until", lambda _cluster, unmet, **_: unmet(healed))
    with pytest.raises(VerdictAborted):
        restart.bring_back(ClusterHandle(kube, "a", None), {}, 60, lambda: "SIGTERM")


def test_member_whose_pod_is_stopping_does_not_count_as_a_vote(kube):
    pods = [pod(kube, "a-0", "9.7.3", ready=True), pod(kube, "a-1", "9.7.4", ready=False)]
    pods[0]["metadata"]["deletionTimestamp"] = "2030-01-01T00:00:00Z"
    assert not rollback._delete_broken(kube, snapshot(pods, ["a-0", "a-1", "a-2"]), "9.7.3")
