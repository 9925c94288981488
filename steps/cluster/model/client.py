"""A Kubernetes client that also knows the resources and pods of Oracle's operator."""

import threading
from collections.abc import Callable, Collection, Mapping
from functools import partial
from typing import Any

from steps.clients.kube.api import STANDARD_RESOURCES, KubeApi, Object, open_connection
from steps.clients.kube.connection import Connection
from steps.cluster.model.resource import API_VERSION, Cluster
from steps.core import polling
from steps.core.errors import BadParameters

CLUSTERS, BACKUPS = "innodbclusters", "mysqlbackups"
RESOURCES = STANDARD_RESOURCES | dict.fromkeys([CLUSTERS, BACKUPS], f"/apis/{API_VERSION}")
"""The API group of each resource that the steps use, keyed by the resource's plural name."""

CLUSTER_LABEL = "mysql.oracle.com/cluster"
NO_REPLICA = "mysql.oracle.com/instance-type!=read-replica"
"""Label selector that matches group members but not read replicas.

Operator 9.1.0-2.2.2 labels members as `group-member` (cluster_objects.py), but older operators do not set the label.
The selector therefore uses `!=`, which also matches pods without the label.
"""
_CACHE_SECONDS = 30.0


class Kube(KubeApi):
    """A thread-safe client for the clusters and other objects of one namespace. Create one with `connect`."""

    resources = RESOURCES

    def cluster(self, name: str) -> Cluster:
        """Return an InnoDBCluster by name.

        Raises:
            BadParameters: The cluster does not exist. The message lists the clusters that do.
        """
        if (cluster := self.find_cluster(name)) is not None:
            return cluster
        names = [other.name for other in self.clusters()]
        existing = f"Available clusters: {', '.join(names)}" if names else "Run deploy-cluster to create one"
        raise BadParameters(f"Namespace {self.namespace} has no InnoDBCluster {name!r}. {existing}.")

    def find_cluster(self, name: str) -> Cluster | None:
        """Return an InnoDBCluster by name, or None if it does not exist."""
        found = self.find(CLUSTERS, name)
        return None if found is None else Cluster(found)

    def clusters(self, labels: str = "") -> list[Cluster]:
        """Return the InnoDBClusters that match a label selector, sorted by name."""
        return [Cluster(item) for item in self.all(CLUSTERS, labels)]

    def patch_cluster(self, name: str, patch: Mapping[str, Any], *, resource_version: str | None = None) -> Cluster:
        """Apply a JSON merge patch to an InnoDBCluster, as `patch` does, and return the result."""
        return Cluster(self.patch(CLUSTERS, name, patch, resource_version=resource_version))

    def servers(self, cluster: str) -> list[Object]:
        """Return the pods of a cluster's group members, sorted by name. Read replicas are excluded."""
        return self.all("pods", f"{CLUSTER_LABEL}={cluster},component=mysqld,{NO_REPLICA}")

    def routers(self, cluster: str) -> list[Object]:
        """Return the pods of a cluster's Routers, sorted by name."""
        return self.all("pods", f"{CLUSTER_LABEL}={cluster},component=mysqlrouter")

    def caching(self, only: Collection[tuple[str, ...]] | None = None) -> Kube:
        """Return a client that reuses each object or list for 30 seconds. Its callers must not change them.

        Args:
            only: The reads to reuse, each as all arguments of `get` or `all`. The default is all reads.
        """
        kube = _CachingKube(self._connection, self.namespace)
        kube.only = only
        return kube


class _CachingKube(Kube):
    only: Collection[tuple[str, ...]] | None = None

    def __init__(self, connection: Connection, namespace: str) -> None:
        super().__init__(connection, namespace)
        self._answers: dict[tuple[str, ...], tuple[float, Any]] = {}
        self._lock = threading.Lock()

    def get(self, resource: str, name: str) -> Object:
        return self._reuse((resource, name), partial(super().get, resource, name))

    def all(self, resource: str, labels: str = "", fields: str = "") -> list[Object]:
        return self._reuse((resource, labels, fields), partial(super().all, resource, labels, fields))

    def _reuse[Answer](self, key: tuple[str, ...], read: Callable[[], Answer]) -> Answer:
        if self.only is not None and key not in self.only:
            return read()
        with self._lock:
            if key in self._answers and polling.now() > self._answers[key][0]:
                del self._answers[key]  # Free a long list before its successor is read.
            if key not in self._answers:
                fresh = read()
                self._answers[key] = (polling.now() + _CACHE_SECONDS, fresh)
            answer: Answer = self._answers[key][1]
            return answer


def connect(namespace: str) -> Kube:
    """Return a client for `namespace`. It uses KUBECONFIG if that is set, and otherwise the pod's service account.

    Raises:
        BadParameters: Neither is available, or the kubeconfig is invalid.
    """
    return Kube(open_connection(), namespace)
