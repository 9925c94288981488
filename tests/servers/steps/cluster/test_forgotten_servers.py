"""Tests of the rejoin of servers that the operator has forgotten, with real servers and no operator."""

import pytest

from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR, RUNBOOKS
from steps.cluster.model.policy.declaration import PROTECTED
from steps.cluster.model.policy.settings import SETTINGS
from steps.cluster.operations.repair.forgotten import forgotten_servers, start_forgotten
from steps.cluster.state.topology import read_topology
from steps.orchestration.auto_repair import rejoin
from tests.help.backups.binlogs import sql
from tests.help.cluster.own_group import own_group, write_outside_group
from tests.help.local.apiserver import object_of
from tests.help.server_fixtures import own_kube as own_kube  # Imported as the pytest fixture `kube`.
from tests.help.waiting import eventually

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


@pytest.fixture
def servers(kube, tmp_path):
    with own_group(kube, tmp_path, 2) as group:
        yield group


def restart(server):
    server.stop()
    server.start()
    server.wait()


def start(cluster, head_start=0):
    return start_forgotten(cluster, read_topology(cluster), head_start)


def test_group_restarts_from_the_newest_server_and_only_if_all_are_forgotten(kube, servers):
    cluster, (behind, ahead) = ClusterHandle(kube, "demo"), servers
    sql(behind, "STOP GROUP_REPLICATION")
    eventually(lambda: sql(ahead, "SELECT @@super_read_only") == [(0,)])
    sql(ahead, "CREATE SCHEMA newest", "STOP GROUP_REPLICATION")
    restart(behind)
    assert forgotten_servers(cluster, read_topology(cluster)) == ["demo-0"]
    assert not start(cluster), "a person has stopped demo-1"

    restart(ahead)
    assert start(cluster, head_start=3600) and not read_topology(cluster).quorum
    eventually(lambda: not start(cluster), "both servers to be started")
    eventually(lambda: read_topology(cluster).is_whole)
    assert read_topology(cluster).primary.pod == "demo-1"
    assert sql(behind, "SHOW SCHEMAS LIKE 'newest'") == [("newest",)]

    restart(behind)
    write_outside_group(behind, "CREATE SCHEMA errant")
    assert not start(cluster)
    restart(ahead)
    assert not start(cluster) and not read_topology(cluster).quorum, "a restart would spread the errant transaction"


@pytest.mark.variation
def test_join_guard_rejoins_only_with_the_consent_for_automatic_repairs(kube, servers, monkeypatch):
    cluster = ClusterHandle(kube, "demo")
    started = []
    monkeypatch.setattr(rejoin, "start_next", lambda _, pods: started.extend(pods))
    restart(servers[1])

    def acts():
        started.clear()
        rejoin.rejoin_if_allowed(cluster)
        return started

    assert not acts()
    kube.annotate("innodbclusters", "demo", {RUNBOOKS: "repair-cluster"})
    assert acts() == ["demo-1"]
    kube.label("innodbclusters", "demo", {PROTECTED: "on"})
    assert not acts()
    kube.label("innodbclusters", "demo", {PROTECTED: None})
    kube.create("configmaps", object_of("ConfigMap", SETTINGS, data={AUTO_REPAIR: "off"}))
    assert not acts()
    kube.delete("configmaps", SETTINGS)
    restart(servers[0])
    assert not acts(), "a group that is down is left to repair-cluster"
