"""Tests of a lost node, with the API server, the controllers, the kubelet and the engine as real processes."""

import socket
import sys
from datetime import UTC, datetime, timedelta

import pytest

from steps.clients.kube.lost_nodes import is_on_lost_node
from steps.clients.kube.pods import is_ready, is_terminating, name_of
from tests.help.local.pods import cluster, condition, gone, main_status, phase_is, pod, wait_pod
from tests.help.waiting import eventually_async
from tiphys.local.api.client import Kube
from tiphys.local.kubelet.node_loss import LOST_AT
from tiphys.local.platform.shutdown import end_everything
from tiphys.local.process.launch import main_process
from tiphys.local.process.processes import read_stat

pytestmark = pytest.mark.variation

ECHO = "import socket, time; s = socket.create_connection({address}); s.send(s.recv(1)); time.sleep(600)"


@pytest.fixture
def platform(tmp_path):
    with cluster(tmp_path, "controllers", "kubelet", "engine") as created:
        yield created


@pytest.fixture
async def kube(platform):
    async with Kube.from_home(platform.home) as client:
        await client.wait_ready()
        yield client
    assert '"trace"' not in platform.log("kubelet") + platform.log("engine")


async def lose(kube, running, minutes_ago=2):
    """Lose a pod's node, and return the pod once it shows that."""
    await annotate(kube, running, (datetime.now(UTC) - timedelta(minutes=minutes_ago)).isoformat())
    return await wait_pod(kube, name_of(running), is_on_lost_node)


async def annotate(kube, running, time):
    await kube.patch("nodes", running["spec"]["nodeName"], {"metadata": {"annotations": {LOST_AT: time}}})


async def start(kube, name, script, **more):
    await kube.create("pods", pod(name, script, **more))
    return await wait_pod(kube, name, is_ready)


async def test_deleted_pod_keeps_its_connection_and_runs_again_before_it_is_killed(platform, kube):
    with socket.create_server(("127.0.0.1", 0)) as server:
        client = await start(kube, "client", [sys.executable, "-c", ECHO.format(address=server.getsockname())])
        connection, _ = server.accept()
    with connection:
        pid = main_process(platform.home, client["metadata"]["uid"], "main")
        await lose(kube, client, minutes_ago=10)
        assert (await wait_pod(kube, "client", is_terminating))["status"]["phase"] == "Running"
        await kube.delete("pods", "client", "tiphys", grace=0)
        platform.kill("kubelet")
        platform.start("kubelet")
        assert (await start(kube, "elsewhere", "sleep 600", node=None))["spec"]["nodeName"] != "node-1"
        connection.send(b"x")
        assert read_stat(pid).state == "T"
        await annotate(kube, client, None)
        assert [connection.recv(1), connection.recv(1)] == [b"x", b""]


async def test_pods_carry_on_when_the_node_returns(kube):
    lost = await lose(kube, await start(kube, "old", "sleep 600"))
    assert condition(lost, "Ready").keys() == {"type", "status", "lastTransitionTime"}
    node = await kube.get("nodes", "node-1")
    assert condition(node, "Ready")["status"] == "Unknown" and node["spec"]["taints"]
    await kube.create("pods", pod("new", "true"))
    await start(kube, "later", "sleep 600", node="node-2")
    assert "startTime" not in (await kube.get("pods", "new", "tiphys"))["status"]
    await annotate(kube, lost, None)
    assert main_status(await wait_pod(kube, "old", is_ready)) == main_status(lost)
    await wait_pod(kube, "new", phase_is("Succeeded"))
    await start(kube, "scheduled", "sleep 600", node=None, nodeSelector={"kubernetes.io/hostname": "node-1"})


async def test_shutdown_ends_frozen_pods_gracefully(platform, kube):
    ready = platform.home / "ready"
    running = await start(kube, "server", f"trap ': >{ready}; exit' TERM; echo >{ready}; while :; do sleep 1; done")
    await eventually_async(lambda: ready.exists() and ready.read_text())
    await lose(kube, running)
    assert not end_everything(platform.home, lambda *_: None, parts=())
    assert not ready.read_text()


@pytest.mark.parametrize("deleted", ["pods", "workflows"])
async def test_deletion_frees_the_mutex_of_a_lost_step(kube, deleted):
    async def submit(name):
        template = {"name": "main", "container": {"image": "localhost/host:1", "command": ["sleep", "600"]}}
        spec = {"entrypoint": "main", "templates": [template], "synchronization": {"mutexes": [{"name": "only"}]}}
        kind = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow"}
        await kube.create("workflows", {**kind, "metadata": {"name": name, "namespace": "tiphys"}, "spec": spec})

    async def is_seen_running():
        return (await kube.get("workflows", "holder", "tiphys"))["status"]["nodes"]["holder"]["phase"] == "Running"

    await submit("holder")
    await lose(kube, await wait_pod(kube, "holder", is_ready))
    await eventually_async(is_seen_running)  # A pending step would get another pod.
    await submit("next")
    await kube.delete(deleted, "holder", "tiphys", grace=0)
    await gone(kube, deleted, "holder")
    await wait_pod(kube, "next", is_ready)
