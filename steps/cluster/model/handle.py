"""The handle with which steps reach one cluster."""

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.resource import Cluster


class ClusterHandle:
    """A cluster's name, with a Kubernetes client and an account on its servers. The cluster does not have to exist.

    Each method reads the current state again. In a message, a handle appears as the cluster's name.

    Args:
        credentials: The account. If it is omitted, `find_credentials` supplies it when it is first needed.
        find_credentials: By default, it reads the administrator's Secret.

    Attributes:
        renew_lease: Extends the cluster lock, if `hold_lock` holds it with this handle. Waits call it on progress.
    """

    def __init__(
        self,
        kube: Kube,
        name: str,
        credentials: Credentials | None = None,
        *,
        find_credentials: Callable[[], Credentials] | None = None,
    ) -> None:
        self.kube = kube
        self.name = name
        self.renew_lease: Callable[[], None] = lambda: None
        self._find_credentials = find_credentials or self._root_credentials
        if credentials is not None:
            self.credentials = credentials

    def __str__(self) -> str:
        return self.name

    @property
    def namespace(self) -> str:
        return self.kube.namespace

    @cached_property
    def credentials(self) -> Credentials:
        return self._find_credentials()

    def with_credentials(self, credentials: Credentials) -> ClusterHandle:
        """Return a handle for the same cluster that logs in with another account."""
        other = ClusterHandle(self.kube, self.name, credentials)
        other.renew_lease = self.renew_lease
        return other

    def read(self) -> Cluster:
        """Return the InnoDBCluster, or raise BadParameters if it does not exist."""
        return self.kube.cluster(self.name)

    def find(self) -> Cluster | None:
        return self.kube.find_cluster(self.name)

    def patch(self, patch: Mapping[str, Any], *, resource_version: str | None = None) -> Cluster:
        """Apply a JSON merge patch to the InnoDBCluster, and return the result."""
        return self.kube.patch_cluster(self.name, patch, resource_version=resource_version)

    def servers(self) -> list[Object]:
        return self.kube.servers(self.name)

    def routers(self) -> list[Object]:
        return self.kube.routers(self.name)

    def _root_credentials(self) -> Credentials:
        return root_credentials(self.kube, self.read())
