"""Tests of upgrade-cluster on a real group. The servers always run 9.7.4, so any other upgrade rolls back."""

from __future__ import annotations

import signal
from collections.abc import Iterator
from typing import Any

import pytest
from book_help import make_book
from mysql_group import ROOT, Server
from test_mysql_restart import Kubelet, object_of, primary
from waiting import eventually

from steps.clients.kube.client import Kube
from steps.cluster.changes import down_members, restart
from steps.cluster.changes.restart_plan import SERVER_CONTAINER
from steps.cluster.locks import cluster_lock
from steps.cluster.operator.images import STRATEGY_ANNOTATION, pause_updates, tags, template_tag, updates_paused
from steps.cluster.topology import read_topology
from steps.core.errors import Refused, StepError
from steps.runbooks.upgrade_cluster.rollback import NAME, ROLLBACK_FAILED, set_version, try_rollback
from steps.runbooks.upgrade_cluster.step import (
    CheckUpgradeOutputs,
    UpgradeClusterOutputs,
    check_upgrade,
    upgrade_cluster,
)
from steps.runs.rollback.step import drill_undo

RUN = "upgrade-1"
ROLLING = {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}

pytestmark = pytest.mark.timeout(900)


def containers(version: str) -> list[dict[str, Any]]:
    return [{"name": SERVER_CONTAINER, "image": f"registry/mysql/community-server:{version}"}]


class Platform(Kubelet):
    """A fake kubelet that also simulates an image registry and the operator.

    The operator's part is to copy `spec.version` to the pod template.

    Attributes:
        absent: Versions that have no image.
    """

    def __init__(self, kube: Kube, servers: list[Server]) -> None:
        super().__init__(kube, servers)
        self.absent = {"9.7.6"}

    def version(self) -> str:
        return template_tag(self.kube.get("statefulsets", "demo"), SERVER_CONTAINER)

    def create_pod(self, name: str) -> None:
        version = self.version()
        labels = {"mysql.oracle.com/cluster": "demo", "component": "mysqld"}
        spec = {"containers": containers(version), "nodeName": "node-1", "terminationGracePeriodSeconds": 9}
        self.kube.create("pods", object_of("Pod", name, labels=labels, spec=spec))
        if version in self.absent:
            waiting = {"name": SERVER_CONTAINER, "state": {"waiting": {"reason": "ErrImagePull", "message": "none"}}}
            status = {"phase": "Pending", "containerStatuses": [waiting]}
            self.kube.patch("pods", name, {"status": status}, subresource="status")
        else:
            self.report_running(name)

    def replace_pod(self, name: str) -> None:
        """Replace a pod. Its server leaves and rejoins the group, but the process is reused to save startup time."""
        self.query_one(self.servers[name].address, "STOP GROUP_REPLICATION")
        self.kube.delete("pods", name, grace_seconds=0)
        self.create_pod(name)
        if self.version() not in self.absent:
            self.servers[name].join()

    def run(self) -> None:
        while not self._over.wait(0.25):
            wanted = self.kube.cluster("demo")["spec"]["version"]
            if wanted != self.version():
                template = {"spec": {"containers": containers(wanted)}}
                self.kube.patch("statefulsets", "demo", {"spec": {"template": template}})
            for pod in self.kube.servers("demo"):
                if pod["metadata"].get("deletionTimestamp"):
                    self.replace_pod(str(pod["metadata"]["name"]))


@pytest.fixture
def platform(group: list[Server], kube: Kube, monkeypatch: pytest.MonkeyPatch) -> Iterator[Platform]:
    monkeypatch.setattr(restart, "UNRECOVERABLE_SECONDS", 1.0)
    simulator = Platform(kube, group)
    if kube.find("innodbclusters", "demo") is None:
        make_book(kube)
        login = {"rootUser": "root", "rootPassword": ROOT.password}
        kube.create("secrets", object_of("Secret", "demo-secret", stringData=login))
        spec = {"secretName": "demo-secret", "instances": 3, "version": "9.7.3", "router": {"instances": 0}}
        kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", spec=spec))
        labels = {"a": "b"}
        template = {"metadata": {"labels": labels}, "spec": {"containers": containers("9.7.3")}}
        servers = {"selector": {"matchLabels": labels}, "serviceName": "demo", "template": template, "replicas": 3}
        kube.create("statefulsets", object_of("StatefulSet", "demo", "apps/v1", spec=servers))
        for name in simulator.servers:
            simulator.create_pod(name)
    simulator.start()
    before = signal.getsignal(signal.SIGTERM)
    yield simulator
    signal.signal(signal.SIGTERM, before)
    eventually(lambda: read_topology(kube, "demo").is_whole, "all members to be ONLINE", interval=0.2)
    cluster_lock.release(kube, "demo", RUN)
    simulator.stop()


def upgrade(version: str, **more: Any) -> UpgradeClusterOutputs:
    given = {"backup_max_age": "0", "accept": None, "measure": False, "member_timeout_seconds": 0, **more}
    done = upgrade_cluster.function(namespace="tiphys", cluster="demo", workflow=RUN, version=version, **given)
    assert isinstance(done, UpgradeClusterOutputs)
    return done


def check(version: str, **more: Any) -> CheckUpgradeOutputs:
    given = {"backup_max_age": "0", "make_backup": False, "accept": None, "measure": False, "dry_run": False, **more}
    done = check_upgrade.function(namespace="tiphys", cluster="demo", workflow=RUN, version=version, **given)
    assert isinstance(done, CheckUpgradeOutputs)
    return done


def ensure_upgraded(platform: Platform) -> None:
    """Upgrade to 9.7.4 unless an earlier test has done so."""
    if platform.version() != "9.7.4":
        upgrade("9.7.4")


def pod_uids(platform: Platform) -> dict[str, str]:
    return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in platform.kube.servers("demo")}


def assert_settled(kube: Kube, version: str) -> None:
    """Check that all images have the given version, rolling updates are enabled again, and the lock is released."""
    assert set(tags(kube.servers("demo"), SERVER_CONTAINER).values()) == {version}
    servers = kube.get("statefulsets", "demo")
    assert servers["spec"]["updateStrategy"] == ROLLING and template_tag(servers, SERVER_CONTAINER) == version
    assert STRATEGY_ANNOTATION not in (servers["metadata"].get("annotations") or {})
    assert cluster_lock.read(kube.cluster("demo")) is None
    assert read_topology(kube, "demo").is_whole


def test_secondaries_are_upgraded_before_the_primary(platform: Platform) -> None:
    assert check("9.7.4").goes_on
    before, old = pod_uids(platform), primary(platform.kube)
    done = upgrade("9.7.4")
    order = done.upgraded.split(",")
    assert sorted(order) == sorted(before) and order[-1] == old
    assert (done.old_version, done.version) == ("9.7.3", "9.7.4")
    assert done.new_primary == primary(platform.kube) != old
    after = pod_uids(platform)
    assert all(after[name] != before[name] for name in before)
    assert_settled(platform.kube, "9.7.4")
    assert not check("9.7.4").goes_on, "nothing is left to do"
    upgrade("9.7.4")
    assert pod_uids(platform) == after, "a repeated upgrade restarts nothing"


def test_missing_image_stops_at_the_first_server_and_rolls_back(platform: Platform) -> None:
    ensure_upgraded(platform)
    before, old = pod_uids(platform), primary(platform.kube)
    with pytest.raises(StepError, match=r"mysql cannot get its image \(ErrImagePull: none\).*rolled back to 9\.7\.4"):
        upgrade("9.7.6")
    changed = {name for name, uid in pod_uids(platform).items() if uid != before[name]}
    assert len(changed) == 1 and old not in changed and primary(platform.kube) == old
    assert_settled(platform.kube, "9.7.4")


def test_server_version_that_differs_from_its_image_rolls_back(platform: Platform) -> None:
    ensure_upgraded(platform)
    before = pod_uids(platform)
    with pytest.raises(
        StepError, match=r"reports version 9\.7\.4, although its image tag is 9\.7\.5.*rolled back to 9\.7\.4"
    ):
        upgrade("9.7.5")
    assert sum(uid != before[name] for name, uid in pod_uids(platform).items()) == 1
    assert_settled(platform.kube, "9.7.4")


def test_interrupted_upgrade_is_rolled_back_by_the_exit_handler(platform: Platform) -> None:
    ensure_upgraded(platform)
    kube = platform.kube
    chosen = max(set(platform.servers) - {primary(kube)})
    before = {"version": "9.7.4", "target": "9.7.6", "back": "in place", "servers": {}}
    cluster_lock.acquire(kube, "demo", cluster_lock.ClusterLock(RUN, NAME, cluster_lock.now(), before))
    pause_updates(kube, "demo")
    set_version(kube, "demo", "9.7.6", None)
    eventually(lambda: platform.version() == "9.7.6")
    kube.evict(chosen)
    eventually(lambda: tags(kube.servers("demo"), SERVER_CONTAINER).get(chosen) == "9.7.6", interval=0.2)
    drill_undo.function(namespace="tiphys", cluster="demo", workflow=RUN, keep_ledger=True)
    assert_settled(kube, "9.7.4")


@pytest.mark.parametrize("another_was_upgraded", [False, True])
def test_rollback_does_not_wait_for_a_dead_member(
    platform: Platform, monkeypatch: pytest.MonkeyPatch, another_was_upgraded: bool
) -> None:
    ensure_upgraded(platform)
    kube = platform.kube
    upgraded, dead = sorted(set(platform.servers) - {primary(kube)})
    before = {"version": "9.7.4", "target": "9.7.5", "back": "in place", "servers": {}}
    lock = cluster_lock.ClusterLock(RUN, NAME, cluster_lock.now(), before)
    cluster_lock.acquire(kube, "demo", lock)
    pause_updates(kube, "demo")
    set_version(kube, "demo", "9.7.5", None)
    if another_was_upgraded:
        kube.patch("pods", upgraded, {"spec": {"containers": containers("9.7.5")}})
    kube.patch("pods", dead, {"status": {"podIP": None}}, subresource="status")
    with monkeypatch.context() as patch:
        patch.setattr(down_members, "STALL_SECONDS", 0.0)
        outcome = try_rollback(kube, "demo", lock)
    stored = cluster_lock.read(kube.cluster("demo"))
    paused = updates_paused(kube.get("statefulsets", "demo"))
    platform.report_running(dead)
    assert f"rebuild-member -p cluster=demo -p member={dead}" in outcome and platform.version() == "9.7.4"
    assert outcome.startswith(ROLLBACK_FAILED) == paused == another_was_upgraded
    assert stored is not None and stored.waiting_for == ([dead] if another_was_upgraded else [])
    drill_undo.function(namespace="tiphys", cluster="demo", workflow=RUN, keep_ledger=True)
    assert_settled(kube, "9.7.4")


@pytest.mark.parametrize(
    ("version", "more", "message"),
    [
        ("9.6.0", {}, "is a downgrade"),
        ("9.7.3", {}, "downgrade: 9.7.3 is older than 9.7.4"),
        ("10.0.0", {}, "series: 10.0.0 is in a different series"),
        ("9.7.5", {"backup_max_age": "24h"}, "no bucket is configured"),
        ("9.7.5", {"measure": True}, "no Router is ready"),
    ],
)
def test_unsafe_upgrade_is_refused_before_any_change(
    platform: Platform, version: str, more: dict[str, Any], message: str
) -> None:
    ensure_upgraded(platform)
    before = platform.kube.cluster("demo")["spec"], pod_uids(platform)
    errors = []
    for step, extra in ((check, {}), (upgrade, {}), (check, {"dry_run": True})):
        with pytest.raises(Refused, match=f"nothing was changed.*{message}") as refused:
            step(version, **more, **extra)
        errors.append(refused.value)
    assert str(errors[0]) == str(errors[2]) and message in " ".join(errors[2].outputs.summary.split())
    assert (platform.kube.cluster("demo")["spec"], pod_uids(platform)) == before


def test_operator_version_comes_from_the_deployment_before_the_annotation(platform: Platform) -> None:
    ensure_upgraded(platform)
    kube = platform.kube
    kube.create("namespaces", object_of("Namespace", "operators-place"))
    operators = kube.within("operators-place")
    kube.annotate("innodbclusters", "demo", {"mysql.oracle.com/mysql-operator-version": "9.1.0-2.2.2"})
    try:
        with pytest.raises(Refused, match=r"operator: the operator version is 9\.1\.0-2\.2\.2.*accept=operator"):
            check("9.7.5")
        assert check("9.7.5", accept="operator").goes_on
        image = "registry/mysql/community-operator:9.7.5-2.2.9"
        template = {
            "metadata": {"labels": {"a": "b"}},
            "spec": {"containers": [{"name": "mysql-operator", "image": image}]},
        }
        spec = {"selector": {"matchLabels": {"a": "b"}}, "template": template}
        operators.create("deployments", object_of("Deployment", "mysql-operator", "apps/v1", spec=spec))
        assert check("9.7.5").goes_on
    finally:
        kube.annotate("innodbclusters", "demo", {"mysql.oracle.com/mysql-operator-version": None})
        kube.delete("namespaces", "operators-place")


def test_upgrade_is_refused_if_another_workflow_holds_the_lock(platform: Platform) -> None:
    cluster_lock.acquire(platform.kube, "demo", cluster_lock.ClusterLock("another", "crash", cluster_lock.now()))
    try:
        with pytest.raises(Refused, match="locked by workflow 'another'"):
            upgrade("9.7.5")
    finally:
        cluster_lock.release(platform.kube, "demo", "another")
