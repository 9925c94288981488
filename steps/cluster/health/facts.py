"""Data about a cluster's group, Routers and tables that the checks evaluate."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from steps.cluster.cluster_set import ClusterSet
from steps.cluster.health.outage import Outage
from steps.cluster.operator.pending_work import PendingWork
from steps.cluster.topology import Member, Topology


@dataclass(frozen=True)
class Queues:
    """The number of transactions in each of a member's replication queues.

    Attributes:
        certifying: Transactions that were received from the group but not yet checked for conflicts.
        applying: Transactions that are certified but not yet applied.
    """

    certifying: int
    applying: int


@dataclass(frozen=True)
class Route:
    """The result of connecting to a Router port.

    Attributes:
        server: UUID of the server that responded, or empty if the connection failed.
        error: Reason why the connection failed.
    """

    server: str = ""
    error: str = ""


@dataclass(frozen=True)
class OpenRestore:
    """A restore that was started on a server and has not finished.

    `running` is true if any restore is currently active on that server, even a different one.
    """

    backup: str
    phase: str
    workflow: str
    running: bool


@dataclass(frozen=True)
class Facts:
    """The state of one cluster, as read by check-cluster.

    Attributes:
        operator_status: Value of ``status.cluster.status``, or empty if the operator has not set it.
        operator_online: Number of online instances according to the operator.
        writes: Result of connecting to the Service's read-write port, or None if it was not tried.
        reads: Result of connecting to the Service's read-only port, or None if it was not tried.
        queues: Replication queues, keyed by pod name.
        keyless: Tables without a primary key, as schema.table, or None if they could not be read.
        errant: Errant GTID sets keyed by pod name, or None if they could not be read.
        pods: One message for each pod that is not ready, with the reason.
        abandoned_pods: Commands that remove the finalizers of stuck terminating server pods, keyed by pod name.
        each_router: Result of connecting to each ready Router's read-write port, keyed by pod name.
        pending: The operator's pending operations on the servers.
        outage: The reasons why the operator cannot restore the group, if it has no quorum.
        stuck_alone: Whether the group has one member, which waits for the vote of a member that died while joining.
    """

    name: str
    operator_status: str
    operator_online: int
    topology: Topology
    routers_wanted: int
    routers_ready: int
    writes: Route | None = None
    reads: Route | None = None
    queues: Mapping[str, Queues] = field(default_factory=dict)
    keyless: Sequence[str] | None = None
    errant: Mapping[str, str] | None = None
    pods: Sequence[str] = ()
    abandoned_pods: Mapping[str, str] = field(default_factory=dict, kw_only=True)
    restores: Sequence[OpenRestore] = ()
    each_router: Mapping[str, Route] = field(default_factory=dict)
    pending: PendingWork = field(default_factory=PendingWork)
    cluster_set: ClusterSet = field(default_factory=ClusterSet)
    outage: Outage = field(default_factory=Outage)
    stuck_alone: bool = False

    @property
    def writers_by_mode(self) -> tuple[Member, ...]:
        """The primaries if the group is in multi-primary mode, otherwise an empty tuple."""
        return several_primaries(self.topology)


def several_primaries(topology: Topology) -> tuple[Member, ...]:
    """Return the ONLINE members if there are at least two and all are primaries, otherwise an empty tuple."""
    online = tuple(member for member in topology.members if member.state == "ONLINE")
    return online if len(online) > 1 and all(member.role == "PRIMARY" for member in online) else ()
