"""Clusters that an abandoned drill has locked, for tests of rollbacks and the reap step."""

from collections.abc import Iterator

import pytest

from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.runbooks.reap.step import reap
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import ApiServer

FAULT = "of-this-test"


@pytest.fixture
def kube(own_api: ApiServer) -> Iterator[Kube]:
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "root"}, "stringData": {"rootPassword": "x"}}
    with own_api.connect() as client:
        make_book(client)
        client.create("secrets", secret)
        yield client


def drilled(kube: Kube, name: str) -> None:
    """Create a cluster that is locked by a drill whose workflow no longer exists."""
    spec = {"secretName": "root", "instances": 3}
    manifest = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": name}, "spec": spec}
    kube.create("innodbclusters", manifest)
    cluster_lock.acquire(
        ClusterHandle(kube, name), cluster_lock.ClusterLock(f"drill-of-{name}", FAULT, cluster_lock.now())
    )


def noted(kube: Kube) -> list[str]:
    """Return the names of the workflows that hold a cluster lock, followed by those in the drill journal."""
    found = [cluster_lock.read(cluster) for cluster in kube.clusters()]
    return [lock.workflow for lock in found if lock] + [entry.lock.workflow for entry in journal.entries(kube)]


def run() -> int:
    return int(reap.function(namespace="tiphys").reaped)
