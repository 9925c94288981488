"""Tests of the verification of self-signed servers and of Routers, with a real server, Router and API server."""

import socket
import struct
import threading
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from ssl import PROTOCOL_TLS_SERVER, SSLContext

import pytest

from steps.clients.kube.errors import Unreachable
from steps.clients.mysql.connection import ROUTER_RW_PORT, SERVER_PORT, query, require_verified_router, session
from steps.clients.mysql.tls import UnverifiedPeer
from steps.cluster.health.members import _judge_unverified
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import credentials_for as login_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from steps.core.errors import Refused, Temporary
from steps.drills.workload.clock import Clock
from steps.drills.workload.write_clients import Endpoint, WorkloadClients
from tests.help.cluster.group_cluster import make_pod
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT
from tests.help.mysql.real_router import real_router
from tests.help.mysql.tls import cipher, credentials_for, fail_forwards, forget_certificates, issued, write_files
from tests.help.mysql.tls import present as present  # Imported as a pytest fixture.
from tests.help.waiting import eventually

pytestmark = pytest.mark.usefixtures("present")
OTHER = f"{own_subnet(86)}.22"


@pytest.fixture
def root(kube):
    return credentials_for(kube, tlsUseSelfSigned=True)


@pytest.fixture
def forwards(monkeypatch):
    """The pod of each port forward, and the name of the thread that opened it."""
    opened, original = [], Kube.open_port_forward

    def record(kube, pod, port):
        opened.append((pod, threading.current_thread().name))
        return original(kube, pod, port)

    monkeypatch.setattr(Kube, "open_port_forward", record)
    return opened


@contextmanager
def pod(kube, name, address, component):
    make_pod(kube, name, address, component, "main", "node-0")
    try:
        yield
    finally:
        kube.delete("pods", name, grace_seconds=0)


@contextmanager
def other_program(folder):
    """Listen at `OTHER` like a server with its own certificate. Yield what each client sent after the handshake."""
    context, received = SSLContext(PROTOCOL_TLS_SERVER), []
    context.load_cert_chain(*write_files(folder, issued(subject="stranger"))[1:])
    options = struct.pack("<xHBHHB10x", 0xFFFF, 255, 2, 0x00BF, 21)
    greeting = b"\n9.7.4\0\1\0\0\0" + b"n" * 8 + options + b"n" * 12 + b"\0caching_sha2_password\0"

    def serve(listener):
        with suppress(OSError):
            while True:
                with listener.accept()[0] as client:
                    client.sendall(struct.pack("<I", len(greeting)) + greeting)
                    client.recv(36, socket.MSG_WAITALL)
                    data = b""
                    with suppress(OSError), context.wrap_socket(client, server_side=True) as encrypted:
                        data = encrypted.recv(1024)
                    received.append(data)

    with socket.create_server((OTHER, SERVER_PORT)) as listener:
        threading.Thread(target=serve, args=(listener,), daemon=True).start()
        yield received
        listener.shutdown(socket.SHUT_RDWR)


def strict_router(folder, server, subject):
    return real_router(folder, OTHER, server.address, subject, "max_connect_errors=3")


def through_router(credentials):
    with session(OTHER, ROUTER_RW_PORT, credentials) as connection:
        return query(connection, "SELECT 1") == [(1,)]


@pytest.mark.parametrize("is_self_signed", [True, False])
def test_other_program_at_a_pods_address_gets_no_login(kube, tmp_path, monkeypatch, is_self_signed):
    root = credentials_for(kube, tlsUseSelfSigned=is_self_signed)
    # The local API server forwards to a pod's address, but a kubelet reaches the real pod.
    original = Kube.open_port_forward
    monkeypatch.setattr(Kube, "open_port_forward", lambda kube, _, port: original(kube, "demo-0", port))
    with pod(kube, "demo-1", OTHER, "mysqld"), other_program(tmp_path) as received:
        topology = read_topology(ClusterHandle(kube, "demo", root))
        handshakes = 2 if is_self_signed else 5
        eventually(lambda: len(received) == handshakes)
        assert not any(received)
    [finding] = _judge_unverified(topology)
    assert topology.primary_pod == "demo-0" and "demo-1: " in finding.seen
    assert "no pod of demo has it, so another program may have that address" in finding.seen


def test_certificate_is_read_once_and_stays_valid_without_the_api_server(server, kube, root, forwards, monkeypatch):
    assert cipher(server, root) and cipher(server, credentials_for(kube, tlsUseSelfSigned=True))
    assert len(forwards) == 1

    def away(*_, **__):
        raise Unreachable("The API server is not responding.")

    forget_certificates()
    of_new_step = credentials_for(kube, tlsUseSelfSigned=True)
    monkeypatch.setattr(Kube, "_answer", away)
    assert cipher(server, root)
    with pytest.raises(UnverifiedPeer, match="API server is not responding"):
        cipher(server, of_new_step)


def test_new_certificate_of_a_pod_is_accepted(server, root, present, forwards):
    assert cipher(server, root)
    present(issued(subject="rebuilt"))
    assert cipher(server, root) and len(forwards) == 2


@pytest.mark.parametrize(
    ("status", "error", "message"),
    [
        (403, Refused, "get and create pods/portforward for pod demo-0"),
        (500, UnverifiedPeer, "certificate of pod demo-0 cannot be read through a port forward .*kubelet is away"),
    ],
)
def test_unreadable_certificate_is_reported_with_its_cause(kube, root, monkeypatch, status, error, message):
    fail_forwards(monkeypatch, status)
    with pytest.raises(error, match=f"Did not log in to demo-0: .*{message}"):
        read_topology(ClusterHandle(kube, "demo", root))


@pytest.mark.variation
def test_runtime_class_is_named_as_the_cause(kube, root, monkeypatch):
    fail_forwards(monkeypatch)
    list_all = Kube.all

    def in_sandbox(kube, resource, *arguments, **options):
        found = list_all(kube, resource, *arguments, **options)
        for each in found if resource == "pods" else ():
            each["spec"]["runtimeClassName"] = "gvisor"
        return found

    monkeypatch.setattr(Kube, "all", in_sandbox)
    with pytest.raises(UnverifiedPeer, match=r"runtime class gvisor.*certificate from a CA"):
        read_topology(ClusterHandle(kube, "demo", root))


def test_rejected_address_is_paused_so_that_the_server_does_not_block_the_host(
    server, root, forwards, fast_clock, monkeypatch
):
    with monkeypatch.context() as patch:
        fail_forwards(patch)
        for _ in range(1000):
            with pytest.raises(UnverifiedPeer):
                cipher(server, root)
            fast_clock.sleep(0.02)
    assert len(forwards) < 30
    fast_clock.sleep(30)
    assert cipher(server, root)


def test_stopped_server_needs_no_port_forward(kube, root, forwards):
    with pod(kube, "demo-1", OTHER, "mysqld"), pytest.raises(Temporary) as raised, session(OTHER, SERVER_PORT, root):
        pass
    assert not isinstance(raised.value, UnverifiedPeer) and not forwards


@pytest.mark.variation
def test_full_server_is_verified_with_only_its_reserved_connection(server, root):
    with ExitStack() as stack:
        admin = stack.enter_context(session(server.address, SERVER_PORT, ROOT))
        [(limit,)] = query(admin, "SELECT @@max_connections")
        stack.callback(query, admin, f"SET GLOBAL max_connections = {limit}")
        for _ in range(10):
            stack.enter_context(session(server.address, SERVER_PORT, ROOT))
        [(_, connected)] = query(admin, "SHOW STATUS LIKE 'Threads_connected'")
        query(admin, f"SET GLOBAL max_connections = {connected}")
        assert cipher(server, replace(root, waits_if_full=True))


@pytest.mark.variation
def test_router_is_verified_also_after_it_is_replaced_and_never_blocks_the_lookups(server, kube, tmp_path):
    root = credentials_for(kube)  # The cluster has a CA, but the Routers' certificates are not from it.
    with strict_router(tmp_path, server, "first"):
        with pytest.raises(UnverifiedPeer, match="no pod of demo has it"):
            require_verified_router(OTHER, root)
        with pod(kube, "demo-router-a", OTHER, "mysqlrouter"):
            for password in [ROOT.password] * 4 + ["wrong"] * 4:
                forget_certificates()
                with login_of(kube, kube.cluster("demo"), "root", password).trust.reading_ahead():
                    pass
            root = credentials_for(kube)
            assert through_router(root)
    with strict_router(tmp_path, server, "second"), pod(kube, "demo-router-b", OTHER, "mysqlrouter"):
        assert through_router(root)


@pytest.mark.variation
def test_test_clients_get_a_new_routers_certificate_without_a_forward_of_their_own(
    server, kube, root, forwards, tmp_path
):
    clients = WorkloadClients("run", Endpoint(OTHER, 1, root), None, Clock(), interval=0.1, writers=1, readers=0)
    clients.start()
    try:
        with strict_router(tmp_path, server, "new"), pod(kube, "demo-router-a", OTHER, "mysqlrouter"):
            uid = kube.get("pods", "demo-router-a")["metadata"]["uid"]
            eventually(lambda: uid in root.trust.pods._known.pods)
            assert through_router(root)
    finally:
        clients.stop()
    assert {thread for name, thread in forwards if name == "demo-router-a"} == {"certificates"}
