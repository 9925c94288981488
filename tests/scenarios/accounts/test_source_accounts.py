"""Tests that copies of a cluster reject the passwords of its operator and Routers, and that its backups verify."""

import base64
import os

import pytest

from steps.backups.physical.seeding.recipient import accepts
from steps.clients.mysql.connection import query
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.state.primary import primary_session
from tests.help.backups.keys import retire_key
from tests.help.mysql.login import login_as
from tests.help.mysql.releases import INSTALLED
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import wait_for

pytestmark = [pytest.mark.soak, pytest.mark.timeout(1800)]

SOURCE = "guarded"
LOOKALIKE = login_as("mysqladmin-reporting1", "An-application-1")
SECRETS = {"privsecrets": "clusterAdmin", "router": "router", "backup": "backup"}


def operator_logins(kube):
    secrets = {key: kube.secret(f"{SOURCE}-{suffix}") for suffix, key in SECRETS.items()}
    return [login_as(secret[f"{key}Username"], secret[f"{key}Password"]) for key, secret in secrets.items()]


def accepted(platform, cluster, logins):
    address = topology(platform, cluster).primary.address
    return [login.user for login in (*logins, LOOKALIKE) if accepts(address, login)]


def delete(kube, cluster):
    kube.delete("innodbclusters", cluster)
    wait_for(lambda: not kube.find("innodbclusters", cluster) and not kube.servers(cluster), "the deletion")


@pytest.fixture(scope="module")
def shop(platform):
    platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=1)
    kube = platform.kube
    with primary_session(ClusterHandle(kube, SOURCE, root_credentials(kube, kube.cluster(SOURCE)))) as connection:
        query(connection, "CREATE SCHEMA shop")
        query(connection, "CREATE TABLE shop.orders (id INT PRIMARY KEY)")
        query(connection, "CREATE USER %s IDENTIFIED BY %s", [LOOKALIKE.user, LOOKALIKE.password])
    kube.patch("innodbclusters", SOURCE, {"metadata": {"labels": {BINLOGS_LABEL: "on"}}})
    platform.run_schedule("schedule-binlogs")
    wait_for(lambda: platform.tiphys("binlogs", "status", "-c", SOURCE).returncode == 0, "the archive")
    yield
    delete(platform.kube, SOURCE)


@pytest.mark.parametrize("method", ["tiphys", "operator", "physical"])
def test_backup_verifies_and_its_copy_rejects_the_sources_passwords(platform, shop, method):
    kube, copy = platform.kube, f"copy-{method}"
    if method == "physical":
        secret = {
            "metadata": {"name": "tiphys-backup-key"},
            "stringData": {"key": base64.b64encode(os.urandom(32)).decode()},
        }
        kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", **secret})
    try:
        backup = platform.succeeds("backup", cluster=SOURCE, method=method).outputs["backup"]
        done = platform.run("verify-backup", 900, cluster=SOURCE, backup=backup, compare="source")
        assert (done.outputs.get("verdict"), done.outputs.get("comparison")) == ("PASS", "equal"), platform.logs(done)
        platform.succeeds("restore", cluster=copy, create="true", backup=backup, like="backup")
    finally:
        if method == "physical":
            retire_key(kube)
    assert accepted(platform, copy, operator_logins(kube)) == [LOOKALIKE.user]
    delete(kube, copy)


def test_cluster_on_old_volumes_rejects_the_earlier_passwords(platform, shop):
    logins = operator_logins(platform.kube)
    assert len(accepted(platform, SOURCE, logins)) == 4
    delete(platform.kube, SOURCE)
    platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=1, version=INSTALLED)
    assert accepted(platform, SOURCE, logins) == [LOOKALIKE.user]
