"""Switches the primary of a cluster and verifies the result."""

from collections.abc import Sequence

from steps.clients.mysql.connection import Connection, query
from steps.cluster.locks.history import HistoryStore
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import may_be_moving
from steps.cluster.operations.switching.action import GroupAction
from steps.cluster.operations.switching.candidates import Candidates
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.move_channel import CHANNEL as MOVE_CHANNEL
from steps.cluster.state.restores.recovery import remove_channel
from steps.cluster.state.topology import Member, read_topology
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.polling import now, poll


def move_primary(
    cluster: ClusterHandle,
    pod: str,
    *,
    timeout: float = 60.0,
    running_seconds: int | None = None,
    rules: SwitchRules | None = None,
    alternatives: Sequence[str] = (),
) -> Member:
    """Make `pod` the primary, wait until the majority confirms it, and return the new primary.

    Clients keep working while old transactions and table locks are awaited. They then pause for about half a second.

    Args:
        timeout: Seconds allowed for the switch.
        running_seconds: Additional seconds for running transactions before their connections are closed. With None,
            no connections are closed, and the switch is refused if the transactions take too long.
        rules: Replaces `running_seconds`.
        alternatives: Pods that may become the primary instead if `pod` does not keep up, best first.

    Raises:
        Refused: `pod` is missing from the cluster metadata, the operator has pending operations, no candidate keeps
            up, or a session that may not be ended is in the way.
        Temporary: The group has no primary, `pod` is not an ONLINE member, or MySQL is still switching.
        StepError: The majority did not confirm the switch in time.
    """
    rules = rules or SwitchRules(transaction_seconds=running_seconds, wait_seconds=timeout)
    snapshot = read_settled_cluster(cluster)
    topology = snapshot.topology
    old_primary = topology.primary
    requested = topology.member_in_pod(pod)
    if old_primary is None or requested is None or not requested.is_online:
        raise Temporary(f"Cannot make {pod} the primary of {cluster} now: {topology.summary()}")
    if old_primary.id == requested.id:
        return requested
    require_settled(snapshot, pod)
    others = {each.pod: each for each in topology.secondaries if each.pod not in (pod, *snapshot.pending.unregistered)}
    members = [requested, *(others[each] for each in alternatives if each in others)]
    candidates = Candidates(members, old_primary, cluster.credentials)
    limit = [] if rules.transaction_seconds is None else [int(rules.pause_seconds)]

    def call(connection: Connection) -> None:
        log("primary-switch-started", cluster=cluster.name, old=old_primary.pod, new=candidates.chosen.pod)
        if may_be_moving(snapshot.cluster):
            remove_channel(connection, MOVE_CHANNEL)  # It would block the switch. migrate-in can create it again.
        function = "group_replication_set_as_primary(%s, %s)" if limit else "group_replication_set_as_primary(%s)"
        query(connection, f"SELECT {function}", [candidates.chosen.id, *limit])

    started = now()
    action = GroupAction(
        caller=old_primary,
        writers=[old_primary],
        credentials=cluster.credentials,
        rules=rules,
        history=HistoryStore(cluster, rules.workflow),
        timeout=timeout + (rules.transaction_seconds or 0),
        blocks_clients=bool(limit),
        uses_timeout=bool(limit),
    )
    action.run(candidates.prove, call)
    _wait_for_majority(cluster, candidates.chosen, timeout)
    log("primary-switched", cluster=cluster.name, primary=candidates.chosen.pod, seconds=round(now() - started, 3))
    with action.history.updating() as history:
        history.actions.append(f"switched the primary from {old_primary.pod} to {candidates.chosen.pod}")
    return candidates.chosen


def _wait_for_majority(cluster: ClusterHandle, primary: Member, timeout: float) -> None:
    for _ in poll(timeout, interval=0.2):
        topology = read_topology(cluster)
        if topology.primary is not None and topology.primary.id == primary.id:
            return
    raise StepError(
        f"group_replication_set_as_primary returned, but after {timeout:.0f} s the majority does not report "
        f"{primary.pod} as the primary of {cluster}: {topology.summary()}. Run check-cluster."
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
