"""Tests of mysql-tls-verify against a real server that presents different certificates."""

from __future__ import annotations

import socket
import ssl
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, require_verified_router, session
from steps.clients.mysql.tls import VARIABLE, Trust, host_names, is_required
from steps.cluster.model import tls
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import scratch_tls
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster, root_secret
from steps.cluster.state.topology import read_topology
from steps.core.errors import BadParameters, Refused, StepError
from tests.help.local.apiserver import object_of
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import ROOT, Server
from tests.help.mysql.router import router
from tests.help.mysql.tls import SERVICE, Present, cipher, credentials_for, issued
from tests.help.mysql.tls import present as present  # Imported as a pytest fixture.


def self_signed() -> dict[str, str]:
    """Return the cluster's certificate, signed with its own key."""
    original = x509.load_pem_x509_certificate(issued()["tls.crt"].encode())
    key: Any = serialization.load_pem_private_key(issued()["tls.key"].encode(), None)
    period = original.not_valid_before_utc, original.not_valid_after_utc
    builder = x509.CertificateBuilder(
        original.subject, original.subject, key.public_key(), 1, *period, list(original.extensions)
    )
    pem = builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()
    return {**issued(), "ca.pem": pem, "tls.crt": pem}


def test_certificate_of_the_default_ca_secret_is_accepted(server: Server, kube: Kube, present: Present) -> None:
    present(issued())
    assert cipher(server, credentials_for(kube))
    assert read_topology(kube, "demo").is_whole


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        (lambda: issued(subject="other"), r"cannot be verified with the CA in Secret demo-ca \(self.signed.* in"),
        (self_signed, r"cannot be verified with the CA in Secret demo-ca \(self.signed certificate\)"),
        (lambda: None, "would be reached without TLS"),
    ],
    ids=["another CA", "self-signed", "no TLS"],
)
def test_unverified_server_is_rejected_before_the_login(
    server: Server, kube: Kube, present: Present, keys: Callable[[], dict[str, str] | None], message: str
) -> None:
    present(keys())
    # The password is wrong, so the error would be "access denied" if a login were attempted.
    with pytest.raises(Refused, match=message):
        cipher(server, replace(credentials_for(kube), password="wrong"))
    with pytest.raises(Refused, match=f"Did not log in to demo-0: .*{message}"):
        read_topology(kube, "demo")


def test_any_certificate_is_accepted_while_the_setting_is_off(
    server: Server, kube: Kube, present: Present, monkeypatch: pytest.MonkeyPatch
) -> None:
    present(self_signed())
    monkeypatch.setenv(VARIABLE, " Off ")
    assert cipher(server, credentials_for(kube, tlsUseSelfSigned=True))


@pytest.mark.both_versions
def test_first_login_without_tls_does_not_send_the_password_in_clear_text(server, monkeypatch):
    login = Credentials("uncached", "lönger than the nonce of 20 bytes")
    with session(server.address, SERVER_PORT, ROOT) as connection:
        query(connection, "CREATE USER uncached IDENTIFIED BY %s", [login.password])
    sent, sendall = [], socket.socket.sendall
    monkeypatch.setattr(socket.socket, "sendall", lambda self, data: sent.append(bytes(data)) or sendall(self, data))
    for suffix, message in (("?", "Access denied"), ("?" * 200, "Turn on TLS")):
        with pytest.raises(StepError, match=message):
            cipher(server, replace(login, password=login.password + suffix), tls=False)
        assert b"uncached" in b"".join(sent) and login.password.encode() not in b"".join(sent)
    assert not cipher(server, login, tls=False)


def test_certificate_with_another_name_is_accepted_only_from_a_router(
    server: Server, kube: Kube, present: Present, monkeypatch: pytest.MonkeyPatch
) -> None:
    keys, address = issued("db.example.com"), f"{own_subnet(86)}.21"
    present(keys)
    kube.create("secrets", object_of("Secret", "company-ca", stringData={"ca.crt": f"# Fő CA\n{keys['ca.pem']}"}))
    credentials = credentials_for(kube, tlsCASecretName="company-ca")
    with pytest.raises(Refused, match=r"certificate for db\.example\.com, not for \*\.demo-instances\.tiphys\.svc"):
        cipher(server, credentials)
    other_ca = credentials_for(kube)
    # Turn off TLS verification, because the test Router inherits the environment and must connect without TLS.
    monkeypatch.delenv(VARIABLE)
    with router(address, [server.address]):
        with session(address, 6446, credentials) as connection:
            assert query(connection, "SELECT 1") == [(1,)]
        with pytest.raises(Refused, match=r"the Router at .* cannot be verified.*spec\.router\.tlsSecretName"):
            require_verified_router(address, other_ca)


def test_callers_cannot_opt_out(server: Server, kube: Kube, present: Present) -> None:
    present(issued())
    with pytest.raises(Refused, match="has no CA with which to verify"):
        cipher(server, ROOT)
    with pytest.raises(Refused, match="without TLS"):
        cipher(server, credentials_for(kube), tls=False)


@pytest.mark.usefixtures("present")
def test_cluster_without_a_usable_ca_is_refused(kube: Kube) -> None:
    kube.create("secrets", object_of("Secret", "garbled", stringData={"ca.pem": "text"}))
    kube.create("secrets", object_of("Secret", "empty", stringData={"ca.pem": ""}))
    for spec, message in (
        ({"tlsUseSelfSigned": True}, "demo is configured for self-signed certificates"),
        ({"tlsCASecretName": "gone"}, "Secret gone, .* does not exist"),
        ({"tlsCASecretName": "demo-secret"}, r"has no CA \(its keys: rootPassword\)"),
        ({"tlsCASecretName": "garbled"}, "has no valid PEM certificate"),
        ({"tlsCASecretName": "empty"}, "has no valid PEM certificate"),
    ):
        with pytest.raises(Refused, match=message):
            credentials_for(kube, **spec)


def test_misspelled_setting_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(VARIABLE, "onn")
    with pytest.raises(BadParameters, match="mysql-tls-verify in the ConfigMap tiphys-settings is 'onn'"):
        is_required()


def test_scratch_cluster_is_verified_with_its_own_ca(
    server: Server, kube: Kube, present: Present, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(scratch_tls, "RESOLV_CONF", tmp_path / "resolv.conf")
    scratch_tls.RESOLV_CONF.write_text("search tiphys.svc.corp.test svc.corp.test corp.test\n")
    cluster, secret = new_cluster("verify-a", ClusterRequest(1, 0)), root_secret("verify-a", ROOT.password)
    scratch_tls.add_certificates(cluster, secret, "tiphys")
    kube.create("secrets", secret)
    present(secret["stringData"])
    with session(
        server.address, SERVER_PORT, root_credentials(kube, Cluster(kube.create("innodbclusters", cluster)))
    ) as mysql:
        assert isinstance(mysql._socket.sock, ssl.SSLSocket)
        names = host_names(mysql._socket.sock.getpeercert() or {})
    assert names == [f"*.verify-a-instances.tiphys.svc.{domain}" for domain in ("cluster.local", "corp.test")]


@pytest.mark.parametrize(
    ("name", "template", "accepted"),
    [
        (f"demo-2.{SERVICE}", None, True),
        ("*.DEMO-instances.tiphys.svc.corp.test", None, True),
        ("*.demo-instances.tiphys.mesh.test", "{service}.{namespace}.mesh.test", True),
        (f"*.{SERVICE}", "{service}.{namespace}.mesh.test", False),
        ("*.shop-instances.tiphys.svc.cluster.local", None, False),
        ("*.demo-instances.other.svc.cluster.local", None, False),
        (SERVICE, None, False),
    ],
)
def test_host_name_must_be_that_of_a_server_pod(name: str, template: str | None, accepted: bool) -> None:
    cluster = Cluster({"metadata": {"name": "demo"}, "spec": {"serviceFqdnTemplate": template}})
    trust = Trust("demo", "demo-ca", "", tls.service_name(cluster, "tiphys"))
    common_name = {"subject": ((("commonName", name),),)}
    assert trust.names_a_server({"subjectAltName": (("DNS", name),)}) == trust.names_a_server(common_name) == accepted
    assert not trust.names_a_server({**common_name, "subjectAltName": (("DNS", "db.example.com"),)})
