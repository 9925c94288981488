"""Tests of a cluster with a CA, against a real server that presents different certificates."""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.tls import Peer, UnverifiedPeer
from steps.cluster.health.certificates import check_certificates, check_rejections
from steps.cluster.health.finding import CRITICAL
from steps.cluster.model import tls
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import read_topology
from steps.core.errors import Refused
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT, Server
from tests.help.mysql.tls import SERVICE, Present, cipher, credentials_for, fail_forwards, issued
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


REJECTED = pytest.mark.parametrize(
    ("keys", "reason"),
    [
        (lambda: issued(subject="old", days=-1), "certificate has expired"),
        (lambda: issued(subject="other"), "self.signed certificate in certificate chain"),
        (self_signed, "self.signed certificate"),
        (lambda: issued("db.example.com"), r"it is for db\.example\.com"),
    ],
    ids=["expired", "another CA", "self-signed", "another name"],
)


@pytest.fixture
def login(kube: Kube, present: Present) -> Iterator[Callable[[], Credentials]]:
    """A function that returns the login of a cluster whose CA has issued the expired and the misnamed certificate."""
    bundle = f"# Fő CA\n{issued(subject='old', days=-1)['ca.pem']}{issued('db.example.com')['ca.pem']}"
    kube.create("secrets", object_of("Secret", "company-ca", stringData={"ca.crt": bundle}))
    yield lambda: credentials_for(kube, tlsCASecretName="company-ca")
    kube.delete("secrets", "company-ca")


@REJECTED
@pytest.mark.quick_cases("expired")
def test_kubernetes_vouches_for_a_certificate_that_the_ca_rejects(
    server: Server, kube: Kube, present: Present, login: Callable[[], Credentials], keys: Callable, reason: str
) -> None:
    present(keys())
    credentials = login()
    assert read_topology(ClusterHandle(kube, "demo", credentials)).is_whole
    [finding] = check_rejections(kube.cluster("demo"), credentials, {"demo-0": server.address})
    assert finding.severity == CRITICAL and re.search(rf"rejects the certificate of demo-0 \({reason}\)", finding.seen)


@REJECTED
def test_server_without_either_proof_is_rejected_before_the_login(
    server: Server,
    present: Present,
    login: Callable[[], Credentials],
    keys: Callable,
    reason: str,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    present(keys())
    fail_forwards(monkeypatch)
    # The password is wrong, so the error would be "access denied" if a login were attempted.
    with pytest.raises(UnverifiedPeer, match=rf"kubelet is away.*company-ca rejects it too \({reason}\)"):
        cipher(server, replace(login(), password="wrong"))


@pytest.mark.variation
def test_rejected_certificate_costs_no_further_failed_logins_and_its_renewal_needs_no_kubelet(
    server: Server, kube: Kube, present: Present, monkeypatch: pytest.MonkeyPatch
) -> None:
    present(issued(subject="other"))
    credentials = credentials_for(kube)
    assert cipher(server, credentials)
    with monkeypatch.context() as patch:
        patch.setattr(tls.Authority, "context", lambda *_: pytest.fail("the CA was asked again"))
        assert cipher(server, credentials)
    fail_forwards(monkeypatch)
    present(issued())
    assert cipher(server, credentials)
    assert not list(check_rejections(kube.cluster("demo"), credentials, {"demo-0": server.address}))


@pytest.mark.parametrize("is_self_signed", [True, False])
def test_server_without_tls_is_rejected(server: Server, kube: Kube, present: Present, is_self_signed: bool) -> None:
    present(None)
    credentials = replace(credentials_for(kube, tlsUseSelfSigned=is_self_signed), password="wrong")
    with pytest.raises(Refused, match="Did not log in to demo-0: .*offers no TLS"):
        read_topology(ClusterHandle(kube, "demo", credentials))


def test_credentials_without_a_trust_log_in_nowhere(server: Server) -> None:
    with pytest.raises(Refused, match="Derive its credentials"):
        cipher(server, Credentials(user=ROOT.user, password=ROOT.password))


@pytest.mark.usefixtures("present")
def test_invalid_ca_or_a_deleted_one_locks_nobody_out(server: Server, kube: Kube) -> None:
    kube.create("secrets", object_of("Secret", "garbled", stringData={"ca.pem": "text"}))
    kube.create("secrets", object_of("Secret", "empty", stringData={"ca.pem": ""}))
    for secret in ("demo-secret", "garbled", "empty"):
        assert cipher(server, credentials_for(kube, tlsCASecretName=secret))
        cluster = Cluster({"metadata": {"name": "demo"}, "spec": {"tlsCASecretName": secret}})
        [finding] = check_certificates(kube, cluster, [])
        assert (finding.severity, finding.seen) == (CRITICAL, f"Secret {secret} has no valid CA certificate")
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
        with suppress(tls.RejectedByAuthority):
            authority.check(Peer.of(sock, "address", is_router=False))
            return True
        return False

    common_name = ((("commonName", name),),)
    assert accepts(subjectAltName=(("DNS", name),)) == accepts(subject=common_name) == accepted
    assert not accepts(subject=common_name, subjectAltName=(("DNS", "db.example.com"),))
