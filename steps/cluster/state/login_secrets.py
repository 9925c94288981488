"""Finds the Secrets that `create-database` has created for a cluster, which may be down or gone."""

from steps.clients.kube.api import Object
from steps.clients.kube.bodies import decode_secret
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.cluster.model.application_account import ACCOUNT, service_host
from steps.cluster.model.handle import ClusterHandle

_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def login_secrets(cluster: ClusterHandle) -> list[str]:
    """Return the names of a cluster's login Secrets, also of unfinished ones. This needs the right to list Secrets."""
    return sorted(name_of(secret) for secret in cluster.kube.each("secrets") if _is_login_of(cluster, secret))


def _is_login_of(cluster: ClusterHandle, secret: Object) -> bool:
    meta = Meta(secret)
    if meta.annotations.get(ACCOUNT, "").partition("/")[0] != cluster.name:
        return False
    # The annotation also survives in a copy of the Secret, and if someone points it at a successor.
    is_copy = _APPLIED in meta.annotations or bool(meta.owners)
    leads_to_cluster = decode_secret(secret).get("host") == service_host(cluster.name, cluster.namespace)
    return leads_to_cluster and not is_copy
