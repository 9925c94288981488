"""Tests that a deleted cluster can be redeployed on its old volumes without losing data."""

from collections.abc import Iterator
from typing import Any

import pytest

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.operations.creation.old_server import OldServer
from steps.cluster.state.operator.accounts import operator_login
from steps.cluster.state.operator.sidecar import is_configured
from steps.cluster.state.topology import server_addresses
from tests.help.mysql.releases import INSTALLED
from tests.help.scenarios.cluster_health import topology
from tests.help.scenarios.platform_run import Platform, wait_for

NAME = "again"
SMALL: dict[str, Any] = {"cluster": NAME, "servers": 2, "routers": 1, "timeout_seconds": 100}


def delete(kube: Kube) -> None:
    """Delete the InnoDBCluster, and check that its volume claims remain."""
    kube.delete("innodbclusters", NAME)
    wait_for(lambda: kube.find("innodbclusters", NAME) is None and not kube.servers(NAME), "the cluster to be deleted")
    assert {claim["metadata"]["name"] for claim in kube.all("persistentvolumeclaims")} >= {
        f"datadir-{NAME}-{ordinal}" for ordinal in range(2)
    }


def rows(platform: Platform) -> list[list[int]]:
    """Return the rows that each member has."""
    credentials = root_credentials(platform.kube, platform.kube.cluster(NAME))
    found = []
    for member in topology(platform, NAME).members:
        with session(member.address, SERVER_PORT, credentials) as connection:
            found.append([row[0] for row in query(connection, "SELECT id FROM kept.t ORDER BY id")])
    return found


def write(platform: Platform, *statements: str) -> None:
    primary = topology(platform, NAME).primary
    assert primary is not None
    credentials = root_credentials(platform.kube, platform.kube.cluster(NAME))
    with session(primary.address, SERVER_PORT, credentials) as connection:
        for statement in statements:
            query(connection, statement)


def write_alone(kube: Kube, ordinal: int, value: int) -> None:
    """Insert a row on a server that is not in a group.

    This simulates a write that reached only the last running member.
    """
    server = OldServer(kube, f"{NAME}-{ordinal}", "")

    def try_insert() -> bool:
        try:
            return bool(
                server.run("SET GLOBAL super_read_only = OFF", f"INSERT INTO kept.t VALUES ({value})", "SELECT 1")
            )
        except Exception:
            return False

    wait_for(try_insert, f"server {ordinal} to accept a write")


@pytest.fixture(scope="module")
def deployed(platform: Platform) -> Iterator[None]:
    # The first redeployment finds the accounts of operator 9.1 on the volumes, and later ones find those of 9.3.
    platform.deploy_as_9_1(NAME, SMALL["servers"], SMALL["routers"])
    write(platform, "CREATE SCHEMA kept", "CREATE TABLE kept.t (id INT PRIMARY KEY)", "INSERT INTO kept.t VALUES (1)")
    yield
    # Delete the cluster, because other tests check the number of clusters.
    delete(platform.kube)


@pytest.mark.variation
@pytest.mark.parametrize("delete_secret", [True, pytest.param(False, marks=pytest.mark.soak)])
def test_redeployed_cluster_keeps_its_rows(platform: Platform, deployed: None, delete_secret: bool) -> None:
    delete(platform.kube)
    if delete_secret:
        platform.kube.delete("secrets", f"{NAME}-root")
    done = platform.succeeds("deploy-cluster", version=INSTALLED, **SMALL)
    assert rows(platform) == [[1], [1]]
    assert "reuses the data of an earlier cluster with this name" in done.outputs["summary"]
    assert "volume-adopted" in platform.logs(done)


@pytest.mark.variation
def test_group_that_was_started_without_the_operator_is_taken_over(platform: Platform, deployed: None) -> None:
    """repair-cluster did this up to version 0.6.0, on volumes that still had the earlier cluster's metadata."""
    kube = platform.kube
    first, second = (OldServer(kube, f"{NAME}-{ordinal}", "") for ordinal in range(2))
    for server in (second, first):
        server.run("STOP GROUP_REPLICATION")  # The operator cannot dissolve a group that is down.
    delete(kube)
    kube.create("innodbclusters", new_cluster(NAME, ClusterRequest(2, 1)))
    wait_for(lambda: len(topology(platform, NAME).views) == 2, "the servers to start")
    wait_for(lambda: all(map(is_configured, kube.servers(NAME))), "the sidecars to skip the setup")
    executed = {server: server.state()[0] for server in (first, second)}
    seed = first if executed[first].contains(executed[second]) else second
    bootstrap = "SET GLOBAL group_replication_bootstrap_group"
    # On the local platform, the stored password of the recovery channel is not valid in a new InnoDBCluster.
    login = "SOURCE_USER = 'starter', SOURCE_PASSWORD = 'Start-1'"
    account = ("CREATE USER starter IDENTIFIED BY 'Start-1'", "GRANT ALL ON *.* TO starter")
    seed.run("SET sql_log_bin = 0", "SET GLOBAL super_read_only = OFF", *account)
    seed.run(f"CHANGE REPLICATION SOURCE TO {login} FOR CHANNEL 'group_replication_recovery'")
    seed.run(f"{bootstrap} = ON", "START GROUP_REPLICATION", f"{bootstrap} = OFF")
    wait_for(lambda: seed.run("SELECT @@super_read_only") == [["0"]], "the primary to be writable")
    write(platform, "INSERT INTO kept.t VALUES (9)")
    done = platform.follow(platform.run("check-cluster", cluster=NAME).next[0])
    assert done.phase == "Succeeded", platform.logs(done)
    assert kube.cluster(NAME).is_initialized
    assert rows(platform) == [[1, 9], [1, 9]]
    write(platform, "DELETE FROM kept.t WHERE id = 9")


@pytest.mark.soak
def test_server_added_on_an_old_volume_joins_the_group(platform: Platform, deployed: None) -> None:
    delete(platform.kube)
    platform.succeeds("deploy-cluster", version=INSTALLED, **{**SMALL, "servers": 1})
    done = platform.succeeds("scale-cluster", cluster=NAME, servers=2, timeout_seconds=100)
    assert rows(platform) == [[1], [1]]
    assert "volume-adopted" in platform.logs(done)


@pytest.mark.soak
def test_transaction_on_only_one_old_volume_is_kept(platform: Platform, deployed: None) -> None:
    delete(platform.kube)
    platform.kube.create("innodbclusters", new_cluster(NAME, ClusterRequest(2, 1)))
    write_alone(platform.kube, 1, 2)
    platform.succeeds("deploy-cluster", **SMALL)
    assert rows(platform) == [[1, 2], [1, 2]]


@pytest.mark.soak
def test_diverged_volumes_are_refused_until_one_is_deleted(platform: Platform, deployed: None) -> None:
    kube = platform.kube
    delete(kube)
    kube.create("innodbclusters", new_cluster(NAME, ClusterRequest(2, 1)))
    write_alone(kube, 0, 3)
    write_alone(kube, 1, 4)
    done = platform.run("deploy-cluster", **SMALL)
    logs = platform.logs(done)
    assert done.phase == "Failed" and "contain different data" in logs, logs
    assert f"{NAME}-1 has transactions that {NAME}-0 lacks: " in logs
    assert f"{NAME}-0 has transactions that {NAME}-1 lacks: " in logs
    assert f"kubectl delete pvc datadir-{NAME}-1 -n tiphys --wait=false; kubectl delete pod {NAME}-1 -n tiphys" in logs
    # Oracle's operator would overwrite a server that it can log in to. The stand-in would only leave it out.
    operator = operator_login(ClusterHandle(kube, NAME), root_credentials(kube, kube.cluster(NAME)))
    second = OldServer(kube, f"{NAME}-1", server_addresses(kube.servers(NAME))[f"{NAME}-1"])
    assert second.accepts_login(operator) is False
    assert second.run("SELECT id FROM kept.t WHERE id = 4") == [["4"]]
    kube.delete("persistentvolumeclaims", f"datadir-{NAME}-1")
    kube.delete("pods", f"{NAME}-1")
    platform.succeeds("deploy-cluster", **SMALL)
    assert all(3 in found and 4 not in found for found in rows(platform))


@pytest.mark.soak
def test_data_is_kept_if_a_sync_starts_the_group_on_an_empty_volume(platform: Platform, deployed: None) -> None:
    kube, before = platform.kube, rows(platform)
    first, second = (f"datadir-{NAME}-{ordinal}" for ordinal in range(2))

    def delete_claim(claim):
        kube.delete("persistentvolumeclaims", claim)
        wait_for(lambda: not kube.find("persistentvolumeclaims", claim), f"{claim} to be deleted")

    delete(kube)
    delete_claim(first)
    kube.create("innodbclusters", new_cluster(NAME, ClusterRequest(2, 1)))
    wait_for(lambda: kube.cluster(NAME).is_initialized, "the empty group")
    advice = platform.run("check-cluster", cluster=NAME).next[0]
    assert f"Move the volume of {second} to the claim {first}" in advice["manual"]
    refused = platform.run("deploy-cluster", **SMALL)
    assert refused.phase == "Failed" and refused.next[0]["manual"] == advice["manual"]

    # The local platform has no PersistentVolumes, so the folder of the claim is moved.
    delete(kube)
    delete_claim(first)
    volumes = platform.home / "volumes" / platform.namespace
    (volumes / second).rename(volumes / first)
    claim = kube.get("persistentvolumeclaims", second)
    kube.create("persistentvolumeclaims", {**claim, "metadata": {"name": first, "labels": claim["metadata"]["labels"]}})
    delete_claim(second)
    platform.succeeds("deploy-cluster", version=INSTALLED, **SMALL)
    assert rows(platform) == before
