"""The pods that the operator creates for a cluster's members and read replicas."""

from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import server_addresses


def expected_addresses(kube: Kube, cluster: Cluster) -> tuple[dict[str, str], dict[str, str]]:
    """Return the addresses of the members and of the read replicas, by pod name.

    A pod that the spec requests is included even if it does not exist. Its address is then empty.
    """
    members = {f"{cluster.name}-{ordinal}": "" for ordinal in range(cluster.server_count)}
    members |= server_addresses(kube.servers(cluster.name))
    replicas = {
        f"{cluster.name}-{group['name']}-{ordinal}": ""
        for group in cluster.spec.get("readReplicas") or []
        for ordinal in range(int(group.get("instances", 1)))
    }
    replicas |= server_addresses(kube.all("pods", f"{CLUSTER_LABEL}={cluster.name},component=mysqld"))
    return members, {pod: address for pod, address in replicas.items() if pod not in members}
