"""Tests of `undo-transaction` on a cluster that does not log cascades, with the commands that Tiphys prints."""

import json
import os
import re
import secrets
import shlex
import signal

import pytest

from steps.backups.scratch.cluster import scratch_name
from steps.clients.mysql.connection import query
from steps.clients.mysql.held_gtids import executed
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.labels import ENVIRONMENT_LABEL
from tests.help.backups.keys import new_key, retire_key
from tests.help.scenarios.platform_run import UNSYNCED, wait_for
from tests.help.scenarios.run_steps import step_of
from tests.help.scenarios.shop_writers import connect

SHOP = (
    "DROP SCHEMA IF EXISTS shop",
    "CREATE SCHEMA shop",
    "CREATE TABLE shop.customers (id INT PRIMARY KEY)",
    "CREATE TABLE shop.orders (id INT PRIMARY KEY, customer INT, note VARCHAR(20),"
    " FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE)",
    "INSERT INTO shop.customers VALUES (1), (2), (3)",
    "INSERT INTO shop.orders VALUES (1, 1, 'private'), (2, 2, 'private'), (3, 3, 'private')",
)


@pytest.fixture
def cluster(platform):
    """A cluster with a new name, and therefore without backups."""
    name = f"cascades-{secrets.token_hex(2)}"
    mycnf = f"{UNSYNCED}\nloose_innodb_native_foreign_keys=ON"
    platform.succeeds("deploy-cluster", cluster=name, servers=1, routers=0, mycnf=mycnf)
    yield name
    platform.kube.delete("innodbclusters", name)


@pytest.fixture
def shop(platform, cluster):
    with connect(platform, cluster) as connection:
        for statement in SHOP:
            query(connection, statement)
        yield connection


def commit(shop, statement):
    """Run a statement and return its GTID, without those that the operator commits at the same time."""
    before = executed(shop)
    query(shop, statement)
    (gtid,) = (each for each in str(executed(shop) - before).split(",") if ":mysqlsh:" not in each)
    return gtid


def delete_customer(shop, number):
    return commit(shop, f"DELETE FROM shop.customers WHERE id = {number}")


def orders(shop):
    return [number for (number,) in query(shop, "SELECT id FROM shop.orders ORDER BY id")]


def assert_nothing_is_left(platform, cluster):
    kube = platform.kube

    def names():
        resources = ("innodbclusters", "persistentvolumeclaims", "secrets")
        return " ".join(each["metadata"]["name"] for resource in resources for each in kube.all(resource))

    # A deleted claim exists until Kubernetes has removed its finalizer.
    wait_for(lambda: f"verify-{cluster}" not in names(), "the scratch cluster's objects to disappear", 30)
    assert not journal.entries(kube) and not cluster_lock.read(kube.cluster(cluster))


@pytest.mark.variation
def test_printed_commands_undo_a_cascade_with_and_without_a_backup(platform, cluster, shop):
    def tiphys(*words):
        done = platform.tiphys(*words)
        print(done.stderr, done.stdout)
        return done.returncode, " ".join((done.stderr + done.stdout).split())

    def printed_undo(gtid):
        shown = platform.tiphys("binlogs", "show", gtid, "-c", cluster)
        assert "shop.customers may have cascaded" in " ".join(shown.stderr.split())
        return shlex.split(shown.stdout.partition("To undo them:")[2].replace("\\\n", ""))[1:]

    undo = printed_undo(delete_customer(shop, 1))
    code, text = tiphys(*undo)
    assert code and "has no backup from before the transactions" in text
    code, text = tiphys(*undo, "-p", re.search(r"set (accept=[\w-]+)", text)[1])
    assert code and "verdict incomplete" in text and "The cascades into shop.orders are not undone" in text
    assert query(shop, "SELECT COUNT(*) FROM shop.customers") == [(3,)] and orders(shop) == [2, 3]

    platform.succeeds("backup", cluster=cluster)
    query(shop, "INSERT INTO shop.orders VALUES (4, 2, 'private')")
    undo = printed_undo(delete_customer(shop, 2))
    listing = ("binlogs", "list", "-c", cluster, "--since", "1h", "--table", "shop.*", "--json")
    assert "may have cascaded" in json.loads(platform.tiphys(*listing, "--kind", "delete").stdout)["warnings"][-1]
    assert "cascaded" not in platform.tiphys(*listing, "--kind", "insert").stdout
    code, text = tiphys(*undo)
    assert not code and "A scratch server now recovers" in text and "shop.orders: insert 2" in text
    assert orders(shop) == [2, 3, 4] and "private" not in text
    assert_nothing_is_left(platform, cluster)

    gtid = commit(shop, "DELETE FROM shop.orders WHERE id = 4")
    shown = platform.tiphys("binlogs", "show", gtid, "-c", cluster, "--json")
    assert json.loads(shown.stdout)["warnings"] == []


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_physical_backup_with_an_approval_and_a_killed_step(platform, cluster, shop, request):
    kube = platform.kube
    secret = {"metadata": {"name": "tiphys-backup-key"}, "stringData": {"key": new_key()}}
    kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", **secret})
    request.addfinalizer(lambda: retire_key(kube))
    backup = platform.succeeds("backup", cluster=cluster, method="physical").outputs["backup"]
    query(shop, "INSERT INTO shop.orders VALUES (4, 2, 'private')")
    gtid = delete_customer(shop, 2)
    kube.patch("innodbclusters", cluster, {"metadata": {"labels": {ENVIRONMENT_LABEL: "production"}}})
    run = platform.submit("undo-transaction", cluster=cluster, gtid=gtid, dry_run="false")
    wait_for(lambda: '"type": "Suspend"' in json.dumps(kube.get("workflows", run)), "the approval form", 600)
    assert "shop.orders: insert 2" in platform.tiphys("wait", run, "--timeout", "1").stderr
    assert_nothing_is_left(platform, cluster)
    assert platform.tiphys("resume", run, "-p", "approve=YES").returncode == 0
    wait_for(lambda: kube.find_cluster(scratch_name(cluster, run)), "the second scratch cluster")
    os.kill(step_of(platform, run), signal.SIGKILL)
    done = platform.ended(run, 900)
    assert done.phase == "Succeeded" and backup in done.outputs["summary"], platform.logs(done)
    assert orders(shop) == [1, 2, 3, 4]
    assert_nothing_is_left(platform, cluster)
