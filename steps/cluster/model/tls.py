"""Verifies a cluster's servers with its CA if it has one, and all its other pods with the help of Kubernetes."""

import re
import ssl
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field

from steps.clients.kube.bodies import decode_secret
from steps.clients.mysql.tls import AnyCertificate, Peer, Trust, read_authority, rejection, verifying_context
from steps.cluster.model.client import Kube
from steps.cluster.model.pod_certificates import PodCertificates
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused

CA_KEYS = ("ca.pem", "ca.crt")
"""Keys of the CA Secret, in the order in which the operator tries them."""

_FQDN_ANNOTATION, _FQDN_TEMPLATE = "mysql.oracle.com/fqdn-template", "{service}.{namespace}.svc.{domain}"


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
            raise rejection(
                f"The server at {peer.address} has a certificate for {', '.join(peer.names) or 'no host name'}, not "
                f"for *.{self.service.replace('{domain}', 'DOMAIN')}. {self.advice}"
            )

    @property
    def advice(self) -> str:
        return f"Check the CA in Secret {self.secret}, and the Secret that spec.tlsSecretName of {self.cluster} names."


@dataclass(frozen=True)
class ClusterTrust(Trust):
    """Accepts a cluster's servers and Routers. The operator does not require a Router's certificate to be the CA's."""

    cluster: str
    authority: Authority | None
    pods: PodCertificates = field(compare=False)

    def context(self, is_router: bool) -> ssl.SSLContext:
        return self.authority.context(is_router) if self.authority and not is_router else super().context(is_router)

    def check(self, peer: Peer) -> None:
        if self.authority and not peer.is_router:
            self.authority.check(peer)
        else:
            self.pods.check(peer)

    @property
    def advice(self) -> str:
        if self.authority:
            return self.authority.advice
        return f"If that is a pod of {self.cluster}, turn on TLS there. Otherwise another program has the address."

    def connect[T](self, host: str, port: int, attempt: Callable[[], T]) -> T:
        return self.pods.connect(host, port, attempt)

    def reading_ahead(self) -> AbstractContextManager[object]:
        return self.pods.reading_ahead()

    def through_port_forward(self) -> Trust:
        """Return the rule for a server that the caller itself reaches through a port forward."""
        return self.authority or AnyCertificate()


def authority_of(kube: Kube, cluster: Cluster) -> Authority | None:
    """Return a cluster's CA, or None if it has none. The InnoDBCluster does not have to exist yet.

    Raises:
        Refused: The CA is invalid.
    """
    if cluster.spec.get("tlsUseSelfSigned"):
        return None
    secret = str(cluster.spec.get("tlsCASecretName") or f"{cluster.name}-ca")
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


def service_name(cluster: Cluster, namespace: str) -> str:
    """Return the DNS name that the operator uses for a cluster's servers, without expanding "{domain}"."""
    recorded = cluster.annotations.get(_FQDN_ANNOTATION)
    template = str(recorded or cluster.spec.get("serviceFqdnTemplate") or _FQDN_TEMPLATE)
    return template.replace("{service}", f"{cluster.name}-instances").replace("{namespace}", namespace)
