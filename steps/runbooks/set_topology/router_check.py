"""A check of each Router's write port, which writes a row through it and waits for the row on every member."""

from steps.clients.kube.pods import address_of, is_ready, name_of
from steps.clients.mysql.connection import ROUTER_RW_PORT, Credentials, query, session
from steps.cluster.destruction.gate import drop_if_empty
from steps.cluster.destruction.work_tables import SCHEMA, drop_work_tables
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import StepError, TimedOut
from steps.core.log import log
from steps.core.polling import now, poll_until

LOOK_SECONDS = 0.2
ROUTER_SECONDS = 5.0
_NAME = "router_writes"
TABLE = f"{SCHEMA}.{_NAME}"
CREATE = (
    "CREATE SCHEMA IF NOT EXISTS tiphys",
    f"CREATE TABLE IF NOT EXISTS {TABLE} (id VARCHAR(190) CHARACTER SET ascii NOT NULL PRIMARY KEY)"
    " COMMENT 'Writes of set-topology; safe to drop'",
)


def write_through(cluster: ClusterHandle, topology: Topology, workflow: str, seconds: float) -> dict[str, str]:
    """Write a row through each ready Router, and return a map from each Router's pod to the server pod it wrote to.

    The test table is created on one member and dropped afterwards.

    Args:
        workflow: Prefix of the row IDs.
        seconds: Total time for the Routers to follow the group and for the rows to reach every member.

    Raises:
        TimedOut: A Router did not accept a write, or a member did not receive it.
    """
    routers = [pod for pod in cluster.routers() if is_ready(pod)]
    primaries = [peer for peer in topology.online_members if peer.is_primary and peer.address]
    if not routers or not primaries:
        return {}
    deadline = now() + seconds
    writers = {}
    first = primaries[0]
    with first.session(cluster.credentials) as connection:
        # Clear the rows of an earlier attempt by dropping the table.
        # DELETE would be unsafe, because it stops the replication applier on a member that lacks one of the rows.
        drop_work_tables(connection, _NAME)
        for statement in CREATE:
            query(connection, statement)
        try:
            pods = {member.id: member.pod for member in primaries}
            for pod in routers:
                row = f"{workflow}/{name_of(pod)}"
                server = _write(address_of(pod), cluster.credentials, row, pods, name_of(pod), deadline)
                writers[name_of(pod)] = pods[server]
                log("write-verified", router=name_of(pod), server=pods[server])
            # Wait until every member has applied the test rows before the table is dropped.
            for member in topology.members:
                if member.is_online and member.address:
                    _wait_for_rows(member, cluster.credentials, len(routers), deadline)
        finally:
            drop_work_tables(connection, _NAME)
            drop_if_empty(connection, SCHEMA)
    return writers


def _write(address: str, credentials: Credentials, row: str, pods: dict[str, str], router: str, deadline: float) -> str:
    reason = ""
    for _ in poll_until(deadline, interval=LOOK_SECONDS):
        try:
            with session(
                address, ROUTER_RW_PORT, credentials, what=router, timeout=ROUTER_SECONDS, read_timeout=ROUTER_SECONDS
            ) as connection:
                server = str(query(connection, "SELECT @@server_uuid")[0][0])
                if server in pods:
                    query(connection, f"INSERT IGNORE INTO {TABLE} VALUES (%s)", (row,))
                    return server
                reason = f"it routes to server {server}, which does not accept writes"
        except StepError as error:  # Retry, because the Router's server may not have the test table yet.
            reason = str(error)
    raise TimedOut(
        f"Router {router} does not accept writes: {reason}. Check its log, or delete its pod "
        "so that a new Router reads the current topology."
    )


def _wait_for_rows(member: Member, credentials: Credentials, rows: int, deadline: float) -> None:
    with member.session(credentials) as connection:
        for _ in poll_until(deadline, interval=LOOK_SECONDS):
            count = int(query(connection, f"SELECT COUNT(*) FROM {TABLE}")[0][0])
            if count >= rows:
                return
    raise TimedOut(
        f"{member.pod} has only {count} of the {rows} rows written through the Routers. It is lagging or partitioned "
        "from the group. Run check-cluster."
    )
