"""Switches a group between single-primary and multi-primary mode, and waits for the majority to confirm it."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.cluster.locks import multi_primary
from steps.cluster.locks.history import HistoryStore
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.election import applier_queues, choose_primary, election_weights
from steps.cluster.operations.group_mode.plan import Mode, numbering
from steps.cluster.operations.group_mode.survey import inspect_group
from steps.cluster.operations.restarts.soundness import DIVERGENCE, promotion_refusals, unsound_members, without
from steps.cluster.operations.switching.action import GroupAction
from steps.cluster.operations.switching.candidates import unready_members, unready_refusals
from steps.cluster.operations.switching.pending import wait_for_group_action
from steps.cluster.operations.switching.rules import OPEN_TRANSACTIONS, SwitchRules
from steps.cluster.state.operator.pending_work import registered_servers
from steps.cluster.state.topology import Member, Topology, read_topology
from steps.core.errors import StepError, Temporary, TimedOut
from steps.core.log import log
from steps.core.polling import poll

LOOK_SECONDS = 0.2
TO_MULTI = "SELECT group_replication_switch_to_multi_primary_mode()"
TO_SINGLE = "SELECT group_replication_switch_to_single_primary_mode(%s)"
SINGLE_SQL = "SELECT @@global.group_replication_single_primary_mode"
NUMBERS = ("auto_increment_increment", "auto_increment_offset")
DEFAULTS = (1, 1)

_ENDING_NOTHING = SwitchRules(transaction_seconds=None, accepted=(OPEN_TRANSACTIONS,))
"""The rules of the automatic switch back, which an idle transaction must not postpone."""


def to_multi(
    cluster: ClusterHandle, note: multi_primary.MultiPrimaryMode, seconds: float, rules: SwitchRules
) -> multi_primary.MultiPrimaryMode:
    """Switch to multi-primary mode. Return `note`, updated with the previous auto-increment settings.

    Raises:
        TimedOut: The majority did not confirm the mode in time.
    """
    group = inspect_group(read_topology(cluster), cluster.credentials)
    numbers = numbering(group.servers)
    previous = {pod: [group.servers[pod].increment, group.servers[pod].offset] for pod in numbers}
    # If an interrupted attempt already saved the original auto-increment settings, do not overwrite them.
    note = replace(note, numbers={**previous, **note.numbers})
    multi_primary.write(cluster, note)
    # Set the auto-increment variables first, because the switch overwrites them if they have their default values.
    _set_auto_increment(group.topology, cluster.credentials, numbers)
    if group.mode is not Mode.MULTI:
        _promote_all(cluster, group.topology, rules, seconds)
    _wait(cluster, Mode.MULTI, "", seconds)
    note = replace(note, state=multi_primary.SETTLED)
    multi_primary.write(cluster, note)
    return note


def to_single(
    cluster: ClusterHandle,
    note: multi_primary.MultiPrimaryMode | None,
    preferred: str,
    seconds: float,
    rules: SwitchRules = _ENDING_NOTHING,
) -> Topology:
    """Switch to single-primary mode, restore the auto-increment settings, and remove the annotation.

    Args:
        note: The cluster's multi-primary record, if it has one.
        preferred: Pod of the new primary. If empty, the previous primary is used if it is sound, or else the best
            sound member.
        seconds: Timeout for the switch.

    Returns:
        The topology after the switch.

    Raises:
        Temporary: No member is reachable.
        TimedOut: The majority did not confirm the mode in time.
    """
    wait_for_group_action(cluster)
    topology = read_topology(cluster)
    if topology.primary is None or inspect_group(topology, cluster.credentials).mode is not Mode.SINGLE:
        sound = topology if preferred else without(topology, unsound_members(topology, cluster.credentials))
        # If no member is sound, a rollback must still end the mode, because every member accepts writes until then.
        eligible = sound if sound.online else topology
        chosen = choose(eligible, cluster.credentials, preferred or (note.primary if note else ""))
        if not preferred and eligible.online > 1 and _lag_refusals(chosen, topology, cluster.credentials):
            chosen = choose(without(eligible, [chosen.pod]), cluster.credentials, "")
        _demote_others(cluster, topology, chosen, rules, seconds)
        topology = _wait(cluster, Mode.SINGLE, chosen.pod, seconds)
    if note is not None:
        _restore_auto_increment(topology, cluster.credentials, note.numbers)
    multi_primary.remove(cluster)
    return topology


def divergence_refusals(
    topology: Topology,
    credentials: Credentials,
    mode: Mode,
    preferred: str,
    needed: Sequence[str],
    *,
    accepted: Sequence[str],
) -> list[str]:
    """Return a refusal if the switch would make an unsound member a primary.

    Args:
        preferred: Pod that the user named as the primary, or an empty string.
        needed: The other acceptances that the switch needs.
    """
    unsound = unsound_members(topology, credentials, accepted)
    if mode is Mode.MULTI:
        advice = "Multi-primary mode makes every member a primary, so run check-cluster and repair it first"
        return [f"{pod} {why}. {advice}" for pod, why in unsound.items()]
    online = [member.pod for member in topology.online_with_address]
    parameters = {"cluster": topology.cluster, "mode": mode.value, "accept": ",".join([DIVERGENCE, *needed])}
    return promotion_refusals([preferred] if preferred else online, unsound, "set-topology", "primary", **parameters)


def choose(topology: Topology, credentials: Credentials, preferred: str) -> Member:
    """Return the member in pod `preferred` if it is ONLINE, and otherwise the best ONLINE member.

    Raises:
        Temporary: No ONLINE member has a pod.
    """
    online = topology.online_with_address
    match = next((member for member in online if member.pod == preferred), None)
    if match is not None:
        return match
    first = _reachable_member(topology)
    # Prefer members that are registered in the cluster metadata, because Routers ignore all others.
    registered = registered_servers(first, credentials, 5.0)
    online = [member for member in online if member.id in registered] or online
    return choose_primary(online, election_weights(topology, credentials), applier_queues(first, credentials)) or first


def _reachable_member(topology: Topology) -> Member:
    """Return an ONLINE member that has an address, preferring the primary."""
    online = topology.online_with_address
    if not online:
        raise Temporary(f"No member of {topology.cluster} is reachable: {topology.summary()}. Run check-cluster.")
    return min(online, key=lambda peer: (peer.role != "PRIMARY", peer.pod))


def _promote_all(cluster: ClusterHandle, topology: Topology, rules: SwitchRules, seconds: float) -> None:
    primary = _reachable_member(topology)
    action = GroupAction(
        caller=primary,
        writers=[primary],
        credentials=cluster.credentials,
        rules=rules,
        history=HistoryStore(cluster, rules.workflow),
        timeout=seconds,
        demotes=False,
    )
    action.run(
        lambda: unready_refusals(unready_members(_others(topology, primary), primary, cluster.credentials)),
        lambda connection: _switch_mode(connection, primary, TO_MULTI),
    )


def _demote_others(
    cluster: ClusterHandle, topology: Topology, chosen: Member, rules: SwitchRules, seconds: float
) -> None:
    action = GroupAction(
        caller=chosen,
        writers=_others(topology, chosen),
        credentials=cluster.credentials,
        rules=rules,
        history=HistoryStore(cluster, rules.workflow),
        timeout=seconds,
        blocks_clients=True,
    )
    action.run(
        lambda: _lag_refusals(chosen, topology, cluster.credentials),
        lambda connection: _switch_mode(connection, chosen, TO_SINGLE, chosen.id),
    )


def _others(topology: Topology, member: Member) -> list[Member]:
    return [each for each in topology.online_with_address if each.id != member.id]


def _lag_refusals(member: Member, topology: Topology, credentials: Credentials) -> list[str]:
    """Return a refusal if a member does not keep up with each of the other primaries."""
    for writer in _others(topology, member):
        if unready := unready_members([member], writer, credentials):
            return unready_refusals(unready)
    return []


def _switch_mode(connection: Connection, member: Member, sql: str, *values: str) -> None:
    log("mode-switch-started", asked=member.pod, sql=sql.removeprefix("SELECT "))
    rows = query(connection, sql, values)
    log("mode-switched", said=str(rows[0][0]) if rows else "")


def _wait(cluster: ClusterHandle, mode: Mode, primary: str, seconds: float) -> Topology:
    """Wait until the majority view and every ONLINE member report the given mode."""
    attempts = poll(seconds, interval=LOOK_SECONDS)
    for _ in attempts:
        topology = read_topology(cluster)
        unmet = missing(topology, mode, primary) or _settings(topology, cluster.credentials, mode)
        if not unmet:
            log("mode-verified", mode=mode.value, group=roles(topology), seconds=round(attempts.elapsed, 3))
            return topology
    raise TimedOut(
        f"The switch of {cluster} to {mode.value} mode returned, but after {seconds:.0f} s {unmet}. Run "
        "check-cluster, then run set-topology again. It resumes where it stopped."
    )


def missing(topology: Topology, mode: Mode, primary: str = "") -> str:
    """Return why the switch to the given mode is not complete yet, or an empty string if it is."""
    if not topology.members:
        return f"there is {topology.summary()}"
    if mode is Mode.SINGLE:
        if topology.primary is None or (primary and topology.primary.pod != primary):
            return f"the majority reports {roles(topology)}, expected {primary or 'one member'} as the only primary"
        writable = sorted(
            pod for pod, view in topology.views.items() if view.writable and view.own_id != topology.primary.id
        )
        return f"{', '.join(writable)} also accepts writes" if writable else ""
    secondaries = [member.pod for member in topology.online_members if member.role != "PRIMARY"]
    if secondaries:
        return f"the majority does not report {', '.join(secondaries)} as primary ({roles(topology)})"
    online = {member.id for member in topology.online_members}
    read_only = sorted(pod for pod, view in topology.views.items() if view.own_id in online and not view.writable)
    return f"{', '.join(read_only)} does not accept writes" if read_only else ""


def _settings(topology: Topology, credentials: Credentials, mode: Mode) -> str:
    for member in topology.members:
        if member.is_online and member.address:
            try:
                with member.session(credentials) as connection:
                    single = bool(query(connection, SINGLE_SQL)[0][0])
            except StepError as error:
                return f"{member.pod} does not respond: {error}"
            if single is not (mode is Mode.SINGLE):
                return f"{member.pod} reports group_replication_single_primary_mode={'ON' if single else 'OFF'}"
    return ""


def roles(topology: Topology) -> str:
    """List each member's role on one line."""
    return ", ".join(f"{member.name} {member.role or member.state}" for member in topology.members)


def _set_auto_increment(topology: Topology, credentials: Credentials, numbers: Mapping[str, tuple[int, int]]) -> None:
    """Persist auto-increment settings that prevent members from generating the same values."""
    for pod, values in numbers.items():
        member = topology.member_in_pod(pod)
        if member is None:
            continue
        with session(member.address, SERVER_PORT, credentials, what=pod) as connection:
            for name, value in zip(NUMBERS, values, strict=True):
                query(connection, f"SET PERSIST {name} = {int(value)}")
        log("auto-increment-set", pod=pod, increment=values[0], offset=values[1])


def _restore_auto_increment(topology: Topology, credentials: Credentials, numbers: Mapping[str, list[int]]) -> None:
    """Restore the auto-increment settings of every reachable member. Failures are only logged."""
    for pod, values in numbers.items():
        member = topology.member_in_pod(pod)
        try:
            if member is None or not member.address:
                raise Temporary("it is not currently in the group")
            with session(member.address, SERVER_PORT, credentials, what=pod) as connection:
                for name, value in zip(NUMBERS, values, strict=True):
                    if tuple(values) == DEFAULTS:
                        query(connection, f"RESET PERSIST IF EXISTS {name}")
                        query(connection, f"SET GLOBAL {name} = {int(value)}")
                    else:
                        query(connection, f"SET PERSIST {name} = {int(value)}")
        except StepError as error:
            log(
                "auto-increment-restore-failed",
                pod=pod,
                why=str(error),
                what=f"SET PERSIST {NUMBERS[0]} and {NUMBERS[1]} = {values}",
            )
