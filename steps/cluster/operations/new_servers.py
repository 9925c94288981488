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
from steps.cluster.model.unconfigured import (
    ADDED,
    difference_record,
    recorded_differences,
    unconfigured_annotation,
    unconfigured_servers,
)
from steps.cluster.operations.creation.cloned_servers import ClonedServers
from steps.cluster.operations.creation.first_volume import find_missing_first_volume
from steps.cluster.operations.creation.old_volumes import OldVolumes, renew_operator_password
from steps.cluster.operations.inherited_config import copy_partial_revokes, inherit_configuration
from steps.cluster.state.topology import Topology
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from steps.core.advice import Risk, check_cluster, offer
from steps.core.errors import Incomplete, StepError, TimedOut
from steps.core.submission import submit
from steps.core.text import join_names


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
        self._servers = servers
        self.old = OldVolumes.of(kube, cluster, credentials, servers)

    def assist(self, snapshot: ClusterSnapshot) -> str:
        """Return what is still pending, or an empty string. Raise Refused if a join would lose transactions."""
        self._require_first_volume(snapshot)
        recorded = unconfigured_servers(snapshot.cluster)
        if recorded:
            self._cloned.replace_forgotten(snapshot)
        for pod in recorded:
            if pod not in self.old.pods:
                renew_operator_password(self._kube, snapshot, pod, self._credentials)
        return self.old.adopt(snapshot)

    def _require_first_volume(self, snapshot: ClusterSnapshot) -> None:
        members = [member.pod for member in snapshot.topology.members]
        is_waiting = any(pod not in members for pod in self.old.pods)
        if is_waiting and (
            gone := find_missing_first_volume(self.old.cluster, snapshot.cluster, self._servers, members)
        ):
            raise gone.refusal()


def configure_server(kube: Kube, topology: Topology, pod: str, credentials: Credentials) -> None:
    """Give an ONLINE server the settings of the configured members, and remove its record.

    If it still differs, the record names the differences instead, so that the run can finish its other work before
    it reports them. Another recorded server is not a source, even if it is the primary, unless the cluster has no
    other kind.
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
    differing = inherit_configuration(group, pod, credentials, recorded_differences(cluster).get(pod, ()))
    copy_partial_revokes(group, pod, credentials)
    record = difference_record(differing) if differing else None
    kube.annotate(CLUSTERS, cluster.name, {unconfigured_annotation(pod): record})


def take_differences(cluster: ClusterHandle) -> list[str]:
    """Return what `configure_server` could not match, offer the cure, and remove the records."""
    resource = cluster.read()
    if not (differences := recorded_differences(resource)):
        return []
    reason = "A restart applies the settings that are read only at startup."
    options: dict[str, bool] = {}
    if not resource.router_count:
        options["measure"] = False  # The test clients need a Router.
    if resource.server_count < 3:
        options["allow_outage"] = True
        reason += " With fewer than three servers, a failure during it stops the cluster."
    offer(
        submit("rolling-restart", reason, Risk.DOWNTIME, cluster=cluster.name, **options),
        check_cluster(cluster.name, "This shows the differences that remain."),
    )
    cluster.kube.annotate(CLUSTERS, cluster.name, dict.fromkeys(map(unconfigured_annotation, differences)))
    return [f"{name} on {pod}" for pod, names in differences.items() for name in names]


def require_no_differences(cluster: ClusterHandle) -> None:
    """Raise Incomplete if a server that the run has configured still differs from the members."""
    if differences := take_differences(cluster):
        raise Incomplete(
            f"The new servers of {cluster} have joined, but differ from the other members: {join_names(differences)}. "
            "The cluster may behave differently after a failover. Run rolling-restart, and then check-cluster."
        )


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
