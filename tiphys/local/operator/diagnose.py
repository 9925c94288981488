"""A pure function that derives the cluster status from the state that each server reports.

The rules follow Oracle's operator (mysqloperator/controller/diagnose.py, 9.1). They depend on which servers have
quorum, which are outside the group and which did not respond.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from tiphys.local.innodbcluster.metadata import Instance
from tiphys.local.operator.member import IN_GROUP, ObservedServer, View


@dataclass(frozen=True)
class Diagnosis:
    """The diagnosed state of a cluster.

    Attributes:
        status: The value for ``status.cluster.status``. It is empty while the group has quorum but is still electing a
            primary, and the previous status is then kept.
        group: The view of the only partition with quorum and a primary. It comes from the primary, or from another
            member if the primary is unresponsive. None if there is not exactly one such partition.
        primary: Server UUID of that partition's primary.
        online: Names of the pods that are ONLINE in that partition.
    """

    status: str
    group: View | None = None
    primary: str | None = None
    online: tuple[str, ...] = ()

    @property
    def registered(self) -> frozenset[Instance]:
        """The servers listed in the cluster metadata."""
        return self.group.metadata.instances if self.group and self.group.metadata else frozenset()


def _primary(view: View) -> str | None:
    found = [peer.uuid for peer in view.peers if peer.role == "PRIMARY" and peer.state == "ONLINE"]
    return found[0] if len(found) == 1 else None


def diagnose(members: Sequence[ObservedServer], created: bool, deleting: bool) -> Diagnosis:
    """Determine a cluster's status.

    Args:
        created: Whether the group has ever been bootstrapped.
        deleting: Whether the InnoDBCluster is being deleted.
    """
    views = {member.name: member.view for member in members if member.view is not None}
    quorum_views = [view for view in views.values() if view.has_quorum]
    primaries = {peer.uuid for view in quorum_views for peer in [view.own] if peer and peer.role == "PRIMARY"}
    if not primaries:  # The primary may be unresponsive, so check which primary the other members report.
        primaries = {uuid for view in quorum_views if (uuid := _primary(view))}
    group = _group(quorum_views, primaries) if len(primaries) == 1 else None
    states = {peer.uuid: peer.state for peer in group.peers} if group else {}
    online = tuple(
        sorted(name for name, view in views.items() if group and view.in_group and states.get(view.uuid) == "ONLINE")
    )
    primary = next(iter(primaries)) if group else None
    if deleting:
        return Diagnosis("FINALIZING", group, primary, online)
    if not created:
        configured = any(member.configured for member in members)
        return Diagnosis("INITIALIZING" if configured else "PENDING", group, primary, online)
    if quorum_views and not primaries:
        return Diagnosis("")
    return Diagnosis(_status(members, group, len(primaries)), group, primary, online)


def has_many_primaries(members: Sequence[ObservedServer]) -> bool:
    return any(sum(peer.role == "PRIMARY" for peer in member.view.peers) > 1 for member in members if member.view)


def observed_states(members: Sequence[ObservedServer], diagnosis: Diagnosis) -> dict[str, str]:
    """Return each server's state, by pod UID. The cluster status is updated only when one of these states changes.

    The cluster status can lag by half a minute, for two reasons. First, a failed member's state changes only when its
    pod is Ready again or the operator has handled the pod's deletion. Second, a new member has no state until it is in
    the cluster metadata.

    For example, a rebuilt member does not affect the status while it recovers. The status still shows ONLINE and counts
    only the other members.
    """
    registered = {item.uuid for item in diagnosis.registered}
    online = diagnosis.online if diagnosis.group else [m.name for m in members if m.view and m.view.in_group]
    states = {}
    for member in members:
        if member.deleting is not None:
            if member.held and not member.guarded:
                states[member.uid] = "out"
        elif member.ready and member.view and (member.view.uuid in registered or not registered):
            states[member.uid] = f"{member.restarts} {member.name in online}"
        elif member.view and member.view.empty and not member.guarded:
            states[member.uid] = "empty"
    return states


def _group(quorum_views: Sequence[View], primaries: set[str]) -> View | None:
    uuid = next(iter(primaries))
    candidates = [view for view in quorum_views if any(p.uuid == uuid and p.state in IN_GROUP for p in view.peers)]
    # Prefer the primary's view of the group. Otherwise, use the view with the most active members.
    candidates.sort(
        key=lambda view: (view.uuid != uuid, -sum(peer.state in IN_GROUP for peer in view.peers), view.uuid)
    )
    return candidates[0] if candidates else None


def _status(members: Sequence[ObservedServer], group: View | None, primaries: int) -> str:
    states = {peer.uuid: peer.state for peer in group.peers} if group else {}
    addresses = {peer.address for peer in group.peers} if group else set()
    registered = {item.uuid for item in group.metadata.instances} if group and group.metadata else set()
    unreachable = offline = isolated = 0
    for member in members:
        view = member.view
        if view is None:
            # An unresponsive server counts as offline if it has left the group or its mysqld is not running.
            # An unresponsive server that is running and has not left the group counts as unreachable.
            has_left = member.deleting is not None and group is not None and member.address not in addresses
            unreachable += member.running and member.configured and not has_left
            offline += member.configured and (has_left or not member.running)
        elif view.in_group:
            isolated += states.get(view.uuid) not in IN_GROUP
        elif group is None or view.uuid in registered or view.uuid in states or member.deleting is not None:
            offline += 1  # A server that has never joined the group is not counted as offline.
    if primaries > 1:
        return _mark_uncertain("SPLIT_BRAIN", unreachable)
    if group:
        return "ONLINE_UNCERTAIN" if unreachable else "ONLINE_PARTIAL" if offline or isolated else "ONLINE"
    if isolated:
        return _mark_uncertain("NO_QUORUM", unreachable)
    if offline:
        return _mark_uncertain("OFFLINE", unreachable)
    return "UNKNOWN"


def _mark_uncertain(status: str, unreachable: int) -> str:
    return f"{status}_UNCERTAIN" if unreachable else status
