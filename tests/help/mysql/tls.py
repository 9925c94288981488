"""Makes the shared MySQL server present different certificates."""

import functools
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from steps.clients.mysql.connection import SERVER_PORT, Credentials, close, query, session
from steps.clients.mysql.tls import AnyCertificate
from steps.cluster.model import certificate_records, credentials, pod_certificates
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster
from tests.help.certificates import PEM, certificate
from tests.help.cluster.group_cluster import make_pod
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, Server
from tiphys.local.api.errors import ApiError
from tiphys.local.apiserver import server as api_server

SERVICE = "demo-instances.tiphys.svc.cluster.local"
Present = Callable[[dict[str, str] | None], None]


@functools.cache
def issued(name: str = f"*.{SERVICE}", subject: str = "demo", days: int = 1) -> dict[str, str]:
    """Return the files of a new CA and of a certificate for the DNS name."""
    ca_key, key = (ec.generate_private_key(ec.SECP256R1()) for _ in range(2))
    issuer, names = f"{subject}-ca", x509.SubjectAlternativeName([x509.DNSName(name)])
    files = {
        "ca.pem": certificate(issuer, issuer, ca_key, ca_key, (x509.BasicConstraints(True, None), True), days=days),
        "tls.crt": certificate(subject, issuer, key, ca_key, (names, False), days=days),
        "tls.key": key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()),
    }
    return {file: content.decode() for file, content in files.items()}


def write_files(folder: Path, keys: dict[str, str] | None) -> list[Path]:
    """Write the CA, the certificate and the key, and return their paths. Without `keys`, the files are empty."""
    paths = [folder / name for name in ("ca.pem", "tls.crt", "tls.key")]
    for path in paths:
        path.write_text(keys[path.name] if keys else "")
    return paths


def forget_certificates() -> None:
    """Make this process as ignorant as a new step."""
    pod_certificates._knowledge_of.cache_clear()
    certificate_records._verified.clear()


def fail_forwards(monkeypatch: pytest.MonkeyPatch, status: int = 500) -> None:
    """Make the API server in this process fail all port forwards."""

    async def fail(*_: Any) -> None:
        raise ApiError(status, "Failure", "the kubelet is away")

    monkeypatch.setattr(api_server, "handle_port_forward", fail)


@pytest.fixture
def any_certificate(monkeypatch: pytest.MonkeyPatch) -> None:
    """Accept every server, for a test whose fake of Kubernetes has neither a CA nor port forwards."""
    for name in ("authority_of", "PodCertificates", "ClusterTrust"):
        monkeypatch.setattr(credentials, name, lambda *_: AnyCertificate())


@pytest.fixture
def present(server: Server, kube: Kube, tmp_path: Path) -> Iterator[Present]:
    """Yield a function that sets the server's certificate, or disables TLS if given None. The cluster has a CA."""
    if kube.find("innodbclusters", "demo") is None:
        kube.create("secrets", object_of("Secret", "demo-secret", stringData={"rootPassword": ROOT.password}))
        kube.create("secrets", object_of("Secret", "demo-ca", stringData={"ca.pem": issued()["ca.pem"]}))
        spec = {"secretName": "demo-secret", "instances": 1}
        kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", spec=spec))
        make_pod(kube, "demo-0", server.address, "mysqld", "mysql", "node-0")
    admin = server.connect()
    original = query(admin, "SELECT @@ssl_ca, @@ssl_cert, @@ssl_key")[0]

    def load(*files: str) -> None:
        query(admin, "SET GLOBAL ssl_ca = %s, GLOBAL ssl_cert = %s, GLOBAL ssl_key = %s", files)
        query(admin, "ALTER INSTANCE RELOAD TLS NO ROLLBACK ON ERROR")

    forget_certificates()
    yield lambda keys: load(*map(str, write_files(tmp_path, keys)))
    load(*original)
    close(admin)
    forget_certificates()


def credentials_for(kube: Kube, **spec: Any) -> Credentials:
    cluster = kube.cluster("demo")
    return root_credentials(kube, Cluster({**cluster, "spec": {**cluster.spec, **spec}}))


def cipher(server: Server, login: Credentials, **options: Any) -> str:
    with session(server.address, SERVER_PORT, login, **options) as connection:
        return str(query(connection, "SHOW SESSION STATUS LIKE 'Ssl_cipher'")[0][1])
