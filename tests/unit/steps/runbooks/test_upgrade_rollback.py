"""Tests of the version to which an upgrade rolls back, and of the rollback's error messages."""

from types import SimpleNamespace

import pytest

from steps.clients.mysql.version import Version
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.version_path import Back
from steps.core.errors import TimedOut
from steps.runbooks.upgrade_cluster.preflight import _previous_version
from steps.runbooks.upgrade_cluster.rollback import RollbackNotPossible, _require_rollback_possible, wait_for_operator


def pod(name, version, container="mysql"):
    status = {"containerStatuses": [{"name": container, "state": {"running": {}}}]}
    spec = {"containers": [{"name": container, "image": f"mysql:{version}"}]}
    return {"metadata": {"name": name}, "spec": spec, "status": status}


def servers(*versions):
    return [pod(f"db-{number}", version) for number, version in enumerate(versions)]


def kube_with(server_version, router_version):
    objects = {
        ("statefulsets", "db"): {"spec": {"template": pod("", server_version)}},
        ("deployments", "db-router"): {"spec": {"template": pod("", router_version, "router")}},
    }
    return SimpleNamespace(namespace="shop", get=lambda *key: objects[key], find=lambda *key: objects.get(key))


@pytest.mark.parametrize(
    ("others", "expected"), [(("8.4.10", "8.4.9"), "8.4.9"), (("1-custom", "8.4.9"), "8.4.9"), (("lts",), "lts")]
)
def test_resumed_upgrade_rolls_back_to_the_lowest_version(others, expected):
    cluster = Cluster({"metadata": {"name": "db"}, "spec": {"version": "8.4.11"}})
    snapshot = SimpleNamespace(cluster=cluster, servers=servers("8.4.11", *others))
    assert _previous_version(kube_with("8.4.11", "8.4.11"), snapshot, Version(8, 4, 11)) == expected


def test_operator_timeout_names_the_statefulset_and_the_router_deployment(fast_clock):
    with pytest.raises(TimedOut, match=r"statefulsets db 9\.7\.4, deployments db-router 9\.7\.3\."):
        wait_for_operator(ClusterHandle(kube_with("9.7.4", "9.7.3"), "db"), "9.7.4", None, 1)


@pytest.mark.parametrize(("second", "start"), [("8.4.6", "db-0 has"), ("9.7.4", "db-0, db-1 have")])
def test_refused_rollback_names_the_upgraded_servers(second, start):
    before = {"back": Back.COPY, "version": "8.4.6", "target": "9.7.4"}
    with pytest.raises(RollbackNotPossible, match=f"^{start} already run 9.7.4"):
        _require_rollback_possible(servers("9.7.4", second, "8.4.6"), before)
