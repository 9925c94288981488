"""Tests the advice of check-cluster for a cluster that is gone with its volumes."""

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.model.client import CLUSTER_LABEL
from tests.help.scenarios.shop_writers import Shop, connect
from tests.help.waiting import eventually

pytestmark = pytest.mark.variation


def lose(kube, name):
    kube.delete("innodbclusters", name)
    eventually(lambda: not kube.find_cluster(name) and not kube.servers(name), "the deletion", 300)
    kube.delete("persistentvolumeclaims", f"datadir-{name}-0")
    eventually(lambda: not kube.all("persistentvolumeclaims", f"{CLUSTER_LABEL}={name}"))


@pytest.mark.parametrize("is_archived", [False, True])
def test_advised_restore_brings_back_a_lost_cluster(platform, is_archived):
    name = "gone-archived" if is_archived else "gone"
    platform.succeeds("deploy-cluster", cluster=name, servers=1, routers=0, join_guard="off", environment="test")
    shop = Shop(platform, name)
    shop.commit(f"INSERT INTO {shop.schema}.orders VALUES (1)")
    if is_archived:
        shop.archive("on")
    platform.succeeds("backup", cluster=name)
    shop.commit(f"INSERT INTO {shop.schema}.orders VALUES (2)")
    if is_archived:
        shop.wait_until_archived()
    lose(platform.kube, name)

    check = platform.run("check-cluster", cluster=name)
    assert (check.phase, check.next[0].get("runbook")) == ("Failed", "restore")
    restore = platform.follow(check.next[0])
    assert restore.phase == "Succeeded", platform.logs(restore)
    with connect(platform, name) as connection:
        assert query(connection, f"SELECT id FROM {shop.schema}.orders") == ([(1,), (2,)] if is_archived else [(1,)])
    lose(platform.kube, name)
