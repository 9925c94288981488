"""Removes the records that allow a deletion, if their cluster has left the state that they describe."""

from collections.abc import Sequence

from steps.cluster.destruction.deletion_record import clusters_with_records, withdraw_record
from steps.cluster.destruction.removal_record import returned_servers, write_removal
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster


def withdraw_deletions(kube: Kube) -> None:
    """Remove the record from claims on which a cluster lives again, as after a sync."""
    for name in clusters_with_records(kube):
        cluster = ClusterHandle(kube, name)
        resource = cluster.find()  # A run writes its record under the lock, so this must be read after the claims.
        if resource and not resource.is_being_deleted and cluster_lock.read_annotation(resource) is None:
            withdraw_record(cluster)


def withdraw_removals(kube: Kube, clusters: Sequence[Cluster]) -> None:
    """Remove the record of each removed server that someone has added again by changing the spec."""
    for resource in clusters:
        if cluster_lock.read_annotation(resource) is None:
            for pod in returned_servers(resource):
                write_removal(ClusterHandle(kube, resource.name), pod, None)
