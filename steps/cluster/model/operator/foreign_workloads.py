"""Finds the objects of other workloads that the operator has taken for those of an existing cluster.

When the InnoDBCluster is deleted, the operator scales the StatefulSet to 0 and deletes the Deployment, without checking
their owners (9.3.0-2.2.4, `on_innodbcluster_delete`).
"""

from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.operator.names import router_deployment, servers_service
from steps.cluster.model.resource import Cluster
from steps.core.documents import lookup


def workload_names(cluster: str) -> list[tuple[str, str]]:
    """Return the kind and name of a cluster's workloads and Services."""
    servers = [("StatefulSet", cluster), ("Service", servers_service(cluster))]
    return [*servers, ("Deployment", router_deployment(cluster)), ("Service", cluster)]


def foreign_workloads(kube: Kube, cluster: Cluster) -> list[tuple[str, str]]:
    """Return the kind and name of each workload or Service that an existing cluster uses in place of its own."""
    foreign = []
    for kind, name in workload_names(cluster.name):
        resource = f"{kind.lower()}s"
        found = kube.find(resource, name)
        if found and not _serves(Meta(found), cluster):
            foreign.append((kind, name))
    return foreign


def _serves(item: Meta, cluster: Cluster) -> bool:
    # The selector counts too, because a tool that restores a namespace can drop the owner references.
    selector = lookup(item, "spec", "selector") or {}
    selects_cluster = selector.get("matchLabels", selector).get(CLUSTER_LABEL) == cluster.name
    return selects_cluster or any(each["uid"] == cluster.uid for each in item.owners)


def deletion_hazard(kube: Kube, cluster: Cluster) -> str:
    """Return a warning if deleting the InnoDBCluster would stop another workload, and otherwise an empty string."""
    endangered = [f"{kind} {name}" for kind, name in foreign_workloads(kube, cluster) if kind != "Service"]
    if not endangered:
        return ""
    return (
        f"Do not delete the InnoDBCluster {cluster.name} while you need the {' and the '.join(endangered)} of another "
        "workload, because the operator would stop that workload too."
    )
