"""Turns a survey into the actions that repair a cluster, or into the reasons for refusing. All functions are pure."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import Enum

from steps.clients.mysql.gtid import GtidSet, describe_gtids, uuids_of, with_uuids
from steps.cluster.operations.repair import fence
from steps.cluster.operations.repair.errant import find_errant
from steps.cluster.operations.repair.state import FORCING, Survey
from steps.cluster.state.facts.outage import OPERATOR_SECONDS
from steps.cluster.state.topology import OFFLINE, ONLINE
from steps.core.text import join_names

RELEASE_SECONDS = 20
"""Time for the operator to release a pod after the group is back. It then also removes the metadata entry."""
REGISTER_SECONDS, REGISTER_PRIMARY_SECONDS = 75, 10
"""Time for the operator to register a member. It retries after 60 s, but never succeeds for the primary."""
LEFTOVER_SECONDS = 2
"""Time for another client to reset a variable that it has just set."""
STUCK_SECONDS = 5
"""Time without any commit that confirms that a group is stuck."""


class Kind(Enum):
    WAIT = "wait"
    RESET = "reset"
    STOP = "stop"
    EXCLUDE = "exclude"
    SET_MODE = "set-mode"
    BOOTSTRAP = "bootstrap"
    FORCE = "force"
    RELEASE = "release"
    REGISTER = "register"
    REJOIN = "rejoin"
    UNLOCK = "unlock"


@dataclass(frozen=True)
class Action:
    """One change on one server.

    Attributes:
        values: The local addresses for FORCE, the new value of `single_primary_mode` for SET_MODE, or the state that
            must not change during the delay.
        delay: Seconds for which the action must remain necessary before it is taken.
    """

    kind: Kind
    pod: str
    text: str
    values: tuple[str, ...] = ()
    delay: float = 0


@dataclass(frozen=True, kw_only=True)
class Request:
    """The user's decisions, and what the repair has learned so far.

    Attributes:
        accept_unreachable: Whether transactions that no responding server has may be lost.
        winner: The server whose history is kept if histories conflict.
        fenced: Absent servers that the user confirms to be stopped or isolated.
        required: Transactions that an earlier plan promised to keep.
        sole_member: UUID of a server that was a whole group when the repair stopped it. It has every transaction.
        may_force: False after an attempt to force a quorum has failed.
        may_wait: False if there is no time left to wait for the operator.
        lifts_fence: Whether a cluster that may be read-only on purpose is made writable.
    """

    accept_unreachable: bool = False
    winner: str = ""
    fenced: frozenset[str] = frozenset()
    required: GtidSet = field(default_factory=GtidSet)
    sole_member: str = ""
    may_force: bool = True
    may_wait: bool = True
    lifts_fence: bool = False


@dataclass(frozen=True)
class Outsider:
    """A server that the repair cannot bring back. `accept` is what `rebuild-member` needs for it."""

    pod: str
    reason: str
    accept: str = ""


@dataclass(frozen=True, kw_only=True)
class RepairPlan:
    """The remaining actions of a repair. Only the first is taken before the next survey.

    Attributes:
        source: The server whose transactions are kept, or an empty string if there is none.
        is_running: Whether a group has quorum, and the plan does not restart it.
        losses: Transactions that are or could be lost.
        may_clear: Whether the refusals could disappear by themselves within a short time.
        spreads: Errant transactions that the other members receive from the source.
        choices: If the user must choose the source, the request for each possible one, and its plan.
        loss_kinds: The sentences of `losses` and `spreads` without their GTIDs, which can change before an approval.
    """

    situation: str
    source: str = ""
    is_running: bool = False
    actions: tuple[Action, ...] = ()
    outsiders: tuple[Outsider, ...] = ()
    losses: tuple[str, ...] = ()
    refusals: tuple[str, ...] = ()
    may_clear: bool = False
    spreads: tuple[str, ...] = ()
    choices: tuple[tuple[Request, RepairPlan], ...] = ()
    loss_kinds: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class _Loss:
    """Transactions that a repair discards or spreads.

    Attributes:
        kind: `text` without any GTID or count. An approval stores its digest, so a new wording would refuse the runs
            that wait for approval during an upgrade.
    """

    text: str
    kind: str

    @classmethod
    def unknown(cls, text: str) -> _Loss:
        """Describe transactions whose GTIDs cannot be determined."""
        return cls(text=text, kind=text)

    @classmethod
    def held_by(cls, holder: str, gtids: GtidSet, clause: str) -> _Loss:
        return cls(text=f"{holder} has {describe_gtids(gtids)} {clause}", kind=f"{holder} has transactions {clause}")


def _with_losses(plan: RepairPlan, losses: Sequence[_Loss], spreads: Sequence[_Loss] = ()) -> RepairPlan:
    return replace(
        plan,
        losses=tuple(each.text for each in losses),
        spreads=tuple(each.text for each in spreads),
        loss_kinds=tuple(each.kind for each in (*losses, *spreads)),
    )


def make_plan(survey: Survey, request: Request) -> RepairPlan:
    """Return the plan for a cluster. A plan that has refusals must not be carried out."""
    plan = _plan_group(survey, request)
    if fence.is_fenced(survey) and not request.lifts_fence:
        return replace(plan, refusals=(*plan.refusals, fence.REFUSAL))
    return plan


def _plan_group(survey: Survey, request: Request) -> RepairPlan:
    servers, groups = survey.servers, survey.groups
    # The server with the most transactions has the newest copy of the metadata.
    newest = max(servers.values(), key=lambda status: len(status.held), default=None)
    advice = "repair it with MySQL Shell, which also restores its replication channel"
    if newest and (reasons := newest.cluster_set.replica_refusals(survey.cluster, advice)):
        return RepairPlan(situation="the cluster is a replica cluster", refusals=tuple(reasons))
    confirmed = {uuid for group in groups for pod in group for uuid in servers[pod].peers}
    if doubtful := [pod for pod, status in servers.items() if status.view.has_quorum and status.uuid not in confirmed]:
        reason = (
            f"{join_names(doubtful)} reports a quorum with members that do not confirm it, so a group may be running: "
            "check the network between this step and the servers, and run again"
        )
        return RepairPlan(situation="the members disagree about the group", refusals=(reason,), may_clear=True)
    if len(groups) > 1:
        return _end_split(survey, request)
    if groups:
        return _complete_group(survey, request, groups[0])
    if forcing := next((pod for pod, status in servers.items() if status.busy == FORCING), ""):
        return _await_forced_quorum(survey, forcing)
    plan = _restart_group(survey, request)
    # If all pods respond again, the operator restarts the group from the server that has the errant transactions.
    has_errant = any(find_errant(survey, pod) for pod in servers)
    if plan.refusals and not has_errant and (releases := _releases(survey, delay=0)):
        situation = f"{plan.situation}. Pods are stuck in Terminating; the plan is made again after they are replaced"
        return RepairPlan(situation=situation, actions=tuple(releases))
    return plan


def _end_split(survey: Survey, request: Request) -> RepairPlan:
    """Plan for several groups that each have quorum. They use the same GTIDs, so their sets cannot be compared."""
    situation = f"separate groups are running: {' and '.join(f'({join_names(group)})' for group in survey.groups)}"
    kept = next((group for group in survey.groups if request.winner in group), None)
    if kept is None:
        reason = (
            f"{situation}, and each may have accepted writes: back up each one, then set from=POD to a member of the "
            "group to keep"
        )
        return RepairPlan(situation=situation, refusals=(reason,), may_clear=True)
    # Stop the primaries last, so that no other member is elected and accepts writes.
    others = [pod for group in survey.groups if group != kept for pod in group]
    others.sort(key=lambda pod: survey.servers[pod].is_primary)
    plan = RepairPlan(situation=situation, source=request.winner, actions=tuple(_exclude(pod) for pod in others))
    loss = _Loss.unknown(f"everything that was written to {join_names(others)} since the groups separated is lost")
    return _with_losses(plan, [loss])


def _complete_group(survey: Survey, request: Request, group: list[str]) -> RepairPlan:
    """Plan for one group that has quorum."""
    primary = survey.primary_of(group)
    if not primary or survey.servers[primary].backlog:
        wait = Action(Kind.WAIT, "", "wait until a primary has applied its relay log and accepts writes")
        situation = "the group has quorum, but no member accepts writes"
        return RepairPlan(situation=situation, is_running=True, actions=(*_resets(survey), wait))
    status = survey.servers[primary]
    if status.commits_hang:
        return _restart_stuck_group(survey, primary)
    refusals = _required_refusals(survey, request, primary)
    members = {member.id for member in status.view.group}
    winner = survey.servers.get(request.winner)
    if winner and winner.uuid not in members and _conflicts(survey, primary, request.winner):
        refusals.append(
            f"the group is running with primary {primary}, and from={request.winner} is not in it: omit from, or run "
            "STOP GROUP_REPLICATION on the group's members first"
        )
    registrations = [
        Action(
            Kind.REGISTER,
            pod,
            f"add {pod} to the cluster metadata, unless the operator does",
            delay=REGISTER_PRIMARY_SECONDS if pod == primary else REGISTER_SECONDS,
        )
        for pod in sorted(group, key=lambda pod: pod != primary)
        if survey.servers[pod].state == ONLINE and survey.servers[pod].uuid not in status.registered
    ]
    outside = [pod for pod in survey.pods if pod not in survey.servers or survey.servers[pod].uuid not in members]
    rejoins, outsiders = _rejoins(survey, primary, outside, status.single_primary)
    # The operator cannot add a member to a multi-primary group, so a replacement pod would be of no use.
    releases = _releases(survey, RELEASE_SECONDS) if status.single_primary else []
    situation = f"the group is running with primary {primary}"
    if status.rejects_members:
        situation += ", but rejects members that try to join. If a write hangs, the repair first restarts the group"
    plan = RepairPlan(
        situation=situation,
        source=primary,
        is_running=True,
        actions=(*_exclusions(survey, primary, outside), *_resets(survey), *registrations, *rejoins, *releases),
        outsiders=outsiders,
        refusals=tuple(refusals),
    )
    return _with_losses(plan, _known_losses(survey, primary, outside))


def _await_forced_quorum(survey: Survey, pod: str) -> RepairPlan:
    """Plan for a quorum that is already being forced. The operator does that without comparing transactions."""
    outside = [name for name, status in survey.servers.items() if not status.peers]
    plan = RepairPlan(
        situation=f"a quorum is being forced on {pod}, which cannot be interrupted",
        actions=(*_exclusions(survey, pod, outside), *_waits(survey)),
    )
    return _with_losses(plan, [*_unreachable_losses(survey, pod), *_known_losses(survey, pod, outside)])


def _restart_stuck_group(survey: Survey, pod: str) -> RepairPlan:
    """Plan for a group of one that waits for the vote of a member that died while joining."""
    # The action includes the GTID set, so its delay starts again if any transaction commits.
    stop = replace(_stop(pod), values=(str(survey.servers[pod].executed),), delay=STUCK_SECONDS)
    return RepairPlan(
        situation=f"{pod} is a group of one in which no transaction can commit",
        source=pod,
        # A server that is joining while the last member leaves ends up as the primary of a group of its own.
        actions=(*_waits(survey), stop, _bootstrap(pod)),
        refusals=_cluster_set_refusals(survey, pod),
    )


def _restart_group(survey: Survey, request: Request) -> RepairPlan:
    """Plan for a cluster in which no responding server has quorum."""
    servers = survey.servers
    situation = "the group has lost its quorum" if any(each.peers for each in servers.values()) else "the group is down"
    may_clear = any(pod.changing for name, pod in survey.pods.items() if name not in servers or pod.terminating)
    source, refusals = _choose_source(survey, request)
    if source:
        return _restart_from(survey, request, source, situation, may_clear)
    # The loss from diverged servers is known only after a comparison with the server that `from` names.
    choices = () if request.winner or survey.diverged else _choices(survey, request)
    refusals += dict.fromkeys(reason for _, plan in choices for reason in plan.refusals)
    return RepairPlan(situation=situation, refusals=tuple(refusals), may_clear=may_clear, choices=choices)


def _restart_from(survey: Survey, request: Request, source: str, situation: str, may_clear: bool) -> RepairPlan:
    """Plan a group that keeps the transactions of `source`."""
    status = survey.servers[source]
    partition = _partition_to_force(survey, request, source)
    outside = [pod for pod in survey.pods if pod != source and pod not in partition]
    # A forced quorum keeps the running group's mode. A bootstrap keeps multi-primary mode only if it is intended.
    single_primary = status.single_primary or not (partition or survey.multi_primary)
    rejoins, outsiders = _rejoins(survey, source, outside, single_primary, will_stop=True)
    # If the source was the whole group, no absent server can be in that group or have more of its transactions.
    is_sole = status.uuid == request.sole_member
    possible_losses = [] if is_sole else _unreachable_losses(survey, source)
    losses = (*possible_losses, *_known_losses(survey, source, outside))
    waits = _waits(survey)
    # The operator forces a quorum without comparing transactions, so it must not get the chance to lose any.
    if request.may_wait and not (losses or is_sole):
        waits += _operator_waits(survey, partition)
    plan = RepairPlan(
        situation=situation,
        source=source,
        actions=(
            *waits,
            *_resets(survey),
            *_stops_outside(survey, partition),
            *_exclusions(survey, source, outside),
            *_group_start(survey, source, partition, single_primary),
            *rejoins,
            *_releases(survey, RELEASE_SECONDS),
        ),
        outsiders=outsiders,
        refusals=tuple(_restart_refusals(survey, request, source, possible_losses)),
        may_clear=may_clear,
    )
    return _with_losses(plan, losses, spreads=_describe_errant(survey, [source], GtidSet()))


def _restart_refusals(survey: Survey, request: Request, source: str, possible_losses: list[_Loss]) -> list[str]:
    refusals = [*_cluster_set_refusals(survey, source), *_required_refusals(survey, request, source)]
    if survey.servers[source].uuid != request.sole_member:
        refusals += _fencing_refusals(survey, request, source)
    if possible_losses and not request.accept_unreachable:
        losses = ", and ".join(each.text for each in possible_losses)
        refusals.append(f"{losses}: bring the data back, or set accept=unreachable to go on without it")
    return refusals


def _partition_to_force(survey: Survey, request: Request, source: str) -> list[str]:
    """Return the source and the members in contact with it, or an empty list if the group must be bootstrapped."""
    status = survey.servers[source]
    if not request.may_force or status.state != ONLINE:
        return []
    return [pod for pod, each in survey.servers.items() if each.uuid in status.peers and each.peers]


def _operator_waits(survey: Survey, partition: list[str]) -> list[Action]:
    # If there is a second partition, the operator could force a quorum of the wrong one.
    has_other_partition = any(each.peers for pod, each in survey.servers.items() if pod not in partition)
    if has_other_partition or not _operator_can_finish(survey):
        return []
    text = f"wait up to {OPERATOR_SECONDS} s for the operator, which restarts the group if every server responds"
    return [Action(Kind.WAIT, "", text)]


def _stops_outside(survey: Survey, partition: list[str]) -> list[Action]:
    # Members outside the partition could still form a majority of the old view, so they are stopped first.
    return [_stop(pod) for pod, each in survey.servers.items() if pod not in partition and each.state != OFFLINE]


def _group_start(survey: Survey, source: str, partition: list[str], single_primary: bool) -> list[Action]:
    if not partition:
        return [*_mode_changes(survey, source, single_primary), _bootstrap(source)]
    addresses = tuple(survey.servers[pod].local_address for pod in partition)
    return [Action(Kind.FORCE, source, f"force a quorum of {join_names(partition)}", addresses)]


def _choices(survey: Survey, request: Request) -> tuple[tuple[Request, RepairPlan], ...]:
    """Return the request and the plan for each server that `from` can name. Those that spread nothing come first."""
    choices = []
    for pod in survey.servers:
        choice = replace(request, winner=pod, accept_unreachable=bool(_unreachable_losses(survey, pod)))
        if (plan := _restart_group(survey, choice)).source:
            choices.append((choice, plan))
    return tuple(sorted(choices, key=lambda each: bool(each[1].spreads)))


def _describe_errant(survey: Survey, pods: list[str], accepted: GtidSet) -> list[_Loss]:
    descriptions = []
    for pod in pods:
        errant = find_errant(survey, pod) - accepted
        if local := with_uuids(errant, survey.server_uuids):
            descriptions.append(_Loss.held_by(pod, local, "that the group never committed"))
        if foreign := errant - local:
            descriptions.append(_Loss.held_by(pod, foreign, "from another source, possibly outside the group"))
    return descriptions


def _choose_source(survey: Survey, request: Request) -> tuple[str, list[str]]:
    """Return the server from which the group starts, or else the reasons why there is none."""
    servers, winner = survey.servers, request.winner
    with_data = [pod for pod, status in servers.items() if status.registered]
    candidates = [pod for pod in with_data if servers[pod].group_name and not survey.pods[pod].terminating]
    if not candidates:
        return "", [
            "no responding server has the cluster's data and group configuration: start one of the servers, or "
            "restore a backup into a new cluster"
        ]
    if winner:
        if winner not in candidates:
            return "", [f"from={winner} does not respond or cannot start a group: choose from {join_names(candidates)}"]
        for pod in with_data:
            extra = servers[pod].held - servers[winner].held
            is_ahead = with_uuids(extra, servers[winner].group_uuids) and not _conflicts(survey, pod, winner)
            if is_ahead and not find_errant(survey, pod):
                return "", [f"from={winner} is only behind {pod}, which has {describe_gtids(extra)} more: omit from"]
        return winner, []
    complete = [pod for pod in candidates if all(servers[pod].held.contains(servers[each].held) for each in with_data)]
    errant = [each.text for each in _describe_errant(survey, with_data, request.required)]
    if complete and not survey.diverged:
        if errant:
            return "", [f"{', '.join(errant)}: set from=POD to the server whose data all members are to have"]
        return max(complete, key=lambda pod: (len(servers[pod].peers), len(servers[pod].executed))), []
    shared = servers[with_data[0]].held
    for pod in with_data:
        shared &= servers[pod].held
    differences = [f"{pod} has {describe_gtids(own)}" for pod in with_data if (own := servers[pod].held - shared)]
    differences += [f"{pod} and {survey.reference} differ under the same GTIDs" for pod in sorted(survey.diverged)]
    return "", [
        f"the histories conflict ({', '.join(differences)}): set from=POD to the server whose data you want to keep"
    ]


def _conflicts(survey: Survey, source: str, pod: str) -> bool:
    """Return whether `pod` has anything that `source` lacks."""
    differs = not survey.diverged.isdisjoint({source, pod}) and survey.reference in (source, pod)
    return differs or not survey.servers[source].held.contains(survey.servers[pod].held)


def replaced(survey: Survey, source: str) -> list[str]:
    """Return the pods that respond with a new server, while the metadata still lists their old one."""
    known = survey.servers[source].registered
    return [pod for pod, status in survey.servers.items() if status.uuid not in known and pod in known.values()]


def unfenced(survey: Survey, source: str) -> dict[str, str]:
    """Describe each server that does not respond and is not known to be stopped."""
    doubts = {pod: survey.pods[pod].detail for pod in survey.absent if not survey.pods[pod].stopped}
    if source and not survey.nodes_ready:
        doubts |= dict.fromkeys(replaced(survey, source), "its old server may still run on a node that is not Ready")
    return doubts


def _fencing_refusals(survey: Survey, request: Request, source: str) -> list[str]:
    """Refuse if a server that this step cannot see could be in a group that accepts writes.

    A group shrinks whenever a member leaves, and the servers that left do not learn its later views. Even one absent
    server can therefore be a majority.
    """
    doubts = {pod: detail for pod, detail in unfenced(survey, source).items() if pod not in request.fenced}
    refusals = []
    if doubts:
        details = ", ".join(f"{pod} ({detail})" for pod, detail in doubts.items())
        refusals.append(
            f"{details} could still be in a group that accepts writes: power off the node, or isolate the server from "
            "clients and the other members until it has restarted, then set "
            f"fenced={','.join(sorted({*doubts, *request.fenced}))}. Deleting a pod does not stop its server"
        )
    responding = {status.uuid for status in survey.servers.values()}
    refusals += [
        f"{pod} is still in contact with a member that does not respond to this step: stop that member, and run again"
        for pod, status in survey.servers.items()
        if status.peers - responding
    ]
    return refusals


def _cluster_set_refusals(survey: Survey, source: str) -> tuple[str, ...]:
    if survey.servers[source].cluster_set.clusters <= 1:
        return ()
    return (
        f"{survey.cluster} belongs to a ClusterSet in which another cluster may have become the primary: use "
        "dba.rebootClusterFromCompleteOutage() or forceQuorumUsingPartitionOf() in MySQL Shell",
    )


def _required_refusals(survey: Survey, request: Request, source: str) -> list[str]:
    if missing := request.required - survey.servers[source].held:
        return [
            f"{source} lacks {describe_gtids(missing)} that this run planned to keep: the cluster has changed, so "
            "start with a new dry run"
        ]
    # The second set matters if the operator has already restarted the group from a server with errant transactions.
    errant = find_errant(survey, source) | with_uuids(survey.servers[source].held, survey.server_uuids)
    if request.required and (unplanned := errant - request.required):
        return [
            f"{source} has {describe_gtids(unplanned)} from outside the group that this run did not plan to keep: "
            "check the data, then start with a new dry run"
        ]
    return []


def _unreachable_losses(survey: Survey, source: str) -> list[_Loss]:
    """Describe the transactions that may exist although no responding server has them."""
    losses = []
    for pod in survey.absent:
        losses.append(_Loss.unknown(f"{pod} does not respond and could have transactions that {source} lacks"))
    for pod in replaced(survey, source):
        losses.append(_Loss.unknown(f"the old volume of {pod} could have had transactions that {source} lacks"))
    archived = survey.archived or GtidSet()
    for status in survey.servers.values():
        archived -= status.held
    if archived:
        losses.append(_Loss.held_by("the binlog archive", archived, "that no responding server has"))
    return losses


def _known_losses(survey: Survey, source: str, outside: list[str]) -> list[_Loss]:
    losses = []
    for pod in outside:
        status = survey.servers.get(pod)
        if pod in survey.diverged:
            losses.append(_Loss.unknown(f"{pod} has other transactions than {source} under the same GTIDs"))
        elif status and status.registered and (extra := status.held - survey.servers[source].held):
            losses.append(_Loss.held_by(pod, extra, f"that {source} lacks"))
    return losses


def _operator_can_finish(survey: Survey) -> bool:
    servers = survey.servers.values()
    if survey.absent or any(each.channels or each.has_move_channel or not each.single_primary for each in servers):
        return False
    return min(status.uptime for status in servers) < OPERATOR_SECONDS


def _rejoins(  # noqa: C901
    survey: Survey, source: str, pods: list[str], single_primary: bool, *, will_stop: bool = False
) -> tuple[list[Action], tuple[Outsider, ...]]:
    """Return the actions that bring servers back into the group, and the servers for which that is not possible.

    Args:
        will_stop: Whether earlier actions stop Group Replication on these servers.
    """
    group = survey.servers[source]
    actions: list[Action] = []
    outsiders = []
    for pod in pods:
        status = survey.servers.get(pod)
        if status is None:
            outsiders.append(Outsider(pod, f"it does not respond, and {survey.pods[pod].detail}", "unreachable"))
        elif status.is_cloning:
            outsiders.append(Outsider(pod, "it is receiving a clone"))
        elif pod in survey.diverged:
            outsiders.append(Outsider(pod, "its data differs from the group's", "divergence,errant-transactions"))
        elif not group.held.contains(status.held):
            # The server diverges as soon as the group reuses the GTIDs of the discarded transactions.
            will_diverge = with_uuids(status.held - group.held, group.group_uuids)
            accept = "divergence,errant-transactions" if will_diverge else "errant-transactions"
            outsiders.append(Outsider(pod, "it has transactions that the group lacks", accept))
        elif status.uuid not in group.registered or not status.group_name:
            outsiders.append(Outsider(pod, "it is a new server that the operator has not added"))
        elif survey.pods[pod].terminating:
            outsiders.append(Outsider(pod, "its pod is being deleted"))
        elif status.channels:
            outsiders.append(Outsider(pod, f"it has the replication channel {join_names(status.channels)}"))
        elif status.peers and not will_stop:
            outsiders.append(Outsider(pod, "it cannot reach the group; check its network"))
        elif status.busy:
            actions += [wait for wait in _waits(survey) if wait.pod == pod]
        else:
            actions += [*_mode_changes(survey, pod, single_primary), Action(Kind.REJOIN, pod, f"rejoin {pod}")]
    if 2 * len(survey.absent) > len(survey.pods):
        outsiders = [replace(each, accept=f"{each.accept},newer-data".lstrip(",")) for each in outsiders]
    return actions, tuple(outsiders)


def _exclusions(survey: Survey, source: str, pods: list[str]) -> list[Action]:
    """Return the actions that keep servers with a discarded history out of the group.

    The operator compares only GTIDs, and the group reuses those of the discarded transactions. A replication channel
    can also deliver its transactions again. Only a GTID from another source keeps such a server out.
    """
    kept = survey.servers[source]
    reusable = kept.group_uuids | (uuids_of(kept.held) - survey.server_uuids)
    actions = []
    for pod in pods:
        if (status := survey.servers.get(pod)) and status.registered and _conflicts(survey, source, pod):
            uuids = uuids_of(status.held - kept.held)
            if uuids <= reusable:
                actions.append(_exclude(pod))
    return actions


def _mode_changes(survey: Survey, pod: str, single_primary: bool) -> list[Action]:
    if survey.servers[pod].single_primary == single_primary:
        return []
    text = f"set {pod} to {'single' if single_primary else 'multi'}-primary mode"
    return [Action(Kind.SET_MODE, pod, text, ("ON" if single_primary else "OFF",))]


def _waits(survey: Survey) -> list[Action]:
    servers = survey.servers.items()
    return [Action(Kind.WAIT, pod, f"wait for {status.busy} on {pod}") for pod, status in servers if status.busy]


def _resets(survey: Survey) -> list[Action]:
    unlocks = []
    for pod, status in survey.servers.items():
        if status.lockouts:
            old = f" (init_connect is {status.init_connect!r})" if "init_connect" in status.lockouts else ""
            text = f"turn off {join_names(status.lockouts)} on {pod}{old}"
            unlocks.append(Action(Kind.UNLOCK, pod, text, status.lockouts, LEFTOVER_SECONDS))
    return unlocks + [
        Action(Kind.RESET, pod, f"reset {join_names(status.leftovers)} on {pod}", delay=LEFTOVER_SECONDS)
        for pod, status in survey.servers.items()
        if status.leftovers and not status.busy
    ]


def _releases(survey: Survey, delay: float) -> list[Action]:
    return [
        Action(Kind.RELEASE, name, f"remove the operator's finalizers from the terminated pod {name}", delay=delay)
        for name, pod in survey.pods.items()
        if pod.stuck
    ]


def _stop(pod: str) -> Action:
    return Action(Kind.STOP, pod, f"stop Group Replication on {pod}")


def _exclude(pod: str) -> Action:
    return Action(Kind.EXCLUDE, pod, f"keep {pod} out of the group, by giving it an empty errant transaction")


def _bootstrap(pod: str) -> Action:
    return Action(Kind.BOOTSTRAP, pod, f"bootstrap the group on {pod}")
