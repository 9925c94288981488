"""The state of a cluster as plain data, from which a repair is planned."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.cluster_set import ClusterSet
from steps.cluster.state.topology import OFFLINE, UNREACHABLE, View

FORCING = "a forced quorum"
"""The value of `Status.busy` while `group_replication_force_members` is being set."""


@dataclass(frozen=True, kw_only=True)
class Status:
    """The state of a server, read over SQL.

    Attributes:
        received: Transactions that the group delivered to the relay log. Some may not be applied yet.
        uptime: Seconds since mysqld started.
        has_started: Whether anyone has run START GROUP_REPLICATION since then.
        group_name: Empty if Group Replication is not configured, as on a new volume.
        local_address: The server's `group_replication_local_address`.
        registered: The pod of each server UUID in this server's copy of the cluster metadata.
        channels: Replication channels that do not belong to the group. MySQL Shell refuses such a server.
        leftovers: Variables that a repair sets briefly and that are still set.
        busy: The statement that is starting, stopping or forcing the group on this server, if any.
        commits_hang: Whether the server is a group of one in which a commit hangs although the disk is not full.
        rejects_members: Whether the server is a group of one that has long been rejecting a restarted member.
        view_change_uuid: The UUID under which MySQL before 8.3 logs joins, if it is not the group's name.
        waits_for_space: Whether a commit hangs, and the server has recently logged that its disk is full.
        write_error: The error of a write by an ordinary account on a primary, or 0.
        lockouts: Variables that keep applications from using the server, now or after a restart.
        later_lockouts: The same for a server that is not ONLINE. They stay set until it is.
        lock_holders: Sessions whose explicit locks block the applier or all writes.
        channel_errors: The error number of each broken channel in `channels`.
        has_move_channel: Whether it has the channel of `migrate-in`, which a repair may remove.
        keeps_read_only: Whether the member action that makes a new primary writable is disabled.
    """

    view: View
    executed: GtidSet
    received: GtidSet = field(default_factory=GtidSet)
    uptime: int = 0
    has_started: bool = True
    group_name: str = ""
    local_address: str = ""
    single_primary: bool = True
    registered: Mapping[str, str] = field(default_factory=dict)
    cluster_set: ClusterSet = field(default_factory=ClusterSet)
    channels: tuple[str, ...] = ()
    leftovers: tuple[str, ...] = ()
    busy: str = ""
    commits_hang: bool = False
    rejects_members: bool = False
    view_change_uuid: str = ""
    datadir: str = ""
    waits_for_space: bool = False
    write_error: int = 0
    lockouts: tuple[str, ...] = ()
    later_lockouts: tuple[str, ...] = ()
    init_connect: str = ""
    lock_holders: tuple[int, ...] = ()
    is_cloning: bool = False
    channel_errors: Mapping[str, int] = field(default_factory=dict)
    has_move_channel: bool = False
    keeps_read_only: bool = False

    @property
    def backlog(self) -> int:
        """The number of transactions that a newly elected primary must apply before it serves applications."""
        is_elected = self.is_primary and self.single_primary and self.view.has_quorum
        return len(self.received - self.executed) if is_elected else 0

    @property
    def uuid(self) -> str:
        return self.view.own_id

    @property
    def group_uuids(self) -> set[str]:
        """The UUIDs under which the group numbers its transactions."""
        return {self.group_name.lower(), self.view_change_uuid.lower()}

    @property
    def held(self) -> GtidSet:
        """All transactions that the server has. It applies the received ones when Group Replication starts."""
        return self.executed | self.received

    @property
    def state(self) -> str:
        """The server's own member state, such as ONLINE or OFFLINE."""
        return next((member.state for member in self.view.members if member.id == self.uuid), OFFLINE)

    @property
    def is_primary(self) -> bool:
        return any(member.id == self.uuid and member.is_primary for member in self.view.group)

    @property
    def peers(self) -> frozenset[str]:
        """UUIDs of the members that the server can reach, including itself. Empty if it is not in a group."""
        return frozenset(member.id for member in self.view.group if member.state != UNREACHABLE)


@dataclass(frozen=True, kw_only=True)
class Pod:
    """The state of a server according to Kubernetes. The pod itself may not exist.

    Attributes:
        detail: The state of the pod and its node, as a clause.
        stopped: Whether a kubelet that is in contact with the API server reports that mysqld is not running.
        changing: Whether mysqld is starting, restarting or shutting down, so that its state will soon be different.
        stuck: Whether the pod has terminated, and only the operator's finalizers keep it from being replaced.
        denies_login: Whether the server responds with error 1045.
    """

    uid: str = ""
    address: str = ""
    detail: str = ""
    stopped: bool = False
    changing: bool = False
    terminating: bool = False
    stuck: bool = False
    denies_login: bool = False
    is_on_lost_node: bool = False


@dataclass(frozen=True, kw_only=True)
class Survey:
    """The state of all servers of a cluster.

    Attributes:
        pods: Every server that should exist, by pod name.
        servers: The status of each server that responds, by pod name.
        diverged: Servers outside the group that have different transactions under the same GTIDs as `reference`.
        reference: The server with which the others were compared.
        nodes_ready: Whether all nodes are known to be Ready, so that no deleted pod can still be running.
        multi_primary: Whether the cluster is meant to be in multi-primary mode.
        archived: The transactions in the binlog archive, or None if there is no archive or it was not read.
        late_writes: If only one server with data responds, its own transactions after the last one of the group.
        move_uuids: The UUIDs of the transactions that the group has received from the source of a move.
        is_standby: Whether the cluster is meant to be fenced. `move_uuids` then has the UUIDs of its sources.
    """

    cluster: str
    pods: Mapping[str, Pod]
    servers: Mapping[str, Status]
    diverged: frozenset[str] = frozenset()
    reference: str = ""
    nodes_ready: bool = False
    multi_primary: bool = False
    archived: GtidSet | None = None
    late_writes: GtidSet = field(default_factory=GtidSet)
    move_uuids: tuple[str, ...] = ()
    is_standby: bool = False

    @property
    def server_uuids(self) -> set[str]:
        """The UUIDs of the servers that respond or are in the cluster metadata."""
        return {uuid for status in self.servers.values() for uuid in (status.uuid, *status.registered)}

    @property
    def lockouts(self) -> list[str]:
        """The variables that a repair turns off, now or when their server is ONLINE."""
        return sorted({name for each in self.servers.values() for name in (*each.lockouts, *each.later_lockouts)})

    @property
    def absent(self) -> list[str]:
        """The servers that do not respond."""
        return [pod for pod in self.pods if pod not in self.servers]

    @property
    def groups(self) -> list[list[str]]:
        """The responding servers of each group in which a majority confirms the same membership and has quorum."""
        holders: dict[frozenset[str], list[str]] = {}
        for pod, status in self.servers.items():
            if status.view.has_quorum:
                holders.setdefault(frozenset(member.id for member in status.view.group), []).append(pod)
        return [pods for members, pods in holders.items() if 2 * len(pods) > len(members)]

    def primary_of(self, group: list[str]) -> str:
        """Return the server of a group that accepts writes, or an empty string."""
        return next((pod for pod in group if self.servers[pod].is_primary and self.servers[pod].view.writable), "")
