"""Verifies a cluster's pods. Either proof is enough: a certificate from the cluster's CA, or the word of Kubernetes."""

import re
import ssl
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from dataclasses import dataclass, field
from functools import cache

lazy import mysql.connector

from steps.clients.kube.bodies import decode_secret
from steps.clients.mysql.connection import ROUTER_PORTS
from steps.clients.mysql.tls import (
    REJECTIONS,
    Peer,
    Trust,
    UnknownCertificate,
    Verified,
    read_authority,
    rejection,
    verifying_context,
)
from steps.cluster.model.certificate_records import note_verified
from steps.cluster.model.client import Kube
from steps.cluster.model.pod_certificates import PodCertificates
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.core.log import log

CA_KEYS = ("ca.pem", "ca.crt")
"""Keys of the CA Secret, in the order in which the operator tries them."""

_FQDN_ANNOTATION, _FQDN_TEMPLATE = "mysql.oracle.com/fqdn-template", "{service}.{namespace}.svc.{domain}"


class RejectedByAuthority(Exception):
    """Ends a connection before the login, because the CA does not vouch for the peer. The message is the reason."""


@dataclass(frozen=True)
class Authority(Trust):
    """Accepts the servers that have a certificate from a cluster's CA.

    Attributes:
        secret: Name of the Secret that contains the CA.
        certificates: The CA certificates in PEM format.
        service: DNS name of the servers' headless Service. "{domain}" stands for the Kubernetes cluster's domain.
    """

    cluster: str
    secret: str
    certificates: str = field(repr=False)
    service: str

    def context(self, is_router: bool) -> ssl.SSLContext:
        # Steps connect to members by IP address, so `check` compares the names instead.
        return verifying_context(self.certificates)

    def check(self, peer: Peer) -> None:
        """Require the DNS name of any of the cluster's server pods.

        The operator gives all servers the same certificate, so there is no point in checking for a specific pod. Any
        cluster domain is accepted, because the Kubernetes API does not expose the actual domain.
        """
        service = r"[a-z0-9.-]+".join(map(re.escape, self.service.split("{domain}")))
        pattern = re.compile(rf"(\*|{re.escape(self.cluster)}-(\d+|\*))\.{service}", re.IGNORECASE)
        if not any(map(pattern.fullmatch, peer.names)):
            raise RejectedByAuthority(f"it is for {', '.join(peer.names) or 'no host name'}")

    def handshake_error(self, peer: str, reason: str) -> Exception:
        return RejectedByAuthority(reason)

    @property
    def advice(self) -> str:
        return f"Check the certificate and the key in the Secret that spec.tlsSecretName of {self.cluster} names."


@dataclass(frozen=True)
class ClusterTrust(Trust):
    """Accepts a cluster's servers and Routers. The operator does not require a Router's certificate to be the CA's.

    Attributes:
        rejections: The reason why the CA rejects a server's certificate, by the server's address.
    """

    cluster: str
    authority: Authority | None
    pods: PodCertificates = field(compare=False)
    rejections: dict[str, str] = field(default_factory=dict, compare=False)

    def check(self, peer: Peer) -> None:
        self.pods.check(peer)

    def connect[T: Verified](self, host: str, port: int, attempt: Callable[[Trust], T]) -> T:
        authority = self.authority
        if authority is None or port in ROUTER_PORTS:
            return self.pods.connect(host, port, attempt)
        try:
            return self.pods.connect(host, port, lambda _: self._with_either_proof(authority, host, attempt))
        except mysql.connector.Error as error:
            if error.errno not in REJECTIONS or host not in self.rejections:
                raise
            message = f"{error.msg} The CA in Secret {authority.secret} rejects it too ({self.rejections[host]})."
            raise rejection(message, error.errno) from None

    def _with_either_proof[T: Verified](self, authority: Authority, host: str, attempt: Callable[[Trust], T]) -> T:
        """Ask the CA first, except for a certificate that it has rejected before. That would be a failed login."""
        if host in self.rejections:
            with suppress(UnknownCertificate):
                return attempt(self.pods)
        try:
            connection = attempt(authority)
        except RejectedByAuthority as error:
            self.rejections[host] = str(error)
            _log_once(self.cluster, host, str(error))
            return attempt(self.pods)
        self.rejections.pop(host, None)
        note_verified(self.pods.server_at(host), connection.peer.fingerprint)
        return connection

    def reading_ahead(self) -> AbstractContextManager[object]:
        return self.pods.reading_ahead()


@cache
def _log_once(cluster: str, address: str, reason: str) -> None:
    log("certificate-invalid", cluster=cluster, address=address, why=reason)


def authority_of(kube: Kube, cluster: Cluster) -> Authority | None:
    """Return a cluster's CA, or None if it has none. The InnoDBCluster does not have to exist yet.

    Raises:
        Refused: The CA is invalid.
    """
    if cluster.spec.get("tlsUseSelfSigned"):
        return None
    secret = authority_secret(cluster)
    # Running servers do not need the Secret, so its deletion must not lock out backups and repairs.
    if (stored := kube.find("secrets", secret)) is None:
        return None
    values = decode_secret(stored)
    try:
        certificates = read_authority(next((values[key] for key in CA_KEYS if key in values), ""))
    except ValueError as error:
        raise Refused(
            f"Secret {secret} must contain the CA of {cluster.name}, but has no valid certificate (its keys: "
            f"{', '.join(sorted(values)) or 'none'}). Store the CA there in PEM format as {' or '.join(CA_KEYS)}."
        ) from error
    return Authority(cluster.name, secret, certificates, service_name(cluster, kube.namespace))


def authority_secret(cluster: Cluster) -> str:
    return str(cluster.spec.get("tlsCASecretName") or f"{cluster.name}-ca")


def service_name(cluster: Cluster, namespace: str) -> str:
    """Return the DNS name that the operator uses for a cluster's servers, without expanding "{domain}"."""
    recorded = cluster.annotations.get(_FQDN_ANNOTATION)
    template = str(recorded or cluster.spec.get("serviceFqdnTemplate") or _FQDN_TEMPLATE)
    return template.replace("{service}", f"{cluster.name}-instances").replace("{namespace}", namespace)
