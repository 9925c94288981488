"""Tests of applying and rolling back settings while an unreachable member's persisted variables cannot be read."""

from typing import Any

import mysql.connector
import pytest

from steps.clients.mysql import connection
from steps.cluster.model.client import Kube
from steps.cluster.model.config.stored import StoredConfig
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import Temporary
from steps.runbooks.set_config import rollback as settings_undo
from steps.runbooks.set_config import step as set_config
from steps.runbooks.set_config.apply import SavedVariable
from steps.runbooks.set_config.plan import ConfigPlan, MemberSettings
from steps.runbooks.set_config.settings import parse
from steps.runbooks.set_config.survey import too_big
from tests.help.mysql.login import login_as
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.

ROOT = login_as("root", "only-for-tests")
FILES = StoredConfig(None, "")


def cluster(kube: Kube, instances: int) -> None:
    spec = {"secretName": "root", "instances": instances}
    manifest = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": {"name": "a"}, "spec": spec}
    kube.create("innodbclusters", manifest)


@pytest.mark.parametrize("instances", [2, 3])
def test_undo_waits_for_an_unreachable_member_but_not_a_removed_one(kube: Kube, instances: int) -> None:
    cluster(kube, instances)
    before = settings_undo.SavedConfig(FILES, FILES, {"a-2": (SavedVariable("max_connections", "151", None),)}, {})
    if instances == 3:
        with pytest.raises(Temporary, match="a-2: it is unavailable"):
            settings_undo._on_each_member(ClusterHandle(kube, "a", ROOT), before, lambda connection, kept: None)
    else:
        assert (
            settings_undo._on_each_member(ClusterHandle(kube, "a", ROOT), before, lambda connection, kept: None) == {}
        )


def test_read_back_from_an_unreachable_member_is_temporary(kube: Kube) -> None:
    cluster(kube, 1)
    plan = ConfigPlan((), {}, (MemberSettings("a-0", {}),), FILES, FILES)
    with pytest.raises(Temporary, match="a-0 cannot be reached"):
        set_config._read_back(ClusterHandle(kube, "a", ROOT), plan, "a-0")


def test_too_many_connections_error_explains_how_to_log_in(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster(kube, 1)
    before = settings_undo.SavedConfig(FILES, FILES, {"a-0": (SavedVariable("max_connections", "151", None),)}, {})
    monkeypatch.setattr(settings_undo, "server_addresses", lambda pods: {"a-0": "127.0.0.1"})

    def full(*arguments: Any, **options: Any) -> Any:
        raise mysql.connector.Error("Too many connections", errno=1040)

    monkeypatch.setattr(connection, "connect", full)
    with pytest.raises(Temporary, match="1040: all connections are in use.*kubectl exec -it a-0 -n .* -c mysql"):
        settings_undo._on_each_member(ClusterHandle(kube, "a", ROOT), before, lambda connection, kept: None)


def test_buffer_pool_must_fit_in_the_memory_limit() -> None:
    def pod(name: str, **limits: str) -> dict[str, Any]:
        containers = [{"name": "sidecar"}, {"name": "mysql", "resources": {"limits": limits}}]
        return {"metadata": {"name": name}, "spec": {"containers": containers}}

    big, small = parse("innodb_buffer_pool_size=2G"), parse("innodb_buffer_pool_size=1G; back_log=9999999999999")
    pods = [pod("a-0", memory="4Gi"), pod("a-1", memory="1536Mi"), pod("a-2", cpu="1")]
    (reason,) = too_big(pods, big)
    assert "innodb_buffer_pool_size=2G does not fit in the 1536Mi memory limit" in reason and "in a-1" in reason
    assert too_big(pods, small) == [] and too_big([pod("a-0")], big) == []
