"""The switch from the source to the cluster, and what exit handlers and `reap` do after an interruption."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

import mysql.connector

from steps.backups.loading.disabled_events import alter_event, read_events
from steps.backups.loading.read_only import set_read_only
from steps.backups.loading.rows import Target
from steps.backups.restoring.primary import find_primary
from steps.backups.restoring.stranded_servers import release_servers
from steps.clients.mysql.connection import SERVER_PORT, Connection, query, session
from steps.cluster.locks.record import ClusterLock, read_annotation
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.move_record import Move, Phase, last_move, readable_move, update
from steps.cluster.state.move_channel import CHANNEL
from steps.cluster.state.restores.recovery import remove_channel
from steps.cluster.state.topology import Topology, read_topology, server_addresses
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.text import join_names
from steps.migration.accounts import pairs, set_locked
from steps.migration.channel import exclusive, open_channel
from steps.migration.cluster_source import drop_account
from steps.migration.fence import writable_schemas
from steps.migration.source import SourceServer
from steps.migration.table_locks import locking_sessions

FREEZE_SECONDS = 3
"""Timeout for the source's running statements. New writes wait during this time."""

_READ_ONLY = """
SELECT IF(@@read_only, 'ON', 'OFF'), IF(@@super_read_only, 'ON', 'OFF'), COALESCE(
  (SELECT variable_value FROM performance_schema.persisted_variables WHERE variable_name = 'super_read_only'), '')
"""


def freeze(kube: Kube, move: Move, source: Connection, run: str, *, by_schema: bool) -> Move:
    """Make the source or its moved schemas read-only, also across its restarts."""
    with exclusive(source):
        move = update(
            kube,
            move,
            phase=Phase.FREEZING,
            run=run,
            by_schema=by_schema,
            fenced=writable_schemas(source, move) if by_schema else (),
            read_only=() if by_schema else query(source, _READ_ONLY)[0],
            frozen_at=time.time(),
        )
        query(source, f"SET SESSION lock_wait_timeout = {FREEZE_SECONDS}")
        try:
            if by_schema:
                set_read_only(source, move.fenced, is_on=True)
            else:
                query(source, "SET PERSIST super_read_only = ON")
        except mysql.connector.Error as error:
            if error.errno != mysql.connector.errorcode.ER_LOCK_WAIT_TIMEOUT:
                raise
            blockers = join_names(locking_sessions(source) or ["it"])
            raise StepError(
                "A long transaction or a table lock keeps the source from becoming read-only. "
                f"Wait for {blockers} to finish, and run cut-over again."
            ) from error
    log("source-frozen", cluster=move.cluster)
    return move


def _unfreeze(kube: Kube, move: Move) -> str:
    if not (move.by_schema or move.read_only):
        update(kube, move, phase=Phase.FOLLOWING)
        return "The cluster stays closed. If you have made the source read-only, make it writable again."
    server = SourceServer.read(kube, move.secret, move.server)
    server.end_dead_sessions(kube)
    with server.session() as source, exclusive(source):
        move = update(kube, move, phase=Phase.REVERTING)
        if move.by_schema:
            set_read_only(source, move.fenced, is_on=False)
        else:
            _restore_settings(source, *move.read_only)
        update(kube, move, phase=Phase.FOLLOWING)
    was_read_only = not move.by_schema and move.read_only[0] == "ON"
    return f"The source is {'read-only, as before' if was_read_only else 'writable again'}, and the move continues."


def _restore_settings(source: Connection, read_only: str, super_read_only: str, persisted: str) -> None:
    if persisted:
        query(source, "SET PERSIST super_read_only = %s", [persisted])
    else:
        query(source, "RESET PERSIST IF EXISTS super_read_only")
    query(source, "SET GLOBAL super_read_only = %s, GLOBAL read_only = %s", [super_read_only, read_only])


def open_cluster(kube: Kube, move: Move, primary: Target) -> Move:
    """Remove the channel, enable the recorded events, unlock the accounts, and record the end of the move."""
    with primary.session() as connection, exclusive(connection):
        remove_channel(connection, CHANNEL)
        set_read_only(connection, move.fenced, is_on=False)
        for event in read_events(connection):
            if (event.schema, event.name) in pairs(move.events) and event.status != "ENABLED":
                alter_event(primary, event, "ENABLE")
        set_locked(connection, move.unlock, locked=False)
    has_cut_over = move.phase == Phase.OPENING
    downtime = round(time.time() - move.frozen_at, 3) if has_cut_over else 0
    log("cluster-opened", cluster=move.cluster)
    clear_members(kube, move, read_topology(ClusterHandle(kube, move.cluster, primary.credentials)), has_ended=True)
    drop_account(kube, move)
    return update(kube, move, phase=Phase.DONE, downtime=downtime, has_cut_over=has_cut_over)


def settle(kube: Kube, cluster: str, lock: ClusterLock | None = None) -> str:
    """Revert an unfinished cut-over before its point of no return, or else complete it. Return the result."""
    resource = kube.find_cluster(cluster)
    move = resource and readable_move(resource)  # A lock that waited for a damaged record would block repairs.
    if not move or not move.is_cutting_over or (lock and lock.workflow != move.run):
        return ""
    if move.phase == Phase.OPENING:
        open_cluster(kube, move, find_primary(ClusterHandle(kube, cluster)))
        result = f"The cut-over was completed: {cluster} accepts writes, and {move.what_stays_read_only}."
    else:
        result = _unfreeze(kube, move)
    log("cut-over-settled", cluster=cluster, message=result)
    return result


def clear_members(kube: Kube, move: Move, topology: Topology, *, has_ended: bool = False) -> None:
    """Remove the channel from former primaries and clones, which the operator would not rejoin."""
    credentials = root_credentials(kube, kube.cluster(move.cluster))
    release_servers(ClusterHandle(kube, move.cluster, credentials), topology)
    secondaries = {member.pod for member in topology.secondaries}
    for pod, address in server_addresses(kube.servers(move.cluster)).items():
        if has_ended or pod in secondaries:
            with _warning(f"{pod} was not cleaned up"), session(address, SERVER_PORT, credentials) as connection:
                remove_channel(connection, CHANNEL)
                if has_ended and not move.skips_start:
                    query(connection, "RESET PERSIST IF EXISTS skip_replica_start")


def maintain(cluster: ClusterHandle) -> None:
    """Settle a cut-over that has no run, let former primaries rejoin, and record the lag and a checkpoint."""
    resource = cluster.read()
    if not (move := last_move(resource)):
        return
    credentials = root_credentials(cluster.kube, resource)
    topology = read_topology(cluster.with_credentials(credentials))
    clear_members(cluster.kube, move, topology)
    if (lock := read_annotation(resource)) and lock.operation == "cut-over":
        return
    if move.is_cutting_over:
        settle(cluster.kube, cluster.name, ClusterLock(move.run, "cut-over", ""))
    elif move.phase == Phase.FOLLOWING and topology.primary:
        primary = Target(topology.primary.address, credentials)
        with _warning(f"The lag of {cluster} was not recorded"), open_channel(primary, move, patience=60) as channel:
            channel.record(cluster.kube)


@contextmanager
def _warning(consequence: str) -> Iterator[None]:
    try:
        yield
    except Temporary as error:
        log("warning-given", message=f"{consequence}: {error}")
