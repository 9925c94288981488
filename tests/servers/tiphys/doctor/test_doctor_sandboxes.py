"""Tests that `tiphys doctor` finds the pods whose certificates steps cannot read."""

import socket
from contextlib import contextmanager

import pytest

from steps.clients.mysql.connection import ROUTER_RW_PORT
from steps.core.threads import start_daemon
from tests.help.local.apiserver import object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.tls import fail_forwards
from tests.help.tiphys.local_install import kube as kube  # Imported as a pytest fixture.
from tests.help.tiphys.local_install import settings as settings  # Imported as a pytest fixture.
from tiphys.doctor import check_sandboxes

pytestmark = pytest.mark.variation
ADDRESS = f"{own_subnet(86)}.31"


@contextmanager
def cluster_with_pod(kube, component, runtime_class, is_self_signed):
    spec = {"secretName": "shop-root", "instances": 1, "tlsUseSelfSigned": is_self_signed}
    kube.create("innodbclusters", object_of("InnoDBCluster", "shop", "mysql.oracle.com/v2", spec=spec))
    labels = {"mysql.oracle.com/cluster": "shop", "component": component}
    spec = {"containers": [{"name": "main", "image": "localhost/host:1"}], "nodeName": "node-0"}
    kube.create("pods", object_of("Pod", "shop-0", labels=labels, spec={**spec, "runtimeClassName": runtime_class}))
    status = {"phase": "Running", "podIP": ADDRESS, "conditions": [{"type": "Ready", "status": "True"}]}
    kube.patch("pods", "shop-0", {"status": status}, subresource="status")
    try:
        yield
    finally:
        kube.delete("pods", "shop-0", grace_seconds=0)
        kube.delete("innodbclusters", "shop")


@pytest.mark.parametrize(
    ("component", "runtime_class", "is_self_signed", "levels"),
    [
        ("mysqld", "gvisor", True, ["error"]),
        ("mysqld", "gvisor", False, []),
        ("mysqld", None, True, []),
        ("mysqlrouter", "kata", False, ["error"]),
    ],
)
def test_sandbox_is_reported_if_steps_need_a_port_forward(kube, component, runtime_class, is_self_signed, levels):
    with cluster_with_pod(kube, component, runtime_class, is_self_signed):
        findings = list(check_sandboxes.check(kube))
    assert [each.level for each in findings] == levels
    assert all(f"runtime class {runtime_class}" in each.text for each in findings)


def test_runtime_class_that_forwards_ports_is_accepted(kube):
    def greet():
        with listener.accept()[0] as client:
            client.sendall(b"greeting")
            client.recv(1)

    with (
        socket.create_server((ADDRESS, ROUTER_RW_PORT)) as listener,
        cluster_with_pod(kube, "mysqlrouter", "crun", True),
    ):
        greeting = start_daemon(greet)
        assert list(check_sandboxes.check(kube)) == []
        greeting.exception(30)


def test_forbidden_port_forward_is_not_blamed_on_the_sandbox(kube, monkeypatch):
    fail_forwards(monkeypatch, 403)
    with cluster_with_pod(kube, "mysqlrouter", "kata", True):
        assert [each.level for each in check_sandboxes.check(kube)] == ["warning"]
