"""Tests of isolating a pod with a NetworkPolicy, and of policies that are not enforced."""

import asyncio
import os
import select
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from tests.help.local.pods import Cluster, cluster, condition, pod, wait_pod
from tests.help.waiting import eventually_async
from tiphys.local.api.client import Kube
from tiphys.local.kubelet import partition, tcp_md5
from tiphys.local.kubelet.partition import PartitionEnforcer
from tiphys.local.kubelet.policies import ANNOTATION, cut_off, not_enforced
from tiphys.local.kubelet.probes import ProbedContainer, check
from tiphys.local.process.launch import Launch

PORT = 7000
PROGRAM = """
import os, socket, threading, time

ip, far = os.environ["IP"], ("127.0.0.1", int(os.environ["FAR"]))

def echo(connection):
    while data := connection.recv(4096):
        connection.sendall(data)

def serve():
    while True:
        threading.Thread(target=echo, args=(server.accept()[0],), daemon=True).start()

def to_itself(old):
    while True:
        new = socket.create_connection((ip, 7000))
        for name, connection in (("old", old), ("new", new)):
            connection.sendall(b"x")
            connection.recv(1)
            print(name, flush=True)
        time.sleep(0.05)

def later():
    connection = socket.create_connection(far)
    time.sleep(2)  # Give the enforcer time to find this connection, even on a busy machine.
    connection.sendall(b"anew")
    time.sleep(0.5)

def anew():
    while True:
        threading.Thread(target=later, daemon=True).start()
        time.sleep(0.4)

server = socket.create_server((ip, 7000))
threading.Thread(target=serve, daemon=True).start()
threading.Thread(target=to_itself, args=(socket.create_connection((ip, 7000)),), daemon=True).start()
ticking = socket.create_connection(far)
threading.Thread(target=anew, daemon=True).start()
while True:
    ticking.sendall(b"tick")
    time.sleep(0.02)
"""


def policy(name: str, labels: dict[str, str], **spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": "tiphys"},
        "spec": {"podSelector": {"matchLabels": labels}, "policyTypes": ["Ingress", "Egress"], **spec},
    }


@pytest.fixture
def platform(tmp_path: Path) -> Iterator[Cluster]:
    with cluster(tmp_path, "kubelet") as created:
        yield created


class Peer:
    """The remote end of a test pod's incoming and outgoing connections."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack
        self.listener = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=100))
        self.port = self.listener.getsockname()[1]
        self.from_pod: list[socket.socket] = []

    def connect(self, address: str, seconds: float) -> socket.socket:
        return self._stack.enter_context(socket.create_connection((address, PORT), timeout=seconds))

    def heard(self, seconds: float, *extra: socket.socket) -> dict[socket.socket, bytes]:
        """Return the data that arrives within `seconds` on the pod's outgoing connections and on the given sockets."""
        limit = time.monotonic() + seconds
        found: dict[socket.socket, bytes] = {}
        while (left := limit - time.monotonic()) > 0:
            for ready in select.select([self.listener, *self.from_pod, *extra], [], [], left)[0]:
                if ready is self.listener:
                    self.from_pod.append(self._stack.enter_context(ready.accept()[0]))
                else:
                    data = ready.recv(65536)
                    found[ready] = found.get(ready, b"") + data
                    if not data:
                        assert ready not in extra, "the connection was closed"
                        self.from_pod.remove(ready)
        return found


@pytest.mark.soak
async def test_isolation_survives_kubelet_restarts_and_connections_resume(platform: Cluster, tmp_path: Path) -> None:
    with ExitStack() as stack:
        far = Peer(stack)
        async with Kube.from_home(platform.home) as kube:
            await kube.wait_ready()
            env = [
                {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
                {"name": "FAR", "value": str(far.port)},
            ]
            probe = {"tcpSocket": {"port": PORT}, "periodSeconds": 1, "timeoutSeconds": 5}
            created = await kube.create(
                "pods",
                pod(
                    "talker",
                    ["python3", "-c", PROGRAM],
                    labels={"who": "talker"},
                    env=env,
                    readinessProbe=probe,
                    restartPolicy="Always",
                ),
            )
            ready = await wait_pod(kube, "talker", lambda each: condition(each, "Ready").get("status") == "True")
            address = ready["status"]["podIP"]
            old = far.connect(address, 10)
            old.sendall(b"before")
            await eventually_async(lambda: far.heard(0.1, old).get(old) == b"before", "a response before the isolation")
            await eventually_async(lambda: any(data.startswith(b"tick") for data in far.heard(0.1).values()), "a tick")

            def own() -> int:
                lines = (platform.folder(created) / "main.log").read_text().split()
                return min(lines.count("old"), lines.count("new"))

            async def cut() -> None:
                await kube.create("networkpolicies", policy("cut", {"who": "talker"}))
                await eventually_async(lambda: not far.heard(0.5, old), "traffic to stop")

            async def assert_isolated(watched: bool = True) -> None:
                before = own()
                old.sendall(b"during")
                with pytest.raises(TimeoutError):
                    far.connect(address, 0.5)
                heard = far.heard(0.5, old)
                # While the kubelet is down, it cannot block new outgoing connections, so check only established ones.
                if not watched:
                    heard = {sock: what for sock, what in heard.items() if sock in (old, far.from_pod[0])}
                assert heard == {}, "no data or reset may pass in either direction"
                if watched:
                    await eventually_async(lambda: own() > before + 2, "the pod's old and new connections to itself")
                now = await kube.get("pods", "talker", "tiphys")
                assert condition(now, "Ready").get("status") == "True", "the node must still reach the pod"

            async def assert_connected(reply: bytes) -> None:
                answered: list[bytes] = []

                def has_recovered() -> bool:
                    found = far.heard(0.1, old)
                    answered.append(found.pop(old, b""))
                    return any(data.startswith(b"tick") for data in found.values()) and b"".join(answered) == reply

                await eventually_async(has_recovered, "the queued data to arrive in order")
                new = far.connect(address, 10)
                new.sendall(b"after")
                await eventually_async(
                    lambda: far.heard(0.1, new).get(new) == b"after", "a response on a new connection"
                )

            await cut()
            await assert_isolated()
            await kube.delete("networkpolicies", "cut", "tiphys")
            await assert_connected(b"during")
            await eventually_async(lambda: "partition-healed" in platform.log("kubelet"))

            await cut()
            platform.kill("kubelet")
            await assert_isolated(watched=False)
            platform.start("kubelet")
            await eventually_async(
                lambda: platform.log("kubelet").count('"Enforced"') == 3, "the policy to be enforced again"
            )
            await eventually_async(lambda: not far.heard(0.5, old), "traffic to stop on new connections too")
            await assert_isolated()
            platform.kill("kubelet")
            await kube.delete("networkpolicies", "cut", "tiphys")
            platform.start("kubelet")
            await assert_connected(b"duringduring")
            await eventually_async(lambda: "leftover-partitions-healed" in platform.log("kubelet"))
            now = await kube.get("pods", "talker", "tiphys")
            assert now["status"]["containerStatuses"][0]["restartCount"] == 0
            assert ANNOTATION not in (now["metadata"].get("annotations") or {})


@pytest.mark.variation
async def test_unenforced_policy_produces_an_event(platform: Cluster) -> None:
    async with Kube.from_home(platform.home) as kube:
        await kube.wait_ready()
        rule: list[Any] = [{"from": [{"podSelector": {}}]}]
        await kube.create("networkpolicies", policy("open", {"who": "all"}, ingress=rule))

        async def event_message() -> str:
            events = await kube.list("events", "tiphys")
            return next((e["message"] for e in events if e["reason"] == "NotEnforced"), "")

        assert (await eventually_async(event_message, "an Event")).endswith("it has rules for ingress.")


def test_only_deny_all_policies_are_enforced() -> None:
    assert not_enforced(policy("a", {})) == ""
    assert not_enforced(policy("a", {}, egress=[])) == ""
    assert "rules for egress" in not_enforced(policy("a", {}, egress=[{}]))
    assert "applies only to Ingress" in not_enforced(policy("a", {}, policyTypes=["Ingress"]))
    assert "applies only to Ingress" in not_enforced(policy("a", {}, policyTypes=[]))
    invalid = {"matchExpressions": [{"key": "who", "operator": "Like", "values": ["x"]}]}
    assert "podSelector is invalid" in not_enforced(policy("a", {}, podSelector=invalid))


def test_only_selected_running_local_pods_are_isolated() -> None:
    def running_pod(uid: str, **extra: Any) -> dict[str, Any]:
        meta = {"name": uid, "namespace": "tiphys", "uid": uid, "labels": {"who": "x"}}
        return {"metadata": meta, "spec": {"nodeName": "node-1"}, "status": {"phase": "Running"}, **extra}

    other = running_pod("other")
    other["metadata"]["namespace"] = "default"
    pods = [
        running_pod("hit"),
        other,
        running_pod("far", spec={"nodeName": "elsewhere"}),
        running_pod("done", status={"phase": "Succeeded"}),
    ]
    assert set(cut_off([policy("a", {"who": "x"})], pods, {"node-1"})) == {"hit"}
    assert cut_off([policy("a", {"who": "y"})], pods, {"node-1"}) == {}
    assert cut_off([policy("a", {"who": "x"}, ingress=[{}])], pods, {"node-1"}) == {}


def test_missing_ptrace_permission_error_names_the_sysctl(tmp_path: Path) -> None:
    if os.geteuid() == 0:  # Root is always allowed to use ptrace, so start a process that runs as another user.
        with socket.create_server(("127.0.0.1", 0)) as listener:
            borrow = f"os.setuid(65534); tcp_md5.borrow({os.getpid()}, {listener.fileno()})"
            program = f"import os; from tiphys.local.kubelet import tcp_md5; {borrow}"
            done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=120)
        assert "sysctl -w kernel.yama.ptrace_scope=0" in done.stderr.splitlines()[-1]
    else:
        with pytest.raises(tcp_md5.CannotPartitionError, match="sysctl -w kernel.yama.ptrace_scope=0"):
            tcp_md5.sockets(1)
    assert PartitionEnforcer(tmp_path).obstacle("0000-uid") == "", "a pod without processes has no obstacle"


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
def test_isolation_is_removed_after_the_enforcer_thread_dies(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program = "import socket, time; s = socket.create_server(('127.0.0.1', 0)); print(s.getsockname()[1], flush=True)"
    mark = {"TIPHYS_ROOT": str(tmp_path / "uid" / "root")}
    command = [sys.executable, "-c", f"{program}; time.sleep(600)"]
    with subprocess.Popen(command, env=mark, stdout=subprocess.PIPE, text=True) as child:
        try:
            assert child.stdout is not None
            address = ("127.0.0.1", int(child.stdout.readline()))
            enforcer = PartitionEnforcer(tmp_path)
            enforcer.set({"uid": ""})
            assert enforcer.settle() == {}
            with pytest.raises(TimeoutError):
                socket.create_connection(address, timeout=0.5)
            thread = enforcer._thread
            assert thread is not None
            with monkeypatch.context() as broken:
                broken.setattr(PartitionEnforcer, "_find_processes", lambda *_: 1 / 0)
                thread.join(30)
            assert not thread.is_alive()
            enforcer.set({})
            assert enforcer.settle() == {}
            socket.create_connection(address, timeout=30).close()
            enforcer.close()
        finally:
            child.kill()


def test_dual_stack_socket_can_be_isolated_and_restored() -> None:
    with ExitStack() as stack:
        try:
            listener = stack.enter_context(socket.create_server(("::", 0), family=socket.AF_INET6, dualstack_ipv6=True))
        except OSError:
            pytest.skip("this machine has no IPv6")
        for host in ("127.0.0.1", "::1"):
            near = stack.enter_context(socket.create_connection((host, listener.getsockname()[1]), timeout=10))
            far = stack.enter_context(listener.accept()[0])
            tcp_md5.sign(far, b"key")
            near.sendall(b"x")
            assert select.select([far], [], [], 0.3)[0] == []
            tcp_md5.sign(near, b"key")
            far.settimeout(10)
            assert far.recv(1) == b"x", "sockets with the same key must communicate"
            assert [tcp_md5.unsign(each) for each in (near, far, near, far)] == [True, True, False, False]
            far.sendall(b"y")
            assert near.recv(1) == b"y"


async def test_probes_reach_an_isolated_pod(monkeypatch: pytest.MonkeyPatch) -> None:
    async def reply(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readline()
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        await writer.drain()
        writer.close()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        key = partition.key_of("0000-uid")
        tcp_md5.sign(listener, key)
        address, port = listener.getsockname()
        target = ProbedContainer(address, {"name": "main"}, lambda argv: Launch(argv))
        probes: list[dict[str, Any]] = [{"tcpSocket": {"port": port}}, {"httpGet": {"port": port}}]
        async with await asyncio.start_server(reply, sock=listener):
            for probe in probes:
                assert await check({**probe, "timeoutSeconds": 0.3}, target) == (False, "no response within 0.3 s")
            monkeypatch.setitem(partition.keys, address, key)
            for probe in probes:
                good, seen = await check({**probe, "timeoutSeconds": 30}, target)
                assert good, seen
