"""The check for servers whose run ended before they got the other members' settings."""

from steps.cluster.health.finding import WARNING, Finding, first
from steps.cluster.locks import cluster_lock
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.model.unconfigured import ADDED, unconfigured_servers
from steps.cluster.state.topology import Topology
from steps.core.advice import Advice
from steps.core.submission import submit


def judge_new_servers(cluster: Cluster, topology: Topology) -> list[Finding]:
    pods = list(unconfigured_servers(cluster))
    if not pods or cluster_lock.read(cluster) is not None:  # The run may still be waiting for them.
        return []
    seen = f"the members' components and persisted settings have not been copied to {first(pods)}"
    impact = "the cluster may behave differently after the next failover"
    return [Finding("new servers", WARNING, seen, impact, advice=completion_advice(cluster, topology))]


def completion_advice(cluster: Cluster, topology: Topology, servers: int | None = None) -> list[Advice]:
    """Return the run that configures the recorded servers, and the one that removes added servers that are absent.

    Args:
        servers: The size that a failed run was to reach.
    """
    recorded = unconfigured_servers(cluster)
    reason = f"This continues the earlier run. It waits for {first(list(recorded))}, and copies the members' settings."
    advice = [submit("scale-cluster", reason, cluster=cluster.name, servers=servers)]
    absent = {pod for pod, value in recorded.items() if value == ADDED} - topology.online_pods
    remaining = cluster.server_count
    while remaining > 1 and pod_name(cluster.name, remaining - 1) in absent:
        remaining -= 1
    if topology.quorum and remaining < cluster.server_count:
        reason = "Alternatively, this removes the new servers that have not joined. It causes no outage."
        advice.append(submit("scale-cluster", reason, cluster=cluster.name, servers=remaining))
    return advice
