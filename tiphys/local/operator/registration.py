"""Add new members to the cluster metadata with the same delay and failure mode as Oracle's operator.

MySQL Shell's `add_instance` registers a member 2 to 4 s after the member is ONLINE and its pod is Ready. The row is
written on the server that was primary when the member joined. If the primary has changed since, the write fails with
error 1290, and the operator retries a minute later.

If the unregistered member has become the primary by then, the operator cannot find the cluster ("Metadata for instance
... not found"). Until a user makes another member the primary, the operator does not rejoin members or release deleted
pods, and Routers send no clients to the unregistered primary. This was observed with operator 9.1.0-2.2.2 and MySQL
9.7.4, after a rolling restart and after a manual switchover.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tiphys.local.innodbcluster.metadata import ClusterMetadata
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import ObservedServer

RETRY_SECONDS = 60.0
"""Delay before retrying to add a member to the cluster metadata.

The retry also fails if the current primary is missing from the metadata.
"""


@dataclass
class _Newcomer:
    """A member that is not in the cluster metadata yet.

    Attributes:
        primary: UUID of the server that was primary when this member started to join.
        online_since: Time at which the member was first seen ONLINE, or None.
        missed_since: Time at which a change of primary was first seen, or None.
    """

    primary: str | None
    online_since: float | None = None
    missed_since: float | None = None


class Registrations:
    """Tracks the members of one cluster that are waiting to be added to the cluster metadata.

    Args:
        register_seconds: Delay before a member that has come ONLINE is added to the metadata.
        now: A monotonic clock that returns seconds.
    """

    def __init__(self, register_seconds: float, now: Callable[[], float] = time.monotonic):
        self._register_seconds, self._now = register_seconds, now
        self._new_members: dict[str, _Newcomer] = {}

    @property
    def pending(self) -> bool:
        """Whether any new member is still missing from the cluster metadata."""
        return bool(self._new_members)

    def awaits(self, diagnosis: Diagnosis) -> bool:
        """Return whether new joins must wait because a member is still recovering or is not in the metadata yet."""
        registered = {item.uuid for item in diagnosis.registered}
        overdue = {uuid for uuid, newcomer in self._new_members.items() if newcomer.missed_since is not None}
        peers = diagnosis.group.peers if diagnosis.group else ()
        return any(peer.state == "RECOVERING" or peer.uuid not in registered | overdue for peer in peers)

    def joins(self, uuid: str, primary: str | None) -> None:
        """Record that a server is starting to join the group, and which server is the primary at that time."""
        self._new_members[uuid] = _Newcomer(primary)

    def due(self, members: Sequence[ObservedServer], diagnosis: Diagnosis, metadata: ClusterMetadata) -> frozenset[str]:
        """Return the UUIDs of the members that should be added to the cluster metadata now."""
        registered = {item.uuid for item in metadata.instances}
        states = {peer.uuid: peer.state for peer in diagnosis.group.peers} if diagnosis.group else {}
        online = {item.view.uuid for item in members if item.view and states.get(item.view.uuid) == "ONLINE"}
        self._new_members = {uuid: item for uuid, item in self._new_members.items() if uuid not in registered}
        return frozenset(uuid for uuid in online - registered if self._is_due(uuid, diagnosis.primary))

    def _is_due(self, uuid: str, primary: str | None) -> bool:
        now, newcomer = self._now(), self._new_members.setdefault(uuid, _Newcomer(primary))
        if newcomer.online_since is None:
            newcomer.online_since = now
        if newcomer.primary != primary and newcomer.missed_since is None:
            newcomer.missed_since = now
        if newcomer.missed_since is not None:
            return now - newcomer.missed_since >= RETRY_SECONDS
        return now - newcomer.online_since >= self._register_seconds


def join_error(member: ObservedServer, diagnosis: Diagnosis) -> str:
    """Return the error with which MySQL Shell would refuse to add a server to the cluster, or an empty string.

    A pod always has the same server_id. If its volume was replaced but the operator did not handle the pod's deletion,
    the old server's metadata entry still has that server_id. Deleting the pod again removes the entry.
    """
    if member.view and any(
        item.label == member.name and item.uuid != member.view.uuid for item in diagnosis.registered
    ):
        return f"MySQL Shell error 51606: an old entry in the cluster metadata has the server_id of {member.name}"
    return ""


def is_blind(diagnosis: Diagnosis) -> bool:
    """Return whether the primary is missing from the metadata, in which case the operator cannot find the cluster."""
    registered = {item.uuid for item in diagnosis.registered}
    return bool(registered) and diagnosis.primary not in registered
