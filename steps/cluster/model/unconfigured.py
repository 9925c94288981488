"""The record of servers that have yet to get the other members' settings. It outlives the run that wrote it."""

from steps.cluster.model.resource import Cluster

ADDED, REBUILT = "added", "rebuilt"
"""The values of the annotation."""


def unconfigured_annotation(pod: str) -> str:
    return f"tiphys.dev/unconfigured-{pod.rpartition('-')[2]}"


def unconfigured_servers(cluster: Cluster) -> dict[str, str]:
    """Return `ADDED` or `REBUILT` by pod, in the order of the ordinals. A server that the spec lacks is ignored."""
    pods = (f"{cluster.name}-{ordinal}" for ordinal in range(cluster.server_count))
    return {pod: value for pod in pods if (value := cluster.annotations.get(unconfigured_annotation(pod)))}
