"""Checks the certificates in a cluster's Secrets, that the servers have loaded theirs, and that the CA accepts them."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime, timedelta

from cryptography import x509

from steps.clients.kube.errors import NotFound
from steps.clients.mysql.connection import Credentials
from steps.cluster.health.finding import CRITICAL, WARNING, Finding, first, unknown
from steps.cluster.health.servers import CERTIFICATE_NOW, CERTIFICATE_SOON, answering
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.model.tls import CA_KEYS, ClusterTrust, authority_of, authority_secret
from steps.cluster.state.facts.values import Server
from steps.core.documents import lookup
from steps.core.errors import Refused, StepError

_CHECK = "certificates"
_REJECTED_IMPACT = "clients that verify the servers cannot connect, and a member that restarts cannot rejoin"


def check_certificates(kube: Kube, cluster: Cluster, servers: Sequence[Server]) -> list[Finding]:
    if cluster.spec.get("tlsUseSelfSigned"):
        return []
    try:
        authority_of(kube, cluster)
        return list(_findings(kube, cluster, servers))
    except Refused:
        return [_invalid_authority(cluster)]
    except StepError as error:
        return [unknown(_CHECK, str(error))]


def check_rejections(cluster: Cluster, credentials: Credentials, addresses: Mapping[str, str]) -> Iterator[Finding]:
    """Report the certificates that the CA has rejected when `credentials` were used.

    Args:
        addresses: Pod IP by pod name.
    """
    trust = credentials.trust
    if not isinstance(trust, ClusterTrust) or trust.authority is None:
        return
    ca_secret = trust.authority.secret
    name = f"*.{trust.authority.service.replace('{domain}', 'DOMAIN')}"
    reasons = {pod: trust.rejections[address] for pod, address in addresses.items() if address in trust.rejections}
    for reason in sorted(set(reasons.values())):
        pods = sorted(pod for pod in reasons if reasons[pod] == reason)
        seen = f"the CA in Secret {ca_secret} rejects the certificate of {first(pods)} ({reason})"
        action = (
            f"store a valid certificate for {name} in Secret {_server_secret(cluster)} and its CA in Secret "
            f"{ca_secret}, wait a few minutes, then run ALTER INSTANCE RELOAD TLS on each of those members"
        )
        yield Finding(_CHECK, CRITICAL, seen, _REJECTED_IMPACT, action)


def _invalid_authority(cluster: Cluster) -> Finding:
    seen = f"Secret {authority_secret(cluster)} has no valid CA certificate"
    return Finding(_CHECK, CRITICAL, seen, _REJECTED_IMPACT, f"store the CA there in PEM format as {CA_KEYS[0]}")


def _server_secret(cluster: Cluster) -> str:
    return str(cluster.spec.get("tlsSecretName") or f"{cluster.name}-tls")


def _findings(kube: Kube, cluster: Cluster, servers: Sequence[Server]) -> Iterator[Finding]:
    """The default names of the Secrets are the operator's (cluster_api.py, 9.3)."""
    server_secret = _server_secret(cluster)
    router_secret = lookup(cluster.spec, "router", "tlsSecretName") or f"{cluster.name}-router-tls"
    ca_secret = authority_secret(cluster)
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
    if remaining <= timedelta():
        seen = f"{subject} expired on {until:%Y-%m-%d}"
        yield Finding(_CHECK, CRITICAL, seen, "clients that verify it cannot connect", f"renew it in Secret {secret}")
    elif remaining <= CERTIFICATE_SOON:
        severity = CRITICAL if remaining <= CERTIFICATE_NOW else WARNING
        seen = f"{subject} is valid only until {until:%Y-%m-%d}"
        impact = "clients that verify it cannot connect after that"
        yield Finding(_CHECK, severity, seen, impact, f"renew it in Secret {secret}")
