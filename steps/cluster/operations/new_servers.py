"""Adds servers to a running cluster: records them, helps them to join, and gives them the members' settings."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import Any

from steps.clients.mysql.connection import Credentials
from steps.cluster.health.new_servers import completion_advice
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.model.unconfigured import ADDED, unconfigured_annotation, unconfigured_servers
from steps.cluster.operations.creation.cloned_servers import ClonedServers
from steps.cluster.operations.creation.old_volumes import OldVolumes, renew_operator_password
from steps.cluster.operations.inherited_config import copy_partial_revokes, inherit_configuration
from steps.cluster.state.topology import Topology
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from steps.core.errors import StepError, TimedOut


def growth_patch(cluster: Cluster, servers: int) -> dict[str, Any]:
    """Return the patch that raises the number of servers, and records the new ones in the same request."""
    pods = [pod_name(cluster.name, ordinal) for ordinal in range(cluster.server_count, servers)]
    record = {unconfigured_annotation(pod): ADDED for pod in pods}
    return {"metadata": {"annotations": record}, "spec": {"instances": servers}}


class JoiningServers:
    """Does what the operator omits while a runbook waits for servers to join."""

    def __init__(self, kube: Kube, cluster: Cluster, credentials: Credentials, servers: int) -> None:
        self._kube = kube
        self._credentials = credentials
        self._cloned = ClonedServers(kube, credentials)
        self.old = OldVolumes.of(kube, cluster, credentials, servers)

    def assist(self, snapshot: ClusterSnapshot) -> str:
        """Return what is still pending, or an empty string. Raise Refused if a join would lose transactions."""
        recorded = unconfigured_servers(snapshot.cluster)
        if recorded:
            self._cloned.replace_forgotten(snapshot)
        for pod in recorded:
            if pod not in self.old.pods:
                renew_operator_password(self._kube, snapshot, pod, self._credentials)
        return self.old.adopt(snapshot)


def configure_server(kube: Kube, topology: Topology, pod: str, credentials: Credentials) -> None:
    """Give an ONLINE server the settings of the configured members, and remove its record.

    Another recorded server is not a source, even if it is the primary, unless the cluster has no other kind.
    """
    cluster = kube.cluster(topology.cluster)
    others = {pod_name(cluster.name, ordinal) for ordinal in range(cluster.server_count)} - {pod}
    configured = others.difference(unconfigured_servers(cluster))
    if configured and configured.isdisjoint(topology.online_pods):
        raise StepError(
            f"{pod} cannot get the cluster's settings, because none of {', '.join(sorted(configured))} is ONLINE. Run "
            "check-cluster, and run scale-cluster when one of them is back."
        )
    involved = {pod, *(configured or others)}
    group = replace(topology, members=tuple(member for member in topology.members if member.pod in involved))
    inherit_configuration(group, pod, credentials)
    copy_partial_revokes(group, pod, credentials)
    kube.annotate(CLUSTERS, cluster.name, {unconfigured_annotation(pod): None})


@contextmanager
def advising_completion(cluster: ClusterHandle, servers: int | None) -> Iterator[None]:
    """If the block times out and leaves a recorded server, advise the runs that complete or remove that server."""
    try:
        yield
    except TimedOut as error:
        with suppress(StepError):  # The timeout is more important than its advice.
            if unconfigured_servers(cluster.read()):
                snapshot = read_cluster(cluster)
                error.advice += completion_advice(snapshot.cluster, snapshot.topology, servers)
        raise
