"""The state of a server pod and its MySQL server. The operator bases all of its decisions on this state."""

import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from steps.clients.mysql.gtid import GtidSet
from steps.core.timestamps import require_time
from tiphys.local.api import objects
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.metadata import ClusterMetadata

IN_GROUP = ("ONLINE", "RECOVERING")


@dataclass(frozen=True)
class Peer:
    """One row of ``performance_schema.replication_group_members``.

    Attributes:
        address: The member's report_host, which is its pod's IP address.
        state: ONLINE, RECOVERING, UNREACHABLE, OFFLINE or ERROR.
        role: PRIMARY, SECONDARY or an empty string.
    """

    uuid: str
    address: str
    state: str
    role: str


@dataclass(frozen=True)
class View:
    """The state that one server reports about itself and its group.

    Attributes:
        gtids: The transactions that the server has executed or received.
        empty: Whether the server has never executed a transaction.
        peers: The group members that the server sees. Outside a group, it sees only itself as OFFLINE.
        view_id: The group's view ID, or an empty string outside a group.
        starting: Whether the server is currently executing START GROUP_REPLICATION.
        rejoining: Whether the server is attempting an auto-rejoin after being expelled. MySQL 9.7 hangs if Group
            Replication is stopped during that time.
        seeds: The value of group_replication_group_seeds.
        metadata: The server's copy of the cluster metadata, or None if it has none.
        check_ins: Unix time of each Router's last check-in, by router_id.
        channels: The server's replication channels, excluding those of Group Replication.
        is_fenced: Whether it has super_read_only, and the member action that turns that off on a primary is disabled.
    """

    uuid: str
    version: str = ""
    gtids: GtidSet = field(default_factory=lambda: GtidSet({}))
    empty: bool = False
    peers: tuple[Peer, ...] = ()
    view_id: str = ""
    starting: bool = False
    rejoining: bool = False
    seeds: str = ""
    metadata: ClusterMetadata | None = None
    check_ins: Mapping[int, float] = field(default_factory=dict)
    channels: tuple[str, ...] = ()
    is_fenced: bool = False

    @property
    def own(self) -> Peer | None:
        """The entry in `peers` that describes this server."""
        return next((peer for peer in self.peers if peer.uuid == self.uuid), None)

    @property
    def state(self) -> str:
        """The member state that the server reports for itself."""
        return self.own.state if self.own else "OFFLINE"

    @property
    def in_group(self) -> bool:
        """Whether the server considers itself a member of a group."""
        return self.state in IN_GROUP

    @property
    def has_quorum(self) -> bool:
        """Whether the server can reach a majority of its group."""
        return self.in_group and 2 * sum(peer.state in IN_GROUP for peer in self.peers) > len(self.peers)


@dataclass(frozen=True)
class ObservedServer:
    """A server pod and the state reported by its MySQL server.

    Attributes:
        address: The pod's IP address, or an empty string if it has none yet.
        configured: Whether the sidecar has created the server's accounts.
        running: Whether the kubelet reports the mysqld container as running.
        ready: Whether the mysqld container passes its readiness probe.
        restarts: Restart count of the mysqld container.
        deleting: Seconds since the pod's deletion was requested, or None if it is not being deleted.
        guarded: Whether the pod has the membership finalizer, which is removed after the server leaves its group.
        held: Whether the pod has kopf's finalizer, which is removed once the operator has handled its deletion.
        view: The state that the server reported, or None if it did not respond.
    """

    name: str
    uid: str
    ordinal: int
    address: str = ""
    configured: bool = False
    running: bool = False
    ready: bool = field(default=False, kw_only=True)
    restarts: int = field(default=0, kw_only=True)
    deleting: float | None = None
    guarded: bool = False
    held: bool = field(default=False, kw_only=True)
    view: View | None = None


def condition(pod: Mapping[str, Any], kind: str) -> bool:
    """Return whether the pod condition of type `kind` is true."""
    return objects.condition(pod, kind).get("status") == "True"


def seconds_since_deletion(pod: Mapping[str, Any]) -> float | None:
    """Return the seconds since a pod's deletion was requested, or None if it is not being deleted.

    A pod's deletionTimestamp is the time of the request plus the grace period.
    """
    meta = pod["metadata"]
    if not (timestamp := meta.get("deletionTimestamp")):
        return None
    due = require_time(timestamp).timestamp()
    grace = float(meta.get("deletionGracePeriodSeconds") or 0)
    return max(0.0, time.time() - (due - grace))


def from_pod(pod: Mapping[str, Any], view: View | None, deleting: float | None) -> ObservedServer:
    meta, status = pod["metadata"], pod.get("status") or {}
    containers = {item["name"]: item for item in status.get("containerStatuses") or []}
    server = containers.get("mysql") or {}
    finalizers = meta.get("finalizers") or []
    return ObservedServer(
        name=meta["name"],
        uid=meta["uid"],
        ordinal=int(meta["name"].rpartition("-")[2]),
        address=status.get("podIP") or "",
        configured=condition(pod, names.GATE_CONFIGURED),
        running="running" in (server.get("state") or {}),
        ready=bool(server.get("ready")),
        restarts=int(server.get("restartCount") or 0),
        deleting=deleting,
        guarded=names.FINALIZER_MEMBER in finalizers,
        held=names.FINALIZER_KOPF in finalizers,
        view=view,
    )
