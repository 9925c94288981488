"""Reads the transactions that a server holds, and waits for them."""

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet

ANSWER_SECONDS = 10.0
"""Timeout for reading one server's GTID sets."""

RECEIVED_SQL = (
    "SELECT received_transaction_set FROM performance_schema.replication_connection_status"
    " WHERE channel_name = 'group_replication_applier'"
)


def executed(connection: Connection) -> GtidSet:
    return GtidSet.parse(query(connection, "SELECT @@global.gtid_executed")[0][0])


def wait_for_gtids(connection: Connection, gtids: GtidSet | str, seconds: float) -> bool:
    """Return whether the server has applied the transactions within the timeout."""
    [(has_timed_out,)] = query(connection, "SELECT WAIT_FOR_EXECUTED_GTID_SET(%s, %s)", [str(gtids), seconds])
    return not has_timed_out


def held_gtids(address: str, pod: str, credentials: Credentials) -> GtidSet:
    """Return the transactions that a server has executed, or has received from a group and not applied yet."""
    timeouts = {"timeout": ANSWER_SECONDS, "read_timeout": ANSWER_SECONDS}
    with session(address, SERVER_PORT, credentials, what=pod, **timeouts) as connection:
        rows = [*query(connection, RECEIVED_SQL), *query(connection, "SELECT @@global.gtid_executed")]
    return GtidSet.parse(",".join(str(row[0]) for row in rows if row[0]))
