"""The administrator credentials of a cluster."""

from contextlib import suppress
from dataclasses import replace

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.pod_certificates import PodCertificates
from steps.cluster.model.resource import Cluster
from steps.cluster.model.tls import ClusterTrust, authority_of
from steps.core.errors import Refused, StepError
from steps.core.own_pod import own_pod


def root_credentials(kube: Kube, cluster: Cluster) -> Credentials:
    """Return the administrator credentials from the Secret that the InnoDBCluster references."""
    name = cluster.root_secret
    values = kube.secret(name)
    if not values.get("rootPassword"):
        raise StepError(
            f"Secret {name} has no key rootPassword (its keys: {', '.join(sorted(values)) or 'none'}). An "
            "InnoDBCluster's Secret must contain rootUser, rootHost and rootPassword."
        )
    first = credentials_for(kube, cluster, values.get("rootUser", "root"), values["rootPassword"])

    def renew(rejected: Credentials) -> str:
        if (rejected.user, rejected.password) == (first.user, first.password):  # Other logins are derived from it.
            with suppress(StepError):
                current = kube.secret(name).get("rootPassword", "")
                return "" if current == first.password else current
        return ""

    return replace(first, renew=renew)


def credentials_for(kube: Kube, cluster: Cluster, user: str, password: str) -> Credentials:
    """Return the credentials for one of a cluster's accounts."""
    pod = own_pod()
    is_same_namespace = pod is not None and pod.namespace == kube.namespace
    pods = PodCertificates(kube, cluster.name, Credentials(user, password))
    try:
        authority = authority_of(kube, cluster)
    except Refused:  # Kubernetes can still vouch for the servers, and the health check reports the invalid CA.
        authority = None
    trust = ClusterTrust(cluster.name, authority, pods)
    return Credentials(user, password, trust, cluster_uid=cluster.uid if is_same_namespace else "")
