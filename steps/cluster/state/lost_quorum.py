"""Ends a step that would keep the cluster's mutex while it waits for a group that only a repair can bring back."""

from steps.clients.kube.lost_nodes import is_on_lost_node
from steps.clients.kube.pods import name_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from steps.core.advice import check_cluster
from steps.core.errors import StepError
from steps.core.text import join_names


def make_way_for_repair(cluster: ClusterHandle) -> None:
    """Raise StepError, which is not retried, if a server's node is lost and the others have no quorum."""
    lost = [name_of(pod) for pod in cluster.servers() if is_on_lost_node(pod)]
    if lost and not read_topology(cluster).quorum:
        reason = f"{cluster} has no quorum, and the node of {join_names(lost)} is lost."
        message = f"{reason} This run ends, so that a repair can start. Run it again afterwards."
        raise StepError(message, advice=[check_cluster(cluster.name, reason)])
