"""Switches the primary of a cluster and verifies the result."""

from __future__ import annotations

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.cluster.client import Kube
from steps.cluster.migration.record import active_move
from steps.cluster.migration.status import CHANNEL as MOVE_CHANNEL
from steps.cluster.restores.recovery import remove_channel
from steps.cluster.topology import read_topology
from steps.cluster.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.polling import now, poll_until


def move_primary(
    kube: Kube,
    cluster: str,
    pod: str,
    credentials: Credentials,
    *,
    timeout: float = 60.0,
    running_seconds: int | None = None,
) -> None:
    """Make `pod` the primary, and wait until the majority confirms it.

    Writes pause for about half a second. Running transactions are allowed to finish.

    Args:
        timeout: Seconds allowed for the switch.
        running_seconds: Additional seconds for running transactions before their connections are closed. With None,
            no connections are closed, and the switch fails if the transactions take too long.

    Raises:
        Refused: `pod` is missing from the cluster metadata, or the operator has pending operations.
        Temporary: The group has no primary, or `pod` is not an ONLINE member.
        StepError: The majority did not confirm the switch in time.
    """
    snapshot = read_settled_cluster(kube, cluster, credentials)
    topology = snapshot.topology
    new_primary = topology.member_in_pod(pod)
    if topology.primary is None or new_primary is None or new_primary.state != "ONLINE":
        raise Temporary(f"Cannot make {pod} the primary of {cluster} now: {topology.summary()}")
    if topology.primary.id == new_primary.id:
        return
    require_settled(snapshot, pod)
    timeout += running_seconds or 0
    started = now()
    log("primary-switch-started", cluster=cluster, old=topology.primary.pod, new=pod)
    with session(
        topology.primary.address, SERVER_PORT, credentials, what=f"primary {topology.primary.pod}", read_timeout=timeout
    ) as connection:
        if active_move(snapshot.cluster):
            remove_channel(connection, MOVE_CHANNEL)  # It would block the switch. migrate-in can create it again.
        limit = [] if running_seconds is None else [running_seconds]
        function = "group_replication_set_as_primary(%s, %s)" if limit else "group_replication_set_as_primary(%s)"
        query(connection, f"SELECT {function}", [new_primary.id, *limit])
    for _ in poll_until(started + timeout, interval=0.2):
        topology = read_topology(kube, cluster, credentials=credentials)
        if topology.primary is not None and topology.primary.id == new_primary.id:
            log("primary-switched", cluster=cluster, primary=pod, seconds=round(now() - started, 3))
            return
    raise StepError(
        f"group_replication_set_as_primary returned, but after {timeout:.0f} s the majority does not report {pod} as "
        f"the primary of {cluster}: {topology.summary()}. Run check-cluster."
    )


def require_settled(snapshot: ClusterSnapshot, pod: str) -> None:
    """Refuse to make `pod` the primary while the operator has pending operations that the switch would break.

    If the current primary is missing from the cluster metadata, a switch to a registered member is always allowed,
    because that repairs the cluster.

    Raises:
        Refused: The operator has pending operations, or the cluster is a replica cluster.
    """
    if reasons := snapshot.cluster_set.switch_refusals(snapshot.topology.cluster):
        raise Refused.because(reasons)
    pending = snapshot.pending
    if pending.reasons() and (pod in pending.unregistered or not pending.primary_unregistered):
        raise Refused.because(pending.reasons())
