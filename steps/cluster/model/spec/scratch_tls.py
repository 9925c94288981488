"""Certificates for scratch clusters. A source cluster's certificate is not valid for a scratch cluster's pods."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

from steps.clients.kube.api import Object
from steps.clients.mysql.tls import is_required
from steps.cluster.model import tls
from steps.cluster.model.resource import Cluster

RESOLV_CONF = Path("/etc/resolv.conf")
LIFETIME = timedelta(days=30)
CLOCK_SKEW = timedelta(hours=1)


def add_certificates(cluster: Cluster, secret: Object, namespace: str) -> None:
    """If `mysql-tls-verify` is on, give a scratch cluster its own CA. `cluster` and `secret` are modified in place.

    The certificates are stored in the same Secret as the root password, so that they are deleted with the cluster.
    """
    if not is_required():
        return
    service = tls.service_name(cluster, namespace)
    names = sorted({f"*.{service.replace('{domain}', domain)}" for domain in _cluster_domains()})
    secret["stringData"].update(issue(cluster.name, names))
    name = secret["metadata"]["name"]
    cluster["spec"].update(tlsUseSelfSigned=False, tlsCASecretName=name, tlsSecretName=name)


def _cluster_domains() -> set[str]:
    """Return the default Kubernetes cluster domain and any cluster domain in this pod's DNS search path."""
    domains = {"cluster.local"}
    with suppress(OSError):
        domains |= {word[4:].rstrip(".") for word in RESOLV_CONF.read_text().split() if word.startswith("svc.")}
    return domains


def issue(subject: str, names: list[str]) -> dict[str, str]:
    """Return Secret data with a new CA certificate and a server certificate for the DNS `names`.

    The CA's private key is discarded.
    """
    from cryptography import x509
    from cryptography.hazmat.primitives import hashes, serialization
    from cryptography.hazmat.primitives.asymmetric import rsa
    from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

    ca_key, key = (rsa.generate_private_key(65537, 2048) for _ in range(2))
    issuer = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, f"{subject}-ca")])
    now = datetime.now(UTC)
    base = (
        x509.CertificateBuilder().issuer_name(issuer).not_valid_before(now - CLOCK_SKEW).not_valid_after(now + LIFETIME)
    )
    authority = (
        base.subject_name(issuer)
        .public_key(ca_key.public_key())
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
    )
    # Allow client authentication too, because a joining member also presents this certificate as a TLS client.
    usage = x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH])
    server = (
        base.subject_name(x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, subject)]))
        .public_key(key.public_key())
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name) for name in names]), critical=False)
        .add_extension(usage, critical=False)
    )
    pem = serialization.Encoding.PEM
    signed = {
        name: builder.serial_number(x509.random_serial_number()).sign(ca_key, hashes.SHA256()).public_bytes(pem)
        for name, builder in (("ca.pem", authority), ("tls.crt", server))
    }
    private = key.private_bytes(pem, serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption())
    return {name: content.decode() for name, content in {**signed, "tls.key": private}.items()}
