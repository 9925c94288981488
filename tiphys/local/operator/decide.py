"""What to do next for a cluster: a pure function of its servers' answers."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from tiphys.local.innodbcluster.names import group_address
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import IN_GROUP, Member

STOP_SECONDS = 10.0
"""How long a pod that is going is asked to leave its group before it is let go all the same."""


@dataclass(frozen=True)
class Join:
    """Bring a member (back) into the group.

    Attributes:
        member: who.
        rejoin: it has been in before.
    """

    member: Member
    rejoin: bool


@dataclass(frozen=True)
class Leave:
    """Have a member whose pod is going leave its group."""

    member: Member


@dataclass(frozen=True)
class AllowShutdown:
    """Let a server end: it is out of its group, and nothing of the operator's waits for it."""

    member: Member


@dataclass(frozen=True)
class AllowDeletion:
    """Let a pod go for good: all has been done about its end."""

    member: Member


@dataclass(frozen=True)
class SetSeeds:
    """Tell a member where its peers are, for the day when it is expelled and looks for them by itself.

    Attributes:
        member: who.
        seeds: value for group_replication_group_seeds.
    """

    member: Member
    seeds: str


@dataclass(frozen=True)
class Errant:
    """A server has transactions that the group has not; it must not join.

    Attributes:
        member: who.
        count: how many.
    """

    member: Member
    count: int


@dataclass(frozen=True)
class Lost:
    """A server believes to be in a group that has quorum without it and does not list it.

    Attributes:
        member: who.
    """

    member: Member


Action = Join | Leave | AllowShutdown | AllowDeletion | SetSeeds | Errant | Lost


def decide(members: Sequence[Member], diagnosis: Diagnosis, deleting: bool) -> list[Action]:
    """Return what to do for the members; what needs no group to be started (see `reboot`).

    Args:
        members: the server pods with what they answered.
        diagnosis: the cluster's.
        deleting: the InnoDBCluster is being deleted.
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


def awaits_expulsion(member: Member, diagnosis: Diagnosis) -> bool:
    """Whether a server has restarted, and cannot rejoin until the group expels its old incarnation."""
    group, view = diagnosis.group, member.view
    if group is None or view is None or view.state != "OFFLINE":
        return False
    return any(peer.uuid == view.uuid for peer in group.peers)


def _decide_for_deleted(member: Member, diagnosis: Diagnosis, deleting: bool) -> Action | None:
    assert member.deleting is not None
    if not member.guarded:
        return AllowDeletion(member) if member.held else None
    view = member.view
    can_leave = view and (view.in_group or view.starting or view.state == "ERROR") and not view.rejoining
    # At the cluster's end nobody stays who would have to find out; a server leaves as it shuts down.
    if can_leave and not deleting and member.deleting < STOP_SECONDS:
        return Leave(member)
    if view is None and member.running and not deleting and member.deleting < STOP_SECONDS / 2:
        return None  # perhaps it only did not answer this once
    # Its successor is a new member: the metadata forgets this one first, as soon as there is a primary to write it.
    registered = not diagnosis.status or any(item.label == member.name for item in diagnosis.registered)
    if registered and not deleting and member.deleting < STOP_SECONDS:
        return None
    return AllowShutdown(member)


def seeds(addresses: Iterable[str]) -> str:
    """Return group_replication_group_seeds for members with these pod addresses."""
    return ",".join(sorted(group_address(address) for address in addresses))


def _decide_for_joining(member: Member, diagnosis: Diagnosis) -> Action | None:
    group, view = diagnosis.group, member.view
    if group is None or view is None or not member.configured or view.starting or view.rejoining:
        return None
    is_listed = any(peer.uuid == view.uuid for peer in group.peers)
    if view.state in IN_GROUP:
        if not is_listed:
            return Lost(member)
        expected_seeds = seeds(peer.address for peer in group.peers)
        return SetSeeds(member, expected_seeds) if view.state == "ONLINE" and view.seeds != expected_seeds else None
    if is_listed:
        # The group has not yet noticed that this server's last life ended. A new one cannot join under the
        # same address until it has been expelled; asking earlier only makes the server wait.
        return None
    if not group.gtids.contains(view.gtids):
        errant_count = len(group.gtids.union(view.gtids)) - len(group.gtids)
        return Errant(member, errant_count)
    registered = {item.uuid for item in diagnosis.registered}
    if view.uuid in registered and not member.ready:
        return None  # it is missed only once its pod is Ready again
    return Join(member, rejoin=view.uuid in registered)
