"""The fence, which keeps applications from writing to a cluster.

With the member action disabled, every new primary keeps `super_read_only`, so the fence needs no running pod. But the
operator then reports NO_QUORUM and does not rejoin members. Tiphys therefore turns that variable off, and leaves
`read_only` on.
"""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Connection, Credentials, query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import RECEIVED_SQL, executed, wait_for_gtids
from steps.cluster.health.named_locks import take_named_lock
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.kill import kill_if_connected
from steps.cluster.operations.repair.fence import ENABLE_SQL
from steps.cluster.state.activity.load import ACTION_DISABLED_SQL, MEMBER_ACTION
from steps.cluster.state.activity.read import read_group_action
from steps.cluster.state.join_guard import AS_PRIMARY, STATEMENT
from steps.cluster.state.login import find_login, router_login
from steps.cluster.state.restores.recovery import remove_channel
from steps.cluster.state.topology import Member, Topology, read_topology
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.threads import in_background

LOCK = "tiphys.standby"
"""The named lock of the session that replays the archive or changes the fence."""
HANDOVER_SECONDS = 10
"""Time in which the follower is expected to release `LOCK`, after a run has taken the cluster lock."""
BLOCKING_SECONDS = 3
"""Longest wait for running statements, during which the other clients' writes wait too."""
BACKLOG_SECONDS = 5
WATCH_SECONDS = 2

_DISABLE_SQL = f"SELECT group_replication_disable_member_action('{MEMBER_ACTION}', 'AFTER_PRIMARY_ELECTION')"
_IS_EXEMPT = "SELECT 1 FROM mysql.global_grants WHERE (user, host, priv) = (%s, '%', 'CONNECTION_ADMIN')"


@dataclass(frozen=True)
class Primary:
    """An administrator's session on a primary."""

    cluster: ClusterHandle
    topology: Topology
    member: Member
    credentials: Credentials
    connection: Connection

    @property
    def group(self) -> str:
        return str(query(self.connection, "SELECT LOWER(@@group_replication_group_name)")[0][0])

    def has_role(self) -> bool:
        """Return whether the server is still the primary of a majority, and no switch is running."""
        return not read_group_action(self.connection) and bool(query(self.connection, f"SELECT COUNT(*) {AS_PRIMARY}"))

    def confirmed_gtids(self) -> GtidSet:
        """Return all transactions of the group. A commit proves that no other member has become the primary."""
        query(self.connection, STATEMENT)
        return executed(self.connection)

    def is_fenced(self) -> bool:
        return bool(query(self.connection, f"SELECT @@read_only AND EXISTS ({ACTION_DISABLED_SQL})")[0][0])

    def admit_operator(self) -> None:
        """Turn `super_read_only` off on a new primary, once it has applied the transactions of the old one."""
        if not query(self.connection, "SELECT @@super_read_only")[0][0]:
            return
        [(received,)] = query(self.connection, RECEIVED_SQL)
        if self.is_fenced() and wait_for_gtids(self.connection, received, BACKLOG_SECONDS) and self.has_role():
            query(self.connection, "SET GLOBAL super_read_only = OFF")
            if self.has_role():
                log("standby-primary-prepared", primary=self.member.pod)
                return
            query(self.connection, "SET GLOBAL super_read_only = ON")
        raise Temporary(f"{self.member.pod} is still taking over as the primary, or has lost that role.")

    def prepare_fence(self) -> None:
        """Do the part of `fence` that does not stop the writes yet."""
        self._exempt_routers(is_exempt=True)
        if not query(self.connection, ACTION_DISABLED_SQL):
            query(self.connection, _DISABLE_SQL)

    def fence(self) -> None:
        """Raise Temporary if a long statement or a table lock is in the way."""
        if not self.is_fenced():
            self.prepare_fence()
            query(self.connection, "SET GLOBAL read_only = ON")
            log("cluster-fenced", cluster=self.topology.cluster)

    def lift_fence(self) -> None:
        self._exempt_routers(is_exempt=False)
        if query(self.connection, ACTION_DISABLED_SQL):
            query(self.connection, ENABLE_SQL)
        query(self.connection, "SET GLOBAL read_only = OFF")
        if not self.has_role():
            query(self.connection, "SET GLOBAL super_read_only = ON")
            raise Temporary(f"{self.member.pod} is no longer the primary.")
        log("cluster-opened", cluster=self.topology.cluster)

    def _exempt_routers(self, *, is_exempt: bool) -> None:
        """A Router writes to the cluster metadata when it starts. Its account cannot change any other table."""
        router = router_login(self.cluster, self.credentials)
        if router is None:
            raise Temporary(f"The Secret of the Routers of {self.topology.cluster} cannot be read.")
        if bool(query(self.connection, _IS_EXEMPT, [router.user])) != is_exempt:
            change = "GRANT CONNECTION_ADMIN ON *.* TO" if is_exempt else "REVOKE CONNECTION_ADMIN ON *.* FROM"
            query(self.connection, f"{change} %s@'%'", [router.user])


@contextmanager
def open_primary(cluster: ClusterHandle) -> Iterator[Primary]:
    """Connect without changing anything. Raise Temporary if there is no primary."""
    credentials = find_login(cluster.kube, cluster.read()).credentials
    topology = read_topology(cluster.with_credentials(credentials))
    if (member := topology.primary) is None:
        raise Temporary(f"{cluster} has no single primary: {topology.summary()}")
    with member.session(credentials, read_timeout=120) as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}, lock_wait_timeout = {BLOCKING_SECONDS}")
        yield Primary(cluster, topology, member, credentials, connection)


@contextmanager
def control_primary(cluster: ClusterHandle, *, is_follower: bool = False) -> Iterator[Primary]:
    """Connect as the only session that may replay or change the fence. A run ends a follower's session that hangs."""
    with open_primary(cluster) as primary:
        connection = primary.connection
        primary.admit_operator()
        if is_follower:
            query(connection, "SET SESSION wait_timeout = 120")  # This releases the lock if the pod's node is lost.
            busy = f"Another session holds the lock {LOCK} on {primary.member.pod}."
            take_named_lock(connection, LOCK, 0, busy, cluster=cluster.name, pod=primary.member.pod)
        else:
            while not query(connection, "SELECT GET_LOCK(%s, %s)", [LOCK, HANDOVER_SECONDS])[0][0]:
                if holder := query(connection, "SELECT IS_USED_LOCK(%s)", [LOCK])[0][0]:
                    kill_if_connected(connection, holder)
        remove_channel(connection)
        yield primary


@contextmanager
def admitting_operator(
    cluster: ClusterHandle, also: Callable[[ClusterHandle, Topology], None] | None = None
) -> Iterator[None]:
    """Call `Primary.admit_operator` on each new primary during the block. `also` gets each topology that is read."""

    def watch(has_ended: threading.Event) -> None:
        while not has_ended.wait(WATCH_SECONDS):
            with suppress(StepError):  # This is repeated, and check-cluster reports a primary that stays closed.
                logged_in = cluster.with_credentials(find_login(cluster.kube, cluster.read()).credentials)
                topology = read_topology(logged_in)
                if also:
                    also(logged_in, topology)
                if topology.primary and not any(view.writable for view in topology.views.values()):
                    with open_primary(cluster) as primary:
                        primary.admit_operator()

    with in_background(watch):
        yield


@contextmanager
def changing_standby(cluster: ClusterHandle) -> Iterator[None]:
    """Stand in for the follower while a run holds the cluster lock. Its channel would block a switch or a clone."""
    with suppress(Temporary), control_primary(cluster):
        pass
    with admitting_operator(cluster):
        yield
