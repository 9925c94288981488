"""A pure function that decides the next actions for a cluster from the state of its servers."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from tiphys.local.innodbcluster.names import group_address
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import IN_GROUP, ObservedServer

STOP_SECONDS = 10.0
"""Timeout for removing a deleted pod's server from its group. After the timeout, the server may shut down anyway."""


@dataclass(frozen=True)
class Join:
    """Action that adds a member to the group. `rejoin` is true if the server has been a member before."""

    member: ObservedServer
    rejoin: bool


@dataclass(frozen=True)
class Leave:
    """Action that removes a deleted pod's server from the replication group."""

    member: ObservedServer


@dataclass(frozen=True)
class AllowShutdown:
    """Action that removes the membership finalizer from a deleted pod, which lets the pod's server shut down."""

    member: ObservedServer


@dataclass(frozen=True)
class AllowDeletion:
    """Action that removes the kopf finalizer from a terminating pod, so that the pod's deletion can complete."""

    member: ObservedServer


@dataclass(frozen=True)
class SetSeeds:
    """Action that sets group_replication_group_seeds, which a member uses to rejoin after being expelled."""

    member: ObservedServer
    seeds: str


@dataclass(frozen=True)
class Errant:
    """A server that must not join the group, because it has `count` errant transactions."""

    member: ObservedServer
    count: int


Action = Join | Leave | AllowShutdown | AllowDeletion | SetSeeds | Errant


def decide(members: Sequence[ObservedServer], diagnosis: Diagnosis, deleting: bool) -> list[Action]:
    """Return the actions for a cluster's members. Bootstrapping the group is decided separately in `reboot`.

    `deleting` is true if the InnoDBCluster is being deleted.
    """
    actions: list[Action] = []
    for member in members:
        if member.deleting is not None:
            action = _decide_for_deleted(member, diagnosis, deleting)
        elif deleting:
            action = None
        else:
            action = _decide_for_joining(member, diagnosis)
        if action:
            actions.append(action)
    return actions


def awaits_expulsion(member: ObservedServer, diagnosis: Diagnosis) -> bool:
    """Return whether a restarted server is still listed in the group, and so cannot rejoin until it is expelled."""
    group, view = diagnosis.group, member.view
    if group is None or view is None or view.state != "OFFLINE":
        return False
    return any(peer.uuid == view.uuid for peer in group.peers)


def _decide_for_deleted(member: ObservedServer, diagnosis: Diagnosis, deleting: bool) -> Action | None:
    assert member.deleting is not None
    if not member.guarded:
        return AllowDeletion(member) if member.held else None
    view = member.view
    can_leave = view and (view.in_group or view.starting or view.state == "ERROR") and not view.rejoining
    # Skip STOP GROUP_REPLICATION if the whole cluster is being deleted. Each server leaves the group as it shuts down.
    if can_leave and not deleting and member.deleting < STOP_SECONDS:
        return Leave(member)
    if view is None and member.running and not deleting and member.deleting < STOP_SECONDS / 2:
        return None  # The server did not respond. Wait briefly, in case it has missed only one probe.
    # Delay the shutdown until this member has been removed from the cluster metadata.
    # The replacement pod's server then joins the group as a new member.
    registered = not diagnosis.status or any(item.label == member.name for item in diagnosis.registered)
    if registered and not deleting and member.deleting < STOP_SECONDS:
        return None
    return AllowShutdown(member)


def seeds(addresses: Iterable[str]) -> str:
    """Return the group_replication_group_seeds value for members with the given pod addresses."""
    return ",".join(sorted(group_address(address) for address in addresses))


def _decide_for_joining(member: ObservedServer, diagnosis: Diagnosis) -> Action | None:
    group, view = diagnosis.group, member.view
    if group is None or view is None or not member.configured or view.starting or view.rejoining:
        return None
    is_listed = any(peer.uuid == view.uuid for peer in group.peers)
    if view.state in IN_GROUP:
        if not is_listed:
            return None
        expected_seeds = seeds(peer.address for peer in group.peers)
        return SetSeeds(member, expected_seeds) if view.state == "ONLINE" and view.seeds != expected_seeds else None
    if is_listed:
        # The server has restarted, but the group has not yet noticed that the previous mysqld process exited.
        # Do not join yet, because the join would block until the group has expelled the server's previous process.
        return None
    if not group.gtids.contains(view.gtids):
        errant_count = len(group.gtids.union(view.gtids)) - len(group.gtids)
        return Errant(member, errant_count)
    registered = {item.uuid for item in diagnosis.registered}
    if view.uuid in registered and not member.ready:
        return None  # Do not rejoin a former member until its pod is Ready again.
    return Join(member, rejoin=view.uuid in registered)
