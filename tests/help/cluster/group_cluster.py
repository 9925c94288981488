"""The Kubernetes objects and the Router that make the shared group of three servers a cluster."""

import signal
from collections.abc import Iterator
from typing import Any

import pytest

from steps.clients.mysql.connection import close, query
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import ApiServer, object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, THREE, Server
from tests.help.mysql.router import router

NET = own_subnet(86)
ROUTER = f"{NET}.20"
READY = [{"type": kind, "status": "True"} for kind in ("PodScheduled", "Ready")]


def make_pod(kube: Kube, name: str, address: str, component: str, container: str, node: str) -> None:
    labels = {"mysql.oracle.com/cluster": "demo", "component": component}
    spec = {"containers": [{"name": container, "image": "localhost/host:1"}], "nodeName": node}
    kube.create("pods", object_of("Pod", name, labels=labels, spec=spec))
    status = {"phase": "Running", "podIP": address, "conditions": READY}
    kube.patch("pods", name, {"status": status}, subresource="status")


def make_cluster(kube: Kube) -> None:
    make_book(kube)
    login = {"rootUser": "root", "rootPassword": ROOT.password}
    kube.create("secrets", object_of("Secret", "demo-secret", stringData=login))
    spec = {"secretName": "demo-secret", "instances": 3, "router": {"instances": 1}}
    kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", spec=spec))
    ports = [{"name": "rw", "port": 6446}]
    selector = {CLUSTER_LABEL: "demo", "component": "mysqlrouter"}
    kube.create(
        "services", object_of("Service", "demo", spec={"clusterIP": ROUTER, "ports": ports, "selector": selector})
    )
    for number, address in enumerate(THREE):
        kube.create("nodes", object_of("Node", f"node-{number}"))
        kube.patch("nodes", f"node-{number}", {"status": {"conditions": READY[1:]}}, subresource="status")
        make_pod(kube, f"demo-{number}", address, "mysqld", "mysql", f"node-{number}")
    make_pod(kube, "demo-router-a", ROUTER, "mysqlrouter", "router", "node-0")
    # Add a read replica that is not Ready. It must be ignored, because it is not a group member.
    labels = {CLUSTER_LABEL: "demo", "component": "mysqld", "mysql.oracle.com/instance-type": "read-replica"}
    replica = {"containers": [{"name": "mysql", "image": "localhost/host:1"}]}
    kube.create("pods", object_of("Pod", "demo-reports-0", labels=labels, spec=replica))


@pytest.fixture(scope="module")
def place(group: list[Server], api: ApiServer) -> Iterator[Kube]:
    """A client of an API server that has the group's cluster objects. A Router runs in front of the group."""
    with router(ROUTER, THREE), api.connect() as client:
        make_cluster(client)
        yield client


@pytest.fixture
def kube(place: Kube) -> Iterator[Kube]:
    """The Kubernetes client from the `place` fixture.

    The steps replace the SIGTERM handler, so the original handler is restored after the test.
    """
    before = signal.getsignal(signal.SIGTERM)
    yield place
    signal.signal(signal.SIGTERM, before)


@pytest.fixture
def servers(group: list[Server]) -> list[Server]:
    return group


def run(server: Server, sql: str) -> list[tuple[Any, ...]]:
    connection = server.connect()
    try:
        return query(connection, sql)
    finally:
        close(connection)
