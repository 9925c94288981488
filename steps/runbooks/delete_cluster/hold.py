"""Keeps a cluster locked and read-only from before its last backup until its servers have stopped.

Only the primary's `super_read_only` is set, which also binds administrators, and is not stored on a volume. A restart
or a failover therefore ends it, and the deletion is then refused. The fence of a standby would outlast both, but the
operator takes a primary with both settings for a group without a quorum, also while it deletes the pods.
"""

from dataclasses import asdict, dataclass

from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import held_gtids
from steps.cluster.destruction.deletion_record import recorded_claims, withdraw_record
from steps.cluster.locks.hold import HeldLock, hold_lock, interrupted_run
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import role_of
from steps.cluster.operations.standby_fence import Primary, control_primary, open_primary
from steps.cluster.state.activity.read import read_member
from steps.cluster.state.topology import read_topology
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.threads import map_in_threads
from steps.runbooks.delete_cluster.runbook import RUNBOOK

_KEY = "stopped_writes"
_RETRY_SECONDS = 60.0
"""Time to keep trying, if a long statement is in the way or the cluster is electing a primary."""
_STATE = "SELECT @@server_uuid, @@read_only, @@super_read_only, UNIX_TIMESTAMP()"


@dataclass(frozen=True)
class StoppedWrites:
    """The primary before it was made read-only.

    Attributes:
        server: Its server UUID.
        at: Its clock, in seconds since 1970.
    """

    server: str
    read_only: bool
    super_read_only: bool
    at: int


def lock_cluster(cluster: ClusterHandle, workflow: str) -> HeldLock:
    """Take the cluster lock, and keep it beyond this step. From now on, a failed run is rolled back."""
    with hold_lock(cluster, workflow, RUNBOOK.name) as held:
        held.keep()
    return held


def stopped_writes(cluster: Cluster, workflow: str) -> StoppedWrites | None:
    """Return what this run has made read-only, if anything."""
    lock = interrupted_run(cluster, workflow, RUNBOOK.name)
    return _stored_in(lock) if lock else None


def _stored_in(lock: ClusterLock) -> StoppedWrites | None:
    values = lock.previous_state.get(_KEY)
    return StoppedWrites(**values) if values else None


def make_read_only(cluster: ClusterHandle, workflow: str) -> None:
    held = lock_cluster(cluster, workflow)
    is_standby = role_of(cluster.read()).must_be_fenced

    def attempt() -> None:
        earlier = _stored_in(held.lock)
        # The replay on a standby ignores `super_read_only`, so its channel must be removed.
        connect = control_primary if is_standby and earlier is None else open_primary
        with connect(cluster) as primary:
            state = _read_state(primary)
            if earlier is None or earlier.server != state.server:
                held.save({_KEY: asdict(state)})
            _log_obstacles(primary)
            query(primary.connection, "SET GLOBAL super_read_only = ON")
            log("writes-stopped", cluster=cluster.name, primary=primary.member.pod)

    retry_temporary(attempt, _RETRY_SECONDS)


def _log_obstacles(primary: Primary) -> None:
    sessions = read_member(primary.member, primary.credentials).sessions.values()
    if obstacles := [str(each) for each in sessions if each.delays_read_only]:
        log("writers-awaited", sessions=obstacles)


def _read_state(primary: Primary) -> StoppedWrites:
    [(server, read_only, super_read_only, at)] = query(primary.connection, _STATE)
    return StoppedWrites(server, bool(read_only), bool(super_read_only), int(at))


def final_gtids(cluster: ClusterHandle) -> GtidSet:
    """Return the transactions of all servers. Raise Refused unless each is a member, and none accepts writes."""
    topology = read_topology(cluster)
    if not topology.is_whole:
        raise Refused(f"{cluster} was not deleted, because it has lost a member ({topology.summary()}). Repair it.")
    if writable := [pod for pod, view in topology.views.items() if view.writable]:
        raise Refused(
            f"{cluster} was not deleted, because {writable[0]} accepts writes again, as after a restart or a failover. "
            "The last backup may lack them. Run delete-cluster again."
        )
    held = map_in_threads(lambda each: held_gtids(each.address, each.pod, cluster.credentials), topology.members)
    return GtidSet.parse(",".join(map(str, held)))


def prevent_election(cluster: ClusterHandle) -> None:
    """Take the secondaries out of the group, because one would accept writes if the primary stopped first."""
    for member in read_topology(cluster).secondaries:
        try:
            with member.session(cluster.credentials, read_timeout=120) as connection:
                query(connection, "STOP GROUP_REPLICATION")
        except StepError as error:  # The operator is stopping the same servers.
            log("secondary-not-stopped", pod=member.pod, why=str(error))


def roll_back(kube: Kube, name: str, lock: ClusterLock) -> str:
    """Give a cluster back to its clients, unless its InnoDBCluster is deleted. Its volumes stay in either case."""
    cluster = ClusterHandle(kube, name)
    resource = cluster.find()
    if resource is None or resource.is_being_deleted:
        return _describe_remainder(cluster)
    if interrupted_run(resource, lock.workflow, lock.operation) is None:
        return ""  # This is a later cluster of the same name.
    withdraw_record(cluster)  # This comes first, because the next write makes the record false.
    before = _stored_in(lock)
    if before is None or before.super_read_only:
        return ""
    retry_temporary(lambda: _allow_writes(cluster, before), _RETRY_SECONDS)
    return f"{name} accepts writes again."


def _describe_remainder(cluster: ClusterHandle) -> str:
    if not recorded_claims(cluster):
        return ""
    return (
        f"The InnoDBCluster {cluster.name} is deleted, but its volumes remain. Run delete-cluster again to finish, or "
        "deploy-cluster to bring it back."
    )


def _allow_writes(cluster: ClusterHandle, before: StoppedWrites) -> None:
    with open_primary(cluster) as primary:
        if _read_state(primary).server != before.server:
            return  # The election has made the new primary writable.
        variable = "super_read_only" if before.read_only else "read_only"
        query(primary.connection, f"SET GLOBAL {variable} = OFF")
        if not primary.has_role():
            query(primary.connection, "SET GLOBAL super_read_only = ON")
            raise Temporary(f"{primary.member.pod} is no longer the primary.")
    log("cluster-opened", cluster=cluster.name)
