"""Tests of a cluster with a CA, against a real server that presents different certificates."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from mysql.connector import InterfaceError

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.tls import Peer
from steps.cluster.model import tls
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import read_topology
from steps.core.errors import Refused
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, Server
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
    assert read_topology(ClusterHandle(kube, "demo")).is_whole


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        (lambda: issued(subject="other"), r"cannot be verified \(self.signed.* in .*Secret demo-ca"),
        (self_signed, r"cannot be verified \(self.signed certificate\)"),
        (lambda: None, "offers no TLS"),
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
        read_topology(ClusterHandle(kube, "demo"))


def test_self_signed_server_without_tls_is_rejected(server: Server, kube: Kube, present: Present) -> None:
    present(None)
    with pytest.raises(Refused, match="offers no TLS"):
        cipher(server, credentials_for(kube, tlsUseSelfSigned=True))


def test_certificate_with_another_name_is_rejected(server: Server, kube: Kube, present: Present) -> None:
    keys = issued("db.example.com")
    present(keys)
    kube.create("secrets", object_of("Secret", "company-ca", stringData={"ca.crt": f"# Fő CA\n{keys['ca.pem']}"}))
    with pytest.raises(Refused, match=r"certificate for db\.example\.com, not for \*\.demo-instances\.tiphys\.svc"):
        cipher(server, credentials_for(kube, tlsCASecretName="company-ca"))


def test_credentials_without_a_trust_log_in_nowhere(server: Server) -> None:
    with pytest.raises(Refused, match="Derive its credentials"):
        cipher(server, Credentials(user=ROOT.user, password=ROOT.password))


@pytest.mark.usefixtures("present")
def test_invalid_ca_is_refused_and_a_deleted_one_locks_nobody_out(server: Server, kube: Kube) -> None:
    kube.create("secrets", object_of("Secret", "garbled", stringData={"ca.pem": "text"}))
    kube.create("secrets", object_of("Secret", "empty", stringData={"ca.pem": ""}))
    for secret in ("demo-secret", "garbled", "empty"):
        with pytest.raises(Refused, match=f"Secret {secret} must contain the CA of demo, but has no valid"):
            credentials_for(kube, tlsCASecretName=secret)
    assert cipher(server, credentials_for(kube, tlsCASecretName="gone"))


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
    authority = tls.Authority("demo", "demo-ca", "", tls.service_name(cluster, "tiphys"))

    def accepts(**details: Any) -> bool:
        sock = Mock(getpeercert=lambda binary_form=False: b"" if binary_form else details)
        sock.get_unverified_chain.return_value = []
        with suppress(InterfaceError):
            authority.check(Peer.of(sock, "address", is_router=False))
            return True
        return False

    common_name = ((("commonName", name),),)
    assert accepts(subjectAltName=(("DNS", name),)) == accepts(subject=common_name) == accepted
    assert not accepts(subject=common_name, subjectAltName=(("DNS", "db.example.com"),))
