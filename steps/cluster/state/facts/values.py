"""Data about a cluster's group, Routers and tables that the checks evaluate."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.cordon import Cordon
from steps.cluster.state.cluster_set import ClusterSet
from steps.cluster.state.facts.outage import Outage
from steps.cluster.state.operator.pending_work import PendingWork
from steps.cluster.state.topology import Member, Topology
from steps.core.advice import Advice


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
        pods: A message with the reason for each pod that is not ready, keyed by pod name.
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
    pods: Mapping[str, str] = field(default_factory=dict)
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
    online = tuple(topology.online_members)
    return online if len(online) > 1 and all(member.is_primary for member in online) else ()


@dataclass(frozen=True)
class Note:
    """A lock that a drill or runbook holds, with the state of the workflow that took the lock.

    Attributes:
        where: Location of the lock: the cluster, a node or the drill journal.
        workflow: Owner of the lock, or empty if it cannot be read.
        what: Name of the runbook or fault.
        since: Time when the lock was taken, in ISO 8601 format.
        state: Description of the run's phase or of the lock's expiry, for messages.
        over: Whether the lock is stale, meaning that its run will not release it.
    """

    where: str
    workflow: str
    what: str
    since: str
    state: str
    over: bool


@dataclass(frozen=True)
class Placement:
    """The Kubernetes objects that relate to a cluster.

    Attributes:
        budgets: PodDisruptionBudgets in the namespace, or None if they could not be read.
        notes: Locks held by drills and runbooks.
        cordoned: Cordoned nodes that run a server or have a drill's annotation, or None if nodes could not be read.
        read_error: Reason why budgets or nodes could not be read.
        at: Time when the objects were read.
        zones: The zone of each node, as far as it is known.
    """

    servers: Sequence[Object]
    routers: Sequence[Object]
    budgets: Sequence[Object] | None
    notes: Sequence[Note] = ()
    cordoned: Mapping[str, Cordon | None] | None = field(default_factory=dict)
    read_error: str = ""
    at: datetime = field(default_factory=lambda: datetime.now(UTC))
    zones: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Server:
    """The state that one server reports about itself.

    Attributes:
        at: Time of the reading, on the local clock.
        error: Reason why the server did not respond. If set, the fields below have their defaults.
        persisted: Persisted variables by name, which apply at the next startup.
        certificate_until: Expiry time of the server's TLS certificate, or None if it has no certificate.
        connections: Number of open connections.
        clock: Seconds by which the server's clock is ahead of the local clock.
        clock_error: Uncertainty of `clock`, which is half of the round-trip time.
        apply_seconds: Age of the oldest transaction being applied, or 0 if the applier is idle.
        stored_bytes: Size of the tablespaces, redo log and binary logs, or None if it is unknown.
        recovering: Whether a point-in-time recovery is running on the server.
        unfinished_recovery: Backup name of an unfinished recovery, or empty if there is none.
        recovery_channel: Whether the replication channel for recoveries exists.
        prepared_xa: XIDs of all prepared XA transactions, if any of these transactions is old.
        is_full: Whether `error` is error 1040, Too many connections.
        data_bytes: Size of the tablespaces.
    """

    pod: str
    at: datetime
    error: str = ""
    settings: Mapping[str, str] = field(default_factory=dict)
    persisted: Mapping[str, str] = field(default_factory=dict)
    certificate_until: datetime | None = None
    connections: int = 0
    clock: float = 0.0
    clock_error: float = 0.0
    apply_seconds: float = 0.0
    stored_bytes: int | None = None
    recovering: bool = False
    unfinished_recovery: str = ""
    recovery_channel: bool = False
    prepared_xa: tuple[str, ...] = ()
    is_full: bool = False
    components: tuple[str, ...] = ()
    data_bytes: int = 0

    @property
    def connections_used(self) -> float:
        """Fraction of max_connections in use."""
        return self.connections / max(1, int(self.settings.get("max_connections") or 151))

    @property
    def certificate_days(self) -> float | None:
        """Days until the certificate expires, or None if there is no certificate."""
        until = self.certificate_until
        return None if until is None else (until - self.at).total_seconds() / 86400


@dataclass(frozen=True)
class Volume:
    """The data volume of one server.

    Attributes:
        claim: Name of the PersistentVolumeClaim, or empty if there is none.
        claimed_bytes: Capacity of the claim, or else its requested size. It is 0 if both are unknown.
        stored_bytes: Data size reported by the server, or None if it is unknown.
        disk_bytes: Size of the file system, or None if it is unknown.
        used_bytes: Used space on the file system.
        error: Reason why the file system could not be read.
        claim_deleted: Whether the claim is marked for deletion although the pod is not.
        remedy: How to make room, if the volume is filling up.
        advice: The same as data.
    """

    pod: str
    claim: str = ""
    claimed_bytes: int = 0
    stored_bytes: int | None = None
    disk_bytes: int | None = None
    used_bytes: int = 0
    error: str = ""
    claim_deleted: bool = False
    remedy: str = ""
    advice: Sequence[Advice] = ()

    @property
    def disk_used(self) -> float | None:
        """Fraction of the file system in use, or None if it is unknown."""
        return self.used_bytes / self.disk_bytes if self.disk_bytes else None

    @property
    def claim_used(self) -> float | None:
        """Fraction of the claim that the server's files use, or None if it is unknown."""
        return None if self.stored_bytes is None or not self.claimed_bytes else self.stored_bytes / self.claimed_bytes

    @property
    def fullest(self) -> float:
        """The greater of `disk_used` and `claim_used`, or 0 if both are unknown."""
        return max(self.disk_used or 0, self.claim_used or 0)

    @property
    def fullest_usage(self) -> tuple[int, int]:
        """The used and total bytes from which `fullest` is computed."""
        if self.fullest == self.disk_used:
            return self.used_bytes, self.disk_bytes or 0
        return self.stored_bytes or 0, self.claimed_bytes
