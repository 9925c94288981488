"""The administrator credentials of a cluster."""

from __future__ import annotations

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.model.tls import trust_for
from steps.core.errors import StepError


def root_credentials(kube: Kube, cluster: Cluster) -> Credentials:
    """Return the administrator credentials from the Secret that the InnoDBCluster references.

    Raises:
        Refused: mysql-tls-verify is on, and the cluster has no usable CA.
    """
    name = cluster.root_secret
    values = kube.secret(name)
    if not values.get("rootPassword"):
        raise StepError(
            f"Secret {name} has no key rootPassword (its keys: {', '.join(sorted(values)) or 'none'}). An "
            "InnoDBCluster's Secret must contain rootUser, rootHost and rootPassword."
        )
    return Credentials(values.get("rootUser", "root"), values["rootPassword"], trust_for(kube, cluster))
