"""Checks the certificates in a cluster's Secrets, and that the servers have loaded theirs."""

from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from cryptography import x509

from steps.clients.kube.errors import NotFound
from steps.cluster.health.finding import CRITICAL, WARNING, Finding, first, unknown
from steps.cluster.health.servers import CERTIFICATE_NOW, CERTIFICATE_SOON, answering
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.model.tls import CA_KEYS
from steps.cluster.state.facts.values import Server
from steps.core.documents import lookup
from steps.core.errors import StepError

_CHECK = "certificates"


def check_certificates(kube: Kube, cluster: Cluster, servers: Sequence[Server]) -> list[Finding]:
    if cluster.spec.get("tlsUseSelfSigned"):
        return []
    try:
        return list(_findings(kube, cluster, servers))
    except StepError as error:
        return [unknown(_CHECK, str(error))]


def _findings(kube: Kube, cluster: Cluster, servers: Sequence[Server]) -> Iterator[Finding]:
    """The default names of the Secrets are the operator's (cluster_api.py, 9.3)."""
    server_secret = cluster.spec.get("tlsSecretName") or f"{cluster.name}-tls"
    router_secret = lookup(cluster.spec, "router", "tlsSecretName") or f"{cluster.name}-router-tls"
    ca_secret = cluster.spec.get("tlsCASecretName") or f"{cluster.name}-ca"
    if chain := _read(kube, server_secret, ["tls.crt"]):
        yield from _not_loaded(chain[0], server_secret, servers)
    if cluster.router_count and (routers := _read(kube, router_secret, ["tls.crt"])):
        yield from _expiring("the Routers' certificate", router_secret, routers[0].not_valid_after_utc)
    if bundle := _read(kube, ca_secret, CA_KEYS):
        # A bundle can also contain a CA that has been replaced, or one that is not in use yet.
        issuers = [each for each in bundle if chain and each.subject == chain[-1].issuer]
        until = max(each.not_valid_after_utc for each in issuers or bundle)
        yield from _expiring("the CA's certificate", ca_secret, until)


def _read(kube: Kube, secret: str, keys: Sequence[str]) -> list[x509.Certificate]:
    try:
        values = kube.secret(secret)
        return x509.load_pem_x509_certificates(next((values[key] for key in keys if key in values), "").encode())
    except NotFound:
        return []
    except ValueError as error:
        raise StepError(f"Secret {secret} has no valid certificate in {' or '.join(keys)}") from error


def _not_loaded(stored: x509.Certificate, secret: str, servers: Sequence[Server]) -> Iterator[Finding]:
    """Compare the expiry times, to the second. The operator's sidecar only logs a reload that has failed."""
    if stale := [each.pod for each in answering(servers) if each.certificate_until != stored.not_valid_after_utc]:
        seen = f"the certificate of {first(stale)} is not the one in Secret {secret}"
        action = (
            "if the Secret is more than a few minutes old, run ALTER INSTANCE RELOAD TLS on each of those members, "
            "which loads the certificate or shows why it cannot"
        )
        yield Finding(_CHECK, WARNING, seen, "the renewal has not taken effect", action)


def _expiring(subject: str, secret: str, until: datetime) -> Iterator[Finding]:
    remaining = until - datetime.now(UTC)
    if remaining <= CERTIFICATE_SOON:
        severity = CRITICAL if remaining <= CERTIFICATE_NOW else WARNING
        seen = f"{subject} is valid only until {until:%Y-%m-%d}"
        impact = "clients that verify it cannot connect after that"
        yield Finding(_CHECK, severity, seen, impact, f"renew it in Secret {secret}")
