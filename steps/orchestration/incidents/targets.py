"""Finds the cluster of a pod or StatefulSet by name alone, because the pod or StatefulSet may no longer exist."""

import re
from collections.abc import Iterable

from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.model.operator.names import ROUTER_POD
from steps.cluster.model.resource import Cluster

INCIDENTS_LABEL = "tiphys.dev/incidents"
"""InnoDBCluster label that, if set to "on", enables incident reports for server failures and unexpected failovers."""


def cluster_of(clusters: Iterable[Cluster], pod: str, statefulset: str = "") -> Cluster | None:
    """Return the InnoDBCluster that owns the given pod or StatefulSet, or None.

    Clusters are matched by name: pod db-1 belongs to cluster db, and pod db-1-0 to cluster db-1. If the pod matches no
    cluster, the StatefulSet is tried, because the `pod` label of a StatefulSet alert may refer to the exporter's pod.
    """
    by_name = {cluster.name: cluster for cluster in clusters}
    by_statefulset = {
        f"{name}-{replicas.get('name')}": cluster
        for name, cluster in by_name.items()
        for replicas in cluster.spec.get("readReplicas") or []
    } | by_name
    if (server := re.fullmatch(r"(.+)-[0-9]+", pod)) and server[1] in by_statefulset:
        return by_statefulset[server[1]]
    if (router := ROUTER_POD.fullmatch(pod)) and router[1] in by_name:
        return by_name[router[1]]
    return by_statefulset.get(statefulset)


def why_excluded(cluster: Cluster) -> str:
    """Return why a cluster is excluded from event-triggered runs, or an empty string if it is not excluded."""
    if cluster.is_being_deleted:
        return "the cluster is being deleted"
    if SCRATCH_LABEL in cluster.labels:
        return "it is the scratch cluster of a verification"
    return ""
