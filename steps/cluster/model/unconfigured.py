"""The record of servers that have yet to get the other members' settings. It outlives the run that wrote it."""

from collections.abc import Iterable

from steps.cluster.model.resource import Cluster

ADDED, REBUILT = "added", "rebuilt"
"""The values of the annotation, until the server has been compared with the members."""
_DIFFERS = "differs: "
"""Starts the value for a server that could not get everything. The run removes it when it reports the names."""


def unconfigured_annotation(pod: str) -> str:
    return f"tiphys.dev/unconfigured-{pod.rpartition('-')[2]}"


def difference_record(names: Iterable[str]) -> str:
    return _DIFFERS + " ".join(names)


def recorded_differences(cluster: Cluster) -> dict[str, list[str]]:
    """Return the components, plugins and variables in which each new server still differs, by pod."""
    records = unconfigured_servers(cluster).items()
    return {pod: value.removeprefix(_DIFFERS).split() for pod, value in records if value.startswith(_DIFFERS)}


def unconfigured_servers(cluster: Cluster) -> dict[str, str]:
    """Return the records by pod, in the order of the ordinals. A server that the spec lacks is ignored."""
    pods = (f"{cluster.name}-{ordinal}" for ordinal in range(cluster.server_count))
    return {pod: value for pod in pods if (value := cluster.annotations.get(unconfigured_annotation(pod)))}
