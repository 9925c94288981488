"""Reads the state of the group, the Router ports, replication queues, tables and GTID sets."""

from steps.clients.kube.errors import NotFound
from steps.clients.kube.pods import abandoning_finalizers, address_of, is_ready, name_of, release_command
from steps.clients.mysql.connection import (
    ROUTER_RO_PORT,
    ROUTER_RW_PORT,
    Connection,
    Credentials,
    query,
    session,
)
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.facts.outage import is_stuck_alone, read_outage
from steps.cluster.state.facts.values import Facts, OpenRestore, Queues, Route, several_primaries
from steps.cluster.state.join_guard import LAST_CERTIFIED_SQL
from steps.cluster.state.keyless_tables import read_keyless_tables
from steps.cluster.state.topology import QUEUES_SQL, Topology, executed_gtids, server_addresses
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.errors import StepError
from steps.core.polling import poll
lazy from steps.cluster.state.restores.scope import read_existing_objects
lazy from steps.cluster.state.restores.state import ENDED_PHASES, LOCK, read_restores, was_dropped

ERRANT_SECONDS = 15.0
"""A transaction on a secondary is considered errant if the primary still lacks it after this many seconds."""

REGISTRATION_SECONDS = 10.0
"""Time allowed for the operator to add a member that has just come ONLINE to the cluster metadata."""


def read_facts(cluster: ClusterHandle, *, timeout: float = 5.0) -> Facts:
    """Read the `Facts` of a cluster, omitting anything that cannot be read.

    Args:
        timeout: Timeout for each connection and query, in seconds.

    Raises:
        BadParameters: The cluster does not exist.
    """
    snapshot = read_settled_cluster(cluster, seconds=REGISTRATION_SECONDS)
    return read_facts_of_snapshot(cluster.kube, snapshot, cluster.credentials, timeout=timeout)


def read_facts_of_snapshot(
    kube: Kube, snapshot: ClusterSnapshot, credentials: Credentials, *, timeout: float = 5.0, with_errant: bool = True
) -> Facts:
    """Read a cluster's `Facts`, starting from an existing snapshot. Anything that cannot be read is omitted."""
    cluster = snapshot.cluster.name
    expected_routers = snapshot.cluster.router_count
    status = (snapshot.cluster.get("status") or {}).get("cluster") or {}
    writes = reads = None
    # The Routers of a replica cluster send clients to the primary cluster, so their routes say nothing about this one.
    check_routes = not snapshot.cluster_set.is_replica
    if expected_routers and check_routes:
        try:
            address = kube.service_address(cluster)
        except NotFound as error:
            writes = reads = Route(error=str(error))
        else:
            writes = read_route(address, ROUTER_RW_PORT, credentials, timeout)
            reads = read_route(address, ROUTER_RO_PORT, credentials, timeout)
    queues, keyless = _read_from_primary(snapshot.topology, credentials, timeout)
    errant = read_errant(snapshot, credentials, timeout) if with_errant else None
    ready = {name_of(pod): address_of(pod) for pod in snapshot.routers if is_ready(pod)}
    restores = _restores(snapshot.topology, credentials, timeout)
    return Facts(
        name=cluster,
        operator_status=str(status.get("status") or ""),
        operator_online=int(status.get("onlineInstances") or 0),
        topology=snapshot.topology,
        routers_wanted=expected_routers,
        routers_ready=snapshot.ready_routers,
        writes=writes,
        reads=reads,
        queues=queues,
        keyless=keyless,
        errant=errant,
        pods=snapshot.blocking_pods(),
        abandoned_pods={name_of(pod): release_command(pod) for pod in snapshot.servers if abandoning_finalizers(pod)},
        restores=restores,
        pending=snapshot.pending,
        cluster_set=snapshot.cluster_set,
        outage=read_outage(snapshot, credentials, timeout),
        stuck_alone=is_stuck_alone(snapshot.topology, credentials, timeout),
        each_router={
            pod: read_route(ip, ROUTER_RW_PORT, credentials, timeout)
            for pod, ip in sorted(ready.items())
            if ip and check_routes
        },
    )


def read_route(host: str, port: int, credentials: Credentials, timeout: float) -> Route:
    """Connect through a Router port and return the UUID of the server that responds, or the error."""
    try:
        with session(host, port, credentials, what="Router", timeout=timeout, read_timeout=timeout) as connection:
            return Route(server=str(query(connection, "SELECT @@server_uuid")[0][0]))
    except StepError as error:
        return Route(error=str(error))


def read_errant(snapshot: ClusterSnapshot, credentials: Credentials, timeout: float = 5.0) -> dict[str, str] | None:
    """Return the transactions that the primary lacks, by pod, or None if they are unknown."""
    topology, addresses = snapshot.topology, server_addresses(snapshot.servers)
    if (primary := topology.primary or next(iter(several_primaries(topology)), None)) is None:
        return None
    try:
        # Read the primary's GTID set last. Otherwise, a transaction committed between the reads would look errant.
        # Include servers outside the group, because errant transactions may be preventing them from rejoining.
        others = {pod: addresses.get(pod, "") for pod in topology.views if pod != primary.pod}
        executed = {pod: executed_gtids(ip, pod, credentials, timeout) for pod, ip in others.items() if ip}
        with primary.session(credentials, timeout=timeout) as connection:
            if beyond_primary(connection, query(connection, LAST_CERTIFIED_SQL)[0][0] or ""):
                return None  # The primary's own commits are stalled, so sound members are ahead of it.
            return {pod: extra for pod, gtids in executed.items() if (extra := beyond_primary(connection, gtids))}
    except StepError:
        return None


def _read_from_primary(
    topology: Topology, credentials: Credentials, timeout: float
) -> tuple[dict[str, Queues], list[str] | None]:
    """Return the replication queues and the tables without a primary key."""
    if (primary := topology.primary or next(iter(several_primaries(topology)), None)) is None:
        return {}, None
    try:
        with primary.session(credentials, timeout=timeout) as connection:
            pods = {member.id: member.pod for member in topology.members}
            rows = query(connection, QUEUES_SQL)
            queues = {pods.get(str(row[0]), str(row[0])): Queues(int(row[1] or 0), int(row[2] or 0)) for row in rows}
            return queues, read_keyless_tables(connection)
    except StepError:
        return {}, None


def _restores(topology: Topology, credentials: Credentials, timeout: float) -> list[OpenRestore]:
    primary = topology.primary
    if primary is None:
        return []
    try:
        with primary.session(credentials, timeout=timeout) as connection:
            return open_restores(connection)
    except StepError:
        return []


def open_restores(connection: Connection) -> list[OpenRestore]:
    """Return the unfinished restores that are recorded on a server."""
    restores = [restore for restore in read_restores(connection) if restore.phase not in ENDED_PHASES]
    running = bool(restores) and query(connection, "SELECT IS_USED_LOCK(%s)", [LOCK])[0][0] is not None
    if restores and not running:
        existing = read_existing_objects(connection)
        restores = [restore for restore in restores if not was_dropped(restore, existing)]
    return [
        OpenRestore(backup=restore.backup, phase=restore.phase, workflow=restore.workflow, running=running)
        for restore in restores
    ]


def beyond_primary(connection: Connection, gtids: str) -> str:
    """Return the subset of `gtids` that the connected server still lacks after `ERRANT_SECONDS`.

    The wait avoids false alarms. A secondary may commit a transaction just before the primary does, and after a fault
    the GTID sets of a healthy group can differ for several seconds.
    """
    for _ in poll(ERRANT_SECONDS, interval=0.5):
        missing = str(query(connection, "SELECT GTID_SUBTRACT(%s, @@global.gtid_executed)", [gtids])[0][0])
        if not missing:
            break
    return missing.replace("\n", "")
