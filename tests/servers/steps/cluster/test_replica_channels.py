"""Tests of the check of a read replica's channel, and of a ClusterSet role that cannot be read."""

from dataclasses import replace

import pytest

from steps.cluster.health.replicas import check_replicas
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.cluster_set import cluster_set_of
from steps.cluster.state.topology import read_topology
from steps.cluster.state.waiting import read_cluster
from tests.help.cluster.group_cluster import make_cluster
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT
from tests.help.mysql.moving_shop import source_server, sql
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation


@pytest.fixture(scope="module", autouse=True)
def objects(kube, group):
    make_cluster(kube)


def test_read_replica_that_does_not_replicate_is_reported(kube, group, tmp_path):
    def finding():
        [found] = check_replicas(kube, read_cluster(ClusterHandle(kube, "demo", ROOT)), ROOT, 30)
        return f"{found.severity}: {found.seen}"

    kube.patch_cluster("demo", {"spec": {"readReplicas": [{"name": "reports", "baseServerId": 7}]}})
    assert finding() == "warning: demo-reports-0 has no address yet"
    with source_server(tmp_path / "replica", f"{own_subnet(62)}.74") as replica:
        kube.patch("pods", "demo-reports-0", {"status": {"podIP": replica.address}}, subresource="status")
        assert finding() == "warning: demo-reports-0 has no replication channel"
        [(file, position, *_)] = sql(group[0], "SHOW BINARY LOG STATUS")
        sql(
            replica,
            f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = '{group[0].address}', SOURCE_SSL = 1, SOURCE_USER = 'root',"
            f" SOURCE_PASSWORD = '{ROOT.password}', SOURCE_LOG_FILE = '{file}', SOURCE_LOG_POS = {position}"
            " FOR CHANNEL 'read_replica_replication'",
            "START REPLICA",
        )
        eventually(lambda: finding() == "ok: demo-reports-0 replicates")
        sql(replica, "STOP REPLICA SQL_THREAD")
        assert finding() == "warning: demo-reports-0 does not replicate: its receiver is ON, and its applier is OFF"


def test_role_that_cannot_be_read_is_not_taken_for_none(kube):
    topology = read_topology(ClusterHandle(kube, "demo"))
    assert cluster_set_of(topology, ROOT).switch_refusals("demo") == []
    unknown = cluster_set_of(topology, replace(ROOT, password="wrong"))
    [reason] = unknown.switch_refusals("demo")
    assert "denied" in reason and unknown.multi_primary_refusals("demo") == [reason]
