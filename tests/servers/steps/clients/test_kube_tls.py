"""Tests that the Kubernetes client accepts the same API server certificates as kubectl, and no others."""

import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from ipaddress import ip_address
from pathlib import Path
from typing import Any

import pytest
import urllib3
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from steps.clients.kube.errors import Unreachable
from steps.cluster.model import client
from tests.help.certificates import PEM, certificate


class EmptyListHandler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = json.dumps({"items": []}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def kubeconfig(tmp_path: Path) -> Iterator[Path]:
    """A kubeconfig for a server whose CA certificate has only the basicConstraints extension."""
    authority, own = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
    ca = certificate("old", "old", authority, authority, (x509.BasicConstraints(True, None), True))
    address = x509.SubjectAlternativeName([x509.IPAddress(ip_address("127.0.0.1"))])
    files = {name: tmp_path / name for name in ("ca", "crt", "key", "config")}
    files["ca"].write_bytes(ca)
    files["crt"].write_bytes(certificate("api", "old", own, authority, (address, False)))
    plain = serialization.NoEncryption()
    files["key"].write_bytes(own.private_bytes(PEM, serialization.PrivateFormat.PKCS8, plain))
    server = ThreadingHTTPServer(("127.0.0.1", 0), EmptyListHandler)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files["crt"], files["key"])
    server.socket = context.wrap_socket(server.socket, server_side=True)
    thread = threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True)
    thread.start()
    write(files["config"], server.server_port, {"certificate-authority": str(files["ca"])})
    yield files["config"]
    server.shutdown()
    server.server_close()
    thread.join(10)


def write(file: Path, port: int, trust: dict[str, object]) -> None:
    cluster = {"server": f"https://127.0.0.1:{port}", **trust}
    named = {"name": "x", "context": {"cluster": "x", "user": "x"}}
    config_fields = {"apiVersion": "v1", "kind": "Config", "current-context": "x", "contexts": [named]}
    users = [{"name": "x", "user": {"token": "t"}}]
    file.write_text(json.dumps({**config_fields, "clusters": [{"name": "x", "cluster": cluster}], "users": users}))


def listed(config: Path, monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    monkeypatch.setenv("KUBECONFIG", str(config))
    with closing(client.connect("tiphys")) as kube:
        return kube.all("pods")


def test_ca_without_key_usage_is_accepted(kubeconfig: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert listed(kubeconfig, monkeypatch) == []


def test_certificate_from_another_ca_is_rejected(kubeconfig: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    other = certificate("old", "old", key, key, (x509.BasicConstraints(True, None), True))
    (kubeconfig.parent / "ca").write_bytes(other)
    with pytest.raises(Unreachable, match="certificate verify failed|signature"):
        listed(kubeconfig, monkeypatch)


def test_certificate_for_another_host_name_is_rejected(kubeconfig: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    kubeconfig.write_text(kubeconfig.read_text().replace("127.0.0.1", "localhost"))
    with pytest.raises(Unreachable, match="localhost"):
        listed(kubeconfig, monkeypatch)


def test_insecure_skip_tls_verify_disables_verification(kubeconfig: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    port = int(json.loads(kubeconfig.read_text())["clusters"][0]["cluster"]["server"].rpartition(":")[2])
    write(kubeconfig, port, {"insecure-skip-tls-verify": True})
    with pytest.warns(urllib3.exceptions.InsecureRequestWarning):
        assert listed(kubeconfig, monkeypatch) == []


def test_each_connection_has_its_own_tls_context(kubeconfig: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    loaded: list[ssl.SSLContext] = []
    real = ssl.SSLContext.load_verify_locations

    def load(context: ssl.SSLContext, *locations: Any) -> None:
        loaded.append(context)
        real(context, *locations)

    monkeypatch.setattr(ssl.SSLContext, "load_verify_locations", load)
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig))
    with closing(client.connect("tiphys")) as kube:
        kube.all("pods")
        kube.all("pods")  # This opens a second connection, because the server closes each one after its response.
    assert len(loaded) == len(set(loaded)) == 2


def test_kubeconfig_without_a_ca_trusts_the_system_cas(kubeconfig: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    port = int(json.loads(kubeconfig.read_text())["clusters"][0]["cluster"]["server"].rpartition(":")[2])
    write(kubeconfig, port, {})
    with pytest.raises(Unreachable, match="certificate verify failed|issuer"):
        listed(kubeconfig, monkeypatch)
    monkeypatch.setenv("SSL_CERT_FILE", str(kubeconfig.parent / "ca"))
    assert listed(kubeconfig, monkeypatch) == []
