"""Tests of the drill's HTTP clients against servers with correct, failed, late, partial or missing responses."""

import asyncio
import gc
import socket
import ssl
import struct
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, cast

import pytest

from steps.core.errors import Refused
from steps.drills.workload.app_endpoint import AppEndpoint
from steps.drills.workload.clock import Clock
from steps.drills.workload.http_clients import ANSWER_SECONDS, HttpClients, Request, require_answers
from tests.help.waiting import eventually

GOOD = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"

Answer = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


@pytest.fixture(autouse=True)
def collect_garbage():
    """Make a connection that was left open fail its own test."""
    yield
    gc.collect()


def responds(data: bytes) -> Answer:
    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        writer.write(data)
        await writer.drain()

    return answer


async def hangs(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await asyncio.sleep(60)


async def drips(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Send one byte at a time forever, so that a per-read timeout never expires."""
    writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 100000\r\n\r\n")
    while True:
        writer.write(b"x")
        await writer.drain()
        await asyncio.sleep(0.02)


async def resets(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    await reader.readuntil(b"\r\n\r\n")
    # With a linger time of 0, closing sends a TCP reset.
    writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    writer.transport.abort()


@contextmanager
def serving(answer: Answer, tls: ssl.SSLContext | None = None) -> Iterator[str]:
    """Run a server on a free port and yield its host:port."""
    loop = asyncio.new_event_loop()
    started, stop, at = threading.Event(), asyncio.Event(), list[str]()

    async def client(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await answer(reader, writer)
        except ConnectionError, asyncio.IncompleteReadError:
            pass
        finally:
            writer.close()

    async def serve() -> None:
        server = await asyncio.start_server(client, "127.0.0.1", 0, ssl=tls)
        at.append("{}:{}".format(*server.sockets[0].getsockname()[:2]))
        started.set()
        await stop.wait()
        server.close()
        others = asyncio.all_tasks() - {cast(Any, asyncio.current_task())}
        for task in others:
            task.cancel()
        await asyncio.gather(*others, return_exceptions=True)

    thread = threading.Thread(target=loop.run_until_complete, args=(serve(),))
    thread.start()
    assert started.wait(10)
    try:
        yield at[0]
    finally:
        loop.call_soon_threadsafe(stop.set)
        thread.join()
        loop.close()


def send_requests(url: str, number: int = 3, answer_seconds: float = 30, **options: Any) -> list[Request]:
    """Return at least `number` completed requests. On a busy machine, others are still pending at the end."""
    clients = HttpClients(AppEndpoint(url, **options), Clock(), interval=0.02, answer_seconds=answer_seconds)
    clients.start()
    eventually(lambda: len(clients.requests) >= number or not clients.is_alive())
    requests = clients.stop()
    assert not clients.died
    assert len({each.start for each in requests}) == len(requests), "each request is recorded once"
    completed = [request for request in requests if request.end is not None]
    assert len(completed) >= number
    return completed


@pytest.mark.variation
@pytest.mark.parametrize(
    ("answer", "good", "kind"),
    [
        (responds(GOOD), True, "HTTP 200"),
        (responds(b"HTTP/1.1 302 Found\r\nLocation: /elsewhere\r\nContent-Length: 0\r\n\r\n"), True, "HTTP 302"),
        (responds(b"HTTP/1.1 500 No\r\nContent-Length: 0\r\n\r\n"), False, "HTTP 500"),
        (responds(b"HTTP/1.1 404 No\r\nContent-Length: 0\r\n\r\n"), False, "HTTP 404"),
        (responds(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok"), False, "the answer broke off"),
        (responds(b"SSH-2.0-OpenSSH_9\r\n"), False, "no HTTP answer"),
        (responds(b""), False, "closed without an answer"),
        (resets, False, "connection reset"),
        (hangs, False, "no whole answer within 2 s"),
        (drips, False, "no whole answer within 2 s"),
    ],
    ids=["200", "302", "500", "404", "half", "ssh", "empty", "reset", "hang", "drip"],
)
def test_each_kind_of_response_is_classified(answer: Answer, good: bool, kind: str) -> None:
    timeout = 2 if answer in (hangs, drips) else 30
    with serving(answer) as at:
        requests = send_requests(f"http://{at}/", answer_seconds=timeout)
    assert {(request.good, request.kind) for request in requests} == {(good, kind)}


def test_refused_connection_and_unresolved_name_are_classified(monkeypatch: pytest.MonkeyPatch) -> None:
    def unknown_name(*_: Any, **__: Any) -> None:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    with serving(responds(GOOD)) as at:
        pass
    assert {r.kind for r in send_requests(f"http://{at}/")} == {"connection refused"}
    monkeypatch.setattr(socket, "getaddrinfo", unknown_name)
    clients = HttpClients(AppEndpoint("http://no-such-host.invalid/"), Clock(), interval=0.05)
    clients.start()
    eventually(lambda: bool(clients.requests))
    assert {r.kind for r in clients.stop() if r.end is not None} == {"the name was not resolved"}


def test_requests_continue_while_the_application_hangs() -> None:
    with serving(hangs) as at:
        clients = HttpClients(AppEndpoint(f"http://{at}/"), Clock(), interval=0.01, answer_seconds=30)
        clients.start()
        eventually(lambda: len(clients._unanswered) > 1)
        requests = clients.stop()
    assert len(requests) > 1 and all(request.end is None for request in requests), (
        "pending requests do not block new ones"
    )
    assert [r.kind for r in requests[:1]] == ["not answered yet"] and not any(r.good for r in requests)


@pytest.mark.variation
def test_slow_application_has_no_queue_after_a_stall() -> None:
    """Like PHP, the application has four workers, and also renders the pages whose clients have gone."""
    database, pages = threading.Event(), []

    def render() -> None:
        database.wait()
        time.sleep(0.5)

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"\r\n\r\n")
        pages.append(workers.submit(render))
        await asyncio.wrap_future(pages[-1])
        writer.write(GOOD)

    database.set()
    with ThreadPoolExecutor(4) as workers, serving(answer) as at:
        clock = Clock()
        clients = HttpClients(AppEndpoint(f"http://{at}/"), clock)
        clients.start()
        try:
            eventually(lambda: len(clients.requests) >= 3)
            database.clear()
            eventually(lambda: sum(not request.good for request in clients.requests) >= 3)
            assert sum(not page.done() for page in pages) <= 4
            database.set()
            resumed = clock()
            eventually(lambda: sum(request.start > resumed for request in clients.requests) >= 3)
        finally:
            database.set()
            requests = clients.stop()
    assert all(request.good for request in requests if request.start > resumed and request.end)
    assert len({request.start for request in requests}) == len(requests), "a late response is not recorded"


def test_connection_is_closed_if_the_server_ignores_the_tls_shutdown(tmp_path: Path) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(self_signed(tmp_path))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        clients = HttpClients(AppEndpoint(f"https://127.0.0.1:{listener.getsockname()[1]}/", verify_tls=False), Clock())
        clients.start()
        with tls.wrap_socket(listener.accept()[0], server_side=True) as peer:
            peer.recv(4096)
            peer.sendall(GOOD)
            eventually(lambda: clients.requests)
            assert clients.stop()[0].good
            clients.join()


def test_requests_after_the_end_of_the_measurement_are_dropped() -> None:
    with serving(responds(GOOD)) as at:
        clients = HttpClients(AppEndpoint(f"http://{at}/"), Clock(), interval=0.01)
        clients.start()
        eventually(lambda: len(clients.requests) >= 3)
        until = clients._clock()
        seen = len(clients.requests)
        eventually(lambda: len(clients.requests) >= seen + 3 and clients.requests[-1].start > until)
        requests = clients.stop(until)
    assert len(requests) >= 3 and requests[-1].start <= until < max(each.start for each in clients.requests)


def test_service_address_is_used_with_the_original_host_header() -> None:
    seen = []

    async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        seen.append((await reader.readuntil(b"\r\n\r\n")).decode())
        writer.write(GOOD)

    with serving(answer) as at:
        host, _, port = at.partition(":")
        assert all(r.good for r in send_requests(f"http://shop:{port}/a?b=1", address=host))
    assert seen[0].startswith("GET /a?b=1 HTTP/1.1") and f"Host: shop:{port}" in seen[0]
    assert "Cookie" not in seen[-1]


def test_certificate_is_verified_unless_disabled(tmp_path: Path) -> None:
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(self_signed(tmp_path))
    with serving(responds(GOOD), tls) as at:
        assert {r.kind for r in send_requests(f"https://{at}/")} == {"the TLS certificate was refused"}
        assert {r.kind for r in send_requests(f"https://{at}/", verify_tls=False)} == {"HTTP 200"}


def test_drill_is_refused_if_the_application_is_unhealthy() -> None:
    with serving(responds(GOOD)) as at:
        assert "responds (HTTP 200 in" in require_answers(AppEndpoint(f"http://{at}/"))
    bad, silent = responds(b"HTTP/1.1 500 No\r\n\r\n"), "no whole answer within 0.3 s"
    for answer, timeout, seen in ((bad, ANSWER_SECONDS, "HTTP 500"), (hangs, 0.3, silent)):
        with serving(answer) as at, pytest.raises(Refused) as refused:
            require_answers(AppEndpoint(f"http://{at}/"), answer_seconds=timeout)
        assert f"3 of 3 requests failed ({seen})" in str(refused.value) and "app-url=none" in str(refused.value)


def self_signed(folder: Path) -> Path:
    from datetime import UTC, datetime, timedelta
    from ipaddress import ip_address

    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import ec

    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name([x509.NameAttribute(x509.OID_COMMON_NAME, "shop")])
    now = datetime.now(UTC)
    names = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    certificate = builder.add_extension(names, critical=False).sign(key, hashes.SHA256())
    file = folder / "both.pem"
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    file.write_bytes(private + certificate.public_bytes(serialization.Encoding.PEM))
    return file
