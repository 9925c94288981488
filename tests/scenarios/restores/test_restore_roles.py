"""Tests that a restore with its defaults makes a harmless copy of a live cluster, and the successor of a lost one."""

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.model.client import CLUSTER_LABEL
from tests.help.cluster.profiles import set_profiles
from tests.help.local.apiserver import object_of
from tests.help.scenarios.shop_writers import Shop, connect
from tests.help.waiting import eventually

pytestmark = [pytest.mark.variation, pytest.mark.timeout(900)]

SETTINGS = "SELECT @@global.time_zone, @@global.long_query_time, @@global.require_secure_transport"
EVENTS = "SELECT event_name, status FROM information_schema.events WHERE event_schema LIKE 'shop%' ORDER BY 1"
YEARLY = "ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01'"


def read(platform, cluster, sql):
    with connect(platform, cluster) as connection:
        return query(connection, sql)


def delete(kube, name):
    kube.delete("innodbclusters", name)
    eventually(lambda: not kube.find_cluster(name) and not kube.servers(name), "the deletion", 300)


def delete_volume(kube, name):
    kube.delete("persistentvolumeclaims", f"datadir-{name}-0")
    eventually(lambda: not kube.all("persistentvolumeclaims", f"{CLUSTER_LABEL}={name}"))


@pytest.fixture
def source(platform, request):
    """A production cluster with persisted settings and an event, whose pods a Service of the team selects."""
    kube, name = platform.kube, request.param
    set_profiles(kube, labelled={"podLabels": {"database": "orders", "team": "sales"}})
    spec = {"selector": {"database": "orders"}, "ports": [{"port": 3306}]}
    kube.create("services", object_of("Service", "orders", spec=spec))
    platform.succeeds("deploy-cluster", cluster=name, servers=1, routers=0, join_guard="off", profile="labelled")
    kube.patch_cluster(name, {"metadata": {"labels": {"tiphys.dev/environment": "production"}}})
    shop = Shop(platform, name)
    read(platform, name, "SET PERSIST time_zone = '+09:00', long_query_time = 2.5, require_secure_transport = ON")
    shop.commit(f"INSERT INTO {shop.schema}.orders VALUES (1)")
    shop.commit(f"CREATE EVENT {shop.schema}.expire {YEARLY} DO DELETE FROM {shop.schema}.orders")
    yield shop
    kube.delete("services", "orders")
    kube.delete("configmaps", "tiphys-profiles")
    if kube.find_cluster(name):
        delete(kube, name)


@pytest.mark.parametrize("source", ["original"], indirect=True)
def test_copy_takes_no_clients_and_runs_no_events(platform, source):
    platform.succeeds("backup", cluster="original")
    request = {"cluster": "twin", "backup": "latest", "like": "backup", "create": "true"}
    refused = platform.run("restore", **request)
    done = platform.follow(refused.next[0])
    assert done.phase == "Succeeded", platform.logs(done)
    assert done.outputs["summary"].startswith("Complete: restored 1 row from original-")
    copy = platform.kube.cluster("twin")
    assert (copy.labels["tiphys.dev/environment"], copy.spec["podLabels"]) == ("test", {"team": "sales"})
    assert read(platform, "twin", SETTINGS) == [("+09:00", 2.5, 1)]
    assert read(platform, "twin", EVENTS) == [("expire", "DISABLED")]
    enabled = platform.follow_by_hand(done.next[0])
    assert read(platform, "twin", EVENTS) == [("expire", "ENABLED")], enabled.stderr

    delete(platform.kube, "twin")
    refused = platform.run("restore", from_cluster="original", **request)
    assert refused.phase == "Failed" and not platform.kube.find_cluster("twin")
    assert platform.follow_by_hand(refused.next[0]).returncode == 0
    assert not platform.kube.find("persistentvolumeclaims", "datadir-twin-0")


@pytest.mark.parametrize("source", ["vanished"], indirect=True)
def test_successor_continues_the_data_safeguards_and_events(platform, source):
    kube, name = platform.kube, source.cluster
    source.archive("on")
    labels = {"tiphys.dev/backups": "on", "tiphys.dev/protected": "on"}
    annotations = {"tiphys.dev/backup": "parallel=2"}
    kube.patch_cluster(name, {"metadata": {"labels": labels, "annotations": annotations}})
    platform.succeeds("backup", cluster=name)
    source.commit(f"INSERT INTO {source.schema}.orders VALUES (2), (3)")
    source.commit(f"CREATE EVENT {source.schema}.later {YEARLY} DO SELECT 1")
    source.commit(f"CREATE EVENT {source.schema}.paused {YEARLY} DISABLE DO SELECT 1")
    source.wait_until_archived()
    delete(kube, name)
    request = {"cluster": name, "create": "true", "backup": "latest"}
    assert platform.run("restore", **request).next[0]["runbook"] == "check-cluster"
    delete_volume(kube, name)

    done = platform.succeeds("restore", **request)
    assert read(platform, name, f"SELECT COUNT(*) FROM {source.schema}.orders") == [(3,)]
    assert read(platform, name, EVENTS) == [("expire", "ENABLED"), ("later", "ENABLED"), ("paused", "DISABLED")]
    assert read(platform, name, SETTINGS) == [("+09:00", 2.5, 1)]
    successor = kube.cluster(name)
    labels |= {"tiphys.dev/binlogs": "on", "tiphys.dev/environment": "production"}
    assert labels.items() <= successor.labels.items() and annotations.items() <= successor.annotations.items()
    assert (successor.server_count, successor.spec["podLabels"]["database"]) == (1, "orders")
    assert platform.follow(done.next[0]).outputs["backup"].startswith(name)
