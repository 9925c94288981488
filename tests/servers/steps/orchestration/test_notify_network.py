"""Tests of notifications through a proxy and to servers with a private CA, all on loopback."""

import base64
import os
import socketserver
import ssl
import threading
from contextlib import contextmanager

import pytest

from steps.core.errors import StepError
from steps.orchestration.notify import state
from steps.orchestration.notify.message import Message
from steps.orchestration.notify.network import applied
from steps.orchestration.notify.senders import NotSent, sender_for
from steps.orchestration.notify.settings import Network
from steps.runbooks.notify_test.step import notify_test
from steps.runbooks.reap.step import reap
from tests.help.certificates import Authority
from tests.help.http_server import Quiet
from tests.help.orchestration.notify import receiving, secret

MESSAGE = Message("key", "failure", "Title", "CERTIFICATE_VERIFY_FAILED error=404", "2026-11-21T12:00:00Z", "db")


@pytest.fixture(autouse=True)
def no_inherited_proxy(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)


@pytest.fixture(scope="module")
def certificate(tmp_path_factory):
    folder = tmp_path_factory.mktemp("tls")
    authority = Authority(folder)
    for source, name in zip(
        (authority.file, *authority.issue("server", "127.0.0.1")), ("ca", "crt", "key"), strict=True
    ):
        source.rename(folder / name)
    return folder


class Web(Quiet):
    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.send_response(200)
        self.end_headers()

    do_GET = do_POST


class Smtp(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 test\r\n")
        for line in self.rfile:
            if line.upper().startswith(b"DATA"):
                self.wfile.write(b"354 go\r\n")
                list(iter(self.rfile.readline, b".\r\n"))
            self.wfile.write(b"221 bye\r\n" if line.upper().startswith(b"QUIT") else b"250 ok\r\n")


@contextmanager
def serving_tls(handler, certificate):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate / "crt", certificate / "key")
    with socketserver.TCPServer(("127.0.0.1", 0), handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


@pytest.mark.variation
@pytest.mark.parametrize(
    ("handler", "url"),
    [
        (Web, "jsons://127.0.0.1:{}/a"),
        (Web, "pagerduty://key?url=https://127.0.0.1:{}"),
        (Smtp, "mailtos://127.0.0.1:{}?mode=ssl&from=a@example.com&to=b@example.com"),
    ],
)
def test_private_ca_is_trusted_only_if_configured(certificate, handler, url, capsys):
    environment = dict(os.environ)
    with serving_tls(handler, certificate) as port:
        with applied(Network((certificate / "ca").read_text())):
            sender_for(url.format(port)).send(MESSAGE)
        for bundle in ("", "not a certificate"):
            with (
                applied(Network(bundle)),
                pytest.raises(NotSent, match="not signed by a trusted CA; add the CA to ca-"),
            ):
                sender_for(url.format(port)).send(MESSAGE)
    assert "not valid PEM" in capsys.readouterr().err and dict(os.environ) == environment


def test_certificate_for_another_host_is_named(certificate):
    network = Network((certificate / "ca").read_text())
    with serving_tls(Web, certificate) as port, applied(network), pytest.raises(NotSent, match="another host name"):
        sender_for(f"jsons://localhost:{port}/a").send(MESSAGE)


def test_text_of_the_message_is_not_taken_for_the_cause():
    with receiving() as receiver:
        url = receiver.url("/a")
    with pytest.raises(NotSent, match="^no connection, or"):
        sender_for(url).send(MESSAGE)


def test_secret_selects_the_proxy_and_its_exceptions(own_api, capsys):
    with own_api.connect() as kube, receiving() as direct:
        kube.create(
            "configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": state.STATE_CONFIGMAP}}
        )
        target = f"localhost:{direct.port}"
        with receiving() as proxy:
            content = secret(f"json://{target}/far\n{direct.url('/near')}", f"http://{target}/beat")
            values = {"proxy-url": f"user:s3cr3t@127.0.0.1:{proxy.port}\n", "no-proxy": ".svc, 127.0.0.0/8\n"}
            content["data"] |= {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
            kube.create("secrets", content)
            notify_test.function("tiphys", "t")
        assert [path for path, _ in proxy.accepted] == [f"http://{target}/far", f"http://{target}/beat"]
        assert [path for path, _ in direct.accepted] == ["/near"]
        with pytest.raises(StepError) as raised:
            notify_test.function("tiphys", "t")
    results = raised.value.outputs.results
    assert results.count("no connection through the proxy") == 2 and "s3cr3t" not in results + capsys.readouterr().err


def test_reap_sends_its_heartbeat_through_the_proxy(own_api):
    with own_api.connect() as kube, receiving() as proxy, receiving() as direct:
        kube.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "tiphys-drills"}})
        content = secret("", direct.url("/beat", "http"))
        content["data"]["proxy-url"] = base64.b64encode(proxy.url("", "http").encode()).decode()
        kube.create("secrets", content)
        reap.function("tiphys")
    assert [path for path, _ in proxy.accepted] == [direct.url("/beat", "http")] and not direct.accepted
