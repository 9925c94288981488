"""Runs upgrade-cluster on a real group, with a simulated image registry and operator."""

import signal
from collections.abc import Iterator
from typing import Any

import pytest

from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import STRATEGY_ANNOTATION, tags, template_tag
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.operations.restarts import restart
from steps.cluster.state.topology import read_topology
from steps.runbooks.upgrade_cluster.step import UpgradeClusterOutputs, upgrade_cluster
from tests.help.cluster.group_kubelet import Kubelet
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import Server
from tests.help.mysql.releases import AFTER_NEXT, PREVIOUS
from tests.help.waiting import eventually

RUN = "upgrade-1"
ROLLING = {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}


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
        self.absent = {AFTER_NEXT}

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
        labels = {"a": "b"}
        template = {"metadata": {"labels": labels}, "spec": {"containers": containers(PREVIOUS)}}
        servers = {"selector": {"matchLabels": labels}, "serviceName": "demo", "template": template, "replicas": 3}
        kube.create("statefulsets", object_of("StatefulSet", "demo", "apps/v1", spec=servers))
        simulator.create_cluster(version=PREVIOUS)
    simulator.start()
    before = signal.getsignal(signal.SIGTERM)
    yield simulator
    signal.signal(signal.SIGTERM, before)
    eventually(lambda: read_topology(ClusterHandle(kube, "demo")).is_whole, "all members to be ONLINE", interval=0.2)
    cluster_lock.release(ClusterHandle(kube, "demo"), RUN)
    simulator.stop()


def upgrade(version: str, **more: Any) -> UpgradeClusterOutputs:
    given = {"backup_max_age": "0", "accept": None, "measure": False, "member_timeout_seconds": 0, **more}
    done = upgrade_cluster.call(namespace="tiphys", cluster="demo", workflow=RUN, version=version, **given)
    assert isinstance(done, UpgradeClusterOutputs)
    return done


def pod_uids(platform: Platform) -> dict[str, str]:
    return {pod["metadata"]["name"]: pod["metadata"]["uid"] for pod in platform.kube.servers("demo")}


def assert_settled(kube: Kube, version: str) -> None:
    """Check that all images have the given version, rolling updates are enabled again, and the lock is released."""
    assert set(tags(kube.servers("demo"), SERVER_CONTAINER).values()) == {version}
    servers = kube.get("statefulsets", "demo")
    assert servers["spec"]["updateStrategy"] == ROLLING and template_tag(servers, SERVER_CONTAINER) == version
    assert STRATEGY_ANNOTATION not in (servers["metadata"].get("annotations") or {})
    assert cluster_lock.read(kube.cluster("demo")) is None
    assert read_topology(ClusterHandle(kube, "demo")).is_whole
