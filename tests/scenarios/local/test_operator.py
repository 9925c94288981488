"""Tests of the local operator with real servers and Routers, while its processes are killed."""

import asyncio
import base64
import functools
import os
import signal
import time
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio

from steps.clients.kube.bodies import decode_secret
from tests.help.scenarios.platform_run import Platform, kill_server
from tests.help.waiting import eventually_async
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import NotFound
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.metadata import SCHEMA
from tiphys.local.innodbcluster.sql import Session, SqlError
from tiphys.local.operator.probe import ask
from tiphys.local.process.settings import NAMESPACE

PASSWORD = "only for tests"

until = functools.partial(eventually_async, interval=0.2)


@pytest_asyncio.fixture
async def kube(platform: Platform) -> AsyncIterator[Kube]:
    async with Kube.from_home(platform.home) as opened:
        yield opened


@pytest_asyncio.fixture
async def name(kube: Kube) -> AsyncIterator[str]:
    """Return an unused cluster name, and delete the cluster afterwards."""
    cluster = f"op-{int(time.time()) % 100_000}"
    yield cluster
    with suppress(NotFound):
        await kube.delete("innodbclusters", cluster, NAMESPACE)


def operators(platform: Platform) -> list[int]:
    """Return the PIDs of this platform's operator."""
    mark = f"--home\0{platform.home}".encode()
    found = []
    for pid in platform.leftovers():
        with suppress(OSError):
            words = Path(f"/proc/{pid}/cmdline").read_bytes()
            if b"tiphys.local.operator\0" in words and mark in words:
                found.append(pid)
    return found


async def kill_operator(platform: Platform) -> None:
    """SIGKILL the operator and wait until the supervisor has started another."""
    old = operators(platform)
    assert len(old) == 1, "expected exactly one operator process"
    os.kill(old[0], signal.SIGKILL)
    await until(lambda: [pid for pid in operators(platform) if pid not in old], "a new operator")


async def create(kube: Kube, name: str, servers: int, finalizers: Sequence[str], **more: Any) -> None:
    data = {"rootUser": "root", "rootHost": "%", "rootPassword": PASSWORD}
    secret = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    meta = {"name": f"{name}-root", "namespace": NAMESPACE}
    await kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", "metadata": meta, "data": secret})
    spec = {
        "secretName": f"{name}-root",
        "tlsUseSelfSigned": True,
        "instances": servers,
        "router": {"instances": 1},
        "mycnf": "[mysqld]\nmax_connections=123\n",
        **more,
    }
    metadata = {"name": name, "namespace": NAMESPACE, "finalizers": list(finalizers)}
    obj = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": metadata, "spec": spec}
    await kube.create("innodbclusters", obj)


def is_ready(pod: dict[str, Any]) -> bool:
    conditions = (pod.get("status") or {}).get("conditions") or []
    return any(item["type"] == "Ready" and item["status"] == "True" for item in conditions)


async def healthy_pods(kube: Kube, name: str, servers: int) -> list[dict[str, Any]] | None:
    """Return the server pods if every server reports the same group of `servers` ONLINE members.

    The InnoDBCluster's status is not used, because after a scale-down it stays ONLINE_PARTIAL until the next event.
    """
    pods = await kube.list("pods", NAMESPACE, labels=f"component=mysqld,{names.LABEL_CLUSTER}={name}")
    if len(pods) != servers or not all(is_ready(pod) for pod in pods):
        return None
    if any(names.ANNOTATION_CREATION in (pod["metadata"].get("annotations") or {}) for pod in pods):
        # Do not report the cluster as healthy while it is still being created.
        # A group that is killed during creation could restart from a member that is not in the cluster metadata.
        return None
    if any(names.FINALIZER_MEMBER not in pod["metadata"]["finalizers"] for pod in pods):
        return None
    private = decode_secret(await kube.get("secrets", f"{name}-privsecrets", NAMESPACE))
    admin = Account(private["clusterAdminUsername"], private["clusterAdminPassword"])
    seen = set()
    for pod in pods:
        try:
            with Session(admin.user, admin.password, address=pod["status"]["podIP"]) as session:
                view = ask(session)
        except SqlError:
            return None
        if len(view.peers) != servers or any(peer.state != "ONLINE" for peer in view.peers):
            return None
        seen.add((view.view_id, frozenset(view.peers)))
    return pods if len(seen) == 1 else None


def rows(address: str, statement: str, port: int = names.SERVER_PORT) -> list[Any]:
    import mysql.connector

    with mysql.connector.connect(
        host=address, port=port, user="root", password=PASSWORD, use_pure=True, autocommit=True
    ) as connection:
        cursor: Any = connection.cursor()
        cursor.execute(statement)
        return list(cursor.fetchall()) if cursor.with_rows else []


async def router_address(kube: Kube, name: str) -> str:
    async def ready_address() -> str | None:
        pods = await kube.list("pods", NAMESPACE, labels=f"component=mysqlrouter,{names.LABEL_CLUSTER}={name}")
        ready = [pod for pod in pods if is_ready(pod)]
        return str(ready[0]["status"]["podIP"]) if len(pods) == len(ready) == 1 else None

    return str(await until(ready_address, "one ready Router"))


async def routed(kube: Kube, name: str, statement: str) -> list[Any]:
    """Run a statement through the Router.

    First wait for the read-write port, which the Router keeps closed until it finds a primary.
    """
    import mysql.connector

    async def working_address() -> str | None:
        address = await router_address(kube, name)
        with suppress(mysql.connector.Error):
            rows(address, "DO 1", names.ROUTER_RW_PORT)
            return address
        return None

    address = str(await until(working_address, "a Router that connects to the primary"))
    return rows(address, statement, names.ROUTER_RW_PORT)


@pytest.mark.soak
async def test_cluster_survives_operator_kills_an_outage_scaling_and_deletion(
    platform: Platform, kube: Kube, name: str
) -> None:
    # Killing the operator repeatedly during creation still results in one complete group.
    await create(kube, name, 3, finalizers=["example.com/held"])
    for pause in (1.5, 2.5, 1.5):
        await asyncio.sleep(pause)
        await kill_operator(platform)
    pods = await until(lambda: healthy_pods(kube, name, 3), "3 servers in one group")
    roles = sorted(pod["metadata"]["labels"][names.LABEL_ROLE] for pod in pods)
    assert roles == ["PRIMARY", "SECONDARY", "SECONDARY"]
    finalizers = (await kube.get("innodbclusters", name, NAMESPACE))["metadata"]["finalizers"]
    assert "example.com/held" not in finalizers, "Oracle's operator replaces other finalizers with its own"
    assert all(names.FINALIZER_MEMBER in pod["metadata"]["finalizers"] for pod in pods)
    (server_id, max_connections) = rows(pods[2]["status"]["podIP"], "SELECT @@server_id, @@max_connections")[0]
    assert (server_id, max_connections) == (1002, 123)
    for statement in (
        "CREATE DATABASE kept",
        "CREATE TABLE kept.t (id INT PRIMARY KEY)",
        "INSERT INTO kept.t VALUES (7)",
    ):
        await routed(kube, name, statement)
    ((process_file,),) = rows(pods[0]["status"]["podIP"], "SELECT @@pid_file")
    assert Path(process_file).exists()

    # After all servers are killed, the operator restarts the group with its data. It must stay up to see the restarts.
    for pod in pods:
        ((process_file,),) = rows(pod["status"]["podIP"], "SELECT @@pid_file")
        kill_server(process_file)
    pods = await until(lambda: healthy_pods(kube, name, 3), "the group after the outage")
    assert await routed(kube, name, f"SELECT member_role FROM {SCHEMA}.v2_cs_members") == [("PRIMARY",)]
    for pod in pods:
        assert rows(pod["status"]["podIP"], "SELECT id FROM kept.t") == [(7,)]
        assert ("skip_replica_start", "ON") in rows(
            pod["status"]["podIP"], "TABLE performance_schema.persisted_variables"
        )
        restarts = {item["name"]: item["restartCount"] for item in pod["status"]["containerStatuses"]}
        assert restarts["mysql"] >= 1 and restarts["sidecar"] == 0

    # When the primary's pod is deleted, its server leaves the group. The replacement pod has the same data.
    primary = next(pod for pod in pods if rows(pod["status"]["podIP"], "SELECT @@super_read_only") == [(0,)])
    await kube.delete("pods", primary["metadata"]["name"], NAMESPACE)

    async def replaced() -> bool:
        now = await healthy_pods(kube, name, 3)
        return bool(now) and primary["metadata"]["uid"] not in {pod["metadata"]["uid"] for pod in now or []}

    await until(replaced, "the new pod in the group")
    assert await routed(kube, name, "SELECT COUNT(*) FROM kept.t") == [(1,)]

    # After scaling up and back down, the removed server's volume claim still exists.
    for servers in (4, 3):
        await kube.patch("innodbclusters", name, {"spec": {"instances": servers}}, NAMESPACE)
        await until(lambda servers=servers: healthy_pods(kube, name, servers), f"{servers} servers")
    claims = [claim["metadata"]["name"] for claim in await kube.list("persistentvolumeclaims", NAMESPACE)]
    assert f"datadir-{name}-3" in claims

    async def metadata_updated() -> bool:
        return await routed(kube, name, f"SELECT COUNT(*) FROM {SCHEMA}.instances") == [(3,)]

    await until(metadata_updated, "3 servers in the metadata")

    # Scaling the Routers to zero deletes their Deployment.
    await kube.patch("innodbclusters", name, {"spec": {"router": {"instances": 0}}}, NAMESPACE)
    await until(lambda: gone(kube, "deployments", f"{name}-router"), "the Router Deployment to be deleted")

    # Deleting the cluster deletes the objects that it owns, but keeps the volume claims.
    await kube.delete("innodbclusters", name, NAMESPACE)
    await until(lambda: gone(kube, "innodbclusters", name), "the cluster to be deleted")
    for resource in ("statefulsets", "services", "configmaps", "poddisruptionbudgets", "pods", "secrets"):
        await until(lambda resource=resource: nothing_left(kube, name, resource), f"its {resource} to be deleted")
    claims = [claim["metadata"]["name"] for claim in await kube.list("persistentvolumeclaims", NAMESPACE)]
    assert {f"datadir-{name}-{ordinal}" for ordinal in range(4)} <= set(claims)
    assert len(operators(platform)) == 1


@pytest.mark.soak
async def test_grace_period_in_the_pod_spec_ends_the_pre_stop_hook(platform: Platform, kube: Kube, name: str) -> None:
    hook = {"preStop": {"exec": {"command": ["sleep", "3600"]}}}
    pod_spec = {"terminationGracePeriodSeconds": 2, "containers": [{"name": "mysql", "lifecycle": hook}]}
    await create(kube, name, 1, [], podSpec=pod_spec)
    await until(lambda: healthy_pods(kube, name, 1), "a group of one")
    await kube.delete("innodbclusters", name, NAMESPACE)
    await until(lambda: gone(kube, "pods", f"{name}-0"), "the pod to be deleted before the default grace period", 100)


async def gone(kube: Kube, resource: str, name: str) -> bool:
    try:
        await kube.get(resource, name, NAMESPACE)
    except NotFound:
        return True
    return False


async def nothing_left(kube: Kube, name: str, resource: str) -> bool:
    """Return whether all objects of this kind that the cluster owned are deleted."""
    return not any(
        owner["kind"] == "InnoDBCluster" and owner["name"] == name
        for item in await kube.list(resource, NAMESPACE)
        for owner in item["metadata"].get("ownerReferences") or []
    )


async def test_cluster_with_a_name_that_is_too_long_is_invalid(platform: Platform, kube: Kube) -> None:
    meta = {"name": "a-name-of-more-than-28-letters", "namespace": NAMESPACE}
    spec = {"secretName": "none", "instances": 1}
    obj = {"apiVersion": "mysql.oracle.com/v2", "kind": "InnoDBCluster", "metadata": meta, "spec": spec}
    try:
        await kube.create("innodbclusters", obj)
    except Exception as error:  # The API server may reject an overlong name before the operator sees it.
        assert "28" in str(error)
        return

    async def invalid() -> bool:
        found = await kube.get("innodbclusters", meta["name"], NAMESPACE)
        return bool((found.get("status") or {}).get("cluster", {}).get("status") == "INVALID")

    await until(invalid, "status INVALID")
    events = await kube.list("events", NAMESPACE)
    assert any("28" in event["message"] for event in events if event["involvedObject"]["name"] == meta["name"])
    await kube.delete("innodbclusters", meta["name"], NAMESPACE)
    await until(lambda: gone(kube, "innodbclusters", meta["name"]), "the cluster to be deleted")
