"""Reads all transactions that a server holds, including those in its relay log."""

from __future__ import annotations

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet

ANSWER_SECONDS = 10.0
"""Timeout for reading one server's GTID sets."""

_RECEIVED_SQL = (
    "SELECT received_transaction_set FROM performance_schema.replication_connection_status"
    " WHERE channel_name = 'group_replication_applier'"
)


def held_gtids(address: str, pod: str, credentials: Credentials) -> GtidSet:
    """Return the transactions that a server has executed, or has received from a group and not applied yet."""
    timeouts = {"timeout": ANSWER_SECONDS, "read_timeout": ANSWER_SECONDS}
    with session(address, SERVER_PORT, credentials, what=pod, **timeouts) as connection:
        rows = [*query(connection, _RECEIVED_SQL), *query(connection, "SELECT @@global.gtid_executed")]
    return GtidSet.parse(",".join(str(row[0]) for row in rows if row[0]))
