"""Tests that deploy a cluster with the `mysql-local` image and delete its primary pod. They need TIPHYS_E2E_MYSQL=1.

The nodes must already have the image (images/mysql-local), and no other MySQL operator may be running.
"""

import os
import secrets
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.cluster.real import CommandFailed, Object, Real, wait_for
from tests.help import PROJECT

MANIFESTS = PROJECT / "manifests" / "mysql-local"
OPERATOR = "mysql-local"
ROLE = "mysql.oracle.com/cluster-role"
SECONDS = 900


def rendered(folder: Path) -> list[Object]:
    result = subprocess.run(["kubectl", "kustomize", str(folder)], capture_output=True, text=True, check=True)
    return list(yaml.safe_load_all(result.stdout))


@pytest.fixture
def operator(real: Real) -> Iterator[None]:
    """Install the stand-in operator, and remove it afterwards unless it was already installed."""
    if not os.environ.get("TIPHYS_E2E_MYSQL"):
        pytest.skip("TIPHYS_E2E_MYSQL is not set: the nodes may not have the image")
    existed = real.kubectl("get", "namespace", OPERATOR, "--ignore-not-found").strip()
    for kind in rendered(MANIFESTS / "crds"):
        if not real.kubectl("get", "crd", kind["metadata"]["name"], "--ignore-not-found").strip():
            real.apply(kind)
    if not existed:
        real.kubectl("apply", "-f", str(MANIFESTS / "namespace.yaml"))
        real.kubectl("apply", "-k", str(MANIFESTS))
    yield
    if not existed:
        real.kubectl("delete", "-k", str(MANIFESTS), "--wait=false")
        real.kubectl("delete", "namespace", OPERATOR, "--wait=false")


def test_trial_cluster_starts_and_survives_deletion_of_the_primary_pod(
    real: Real, operator: None, namespace: str
) -> None:
    password = secrets.token_urlsafe(12)
    meta = {"name": "trial", "namespace": namespace}
    values = {"rootUser": "root", "rootHost": "%", "rootPassword": password}
    spec = {"secretName": "trial", "instances": 3, "version": "9.7.4", "router": {"instances": 1}}
    real.apply(
        {"apiVersion": "v1", "kind": "Secret", "metadata": meta, "stringData": values},
        {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": meta, "spec": spec},
    )

    def is_online() -> bool:
        state = (real.get("innodbclusters", "trial", namespace).get("status") or {}).get("cluster") or {}
        return (state.get("status"), state.get("onlineInstances")) == ("ONLINE", 3)

    def primaries() -> list[str]:
        selector = f"component=mysqld,{ROLE}=PRIMARY"
        pods = real.all("pods", "-n", namespace, "-l", selector)
        return [pod["metadata"]["name"] for pod in pods if not pod["metadata"].get("deletionTimestamp")]

    def sql(statement: str) -> str:
        """Run a statement through the Service, from a server pod that has not been deleted."""
        client_pod = next(name for name in ("trial-2", "trial-1") if name not in gone)
        command = f"MYSQL_PWD={password} exec mysql -h trial -N -uroot -e '{statement}'"
        try:
            return real.kubectl("exec", "-n", namespace, client_pod, "-c", "mysql", "--", "sh", "-c", command).strip()
        except CommandFailed as error:
            return f"failed: {error}"

    gone: list[str] = []
    try:
        wait_for(is_online, "three ONLINE servers", SECONDS)
        wait_for(lambda: sql("SELECT 7") == "7", "a query through the Router", SECONDS)
        assert (
            sql("CREATE DATABASE shop; CREATE TABLE shop.t (id INT PRIMARY KEY); INSERT INTO shop.t VALUES (1)") == ""
        )
        gone += primaries()
        assert len(gone) == 1
        uid = real.get("pods", gone[0], namespace)["metadata"]["uid"]
        real.kubectl("delete", "pod", gone[0], "-n", namespace, "--wait=false")
        wait_for(lambda: primaries() and not set(primaries()) & set(gone), "a new primary", SECONDS)
        wait_for(lambda: sql("REPLACE INTO shop.t VALUES (2)") == "", "a successful write", SECONDS)
        wait_for(
            lambda: uid not in {p["metadata"]["uid"] for p in real.pods(namespace)}, "the pod to be replaced", SECONDS
        )
        wait_for(is_online, "the member to rejoin", SECONDS)
        assert sql("SELECT GROUP_CONCAT(id ORDER BY id) FROM shop.t") == "1,2"
    finally:
        # Wait for the operator to remove its finalizers, which would otherwise block the namespace's deletion.
        real.kubectl("delete", "innodbclusters", "trial", "-n", namespace, "--wait=false")
        wait_for(lambda: not real.all("innodbclusters", "-n", namespace), "the cluster to be deleted", SECONDS)
