"""Reads a server's view of the group, its GTID sets and its error log."""

from __future__ import annotations

from datetime import UTC, datetime

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.cluster.topology import query_view
from steps.runbooks.incident_report.evidence import MemberState

SECONDS = 4.0
LOG_ROWS, MESSAGE_LENGTH = 2000, 8192

RECEIVED_SQL = (
    "SELECT received_transaction_set FROM performance_schema.replication_connection_status"
    " WHERE channel_name = 'group_replication_applier' LIMIT 1"
)
ERRORS_SQL = (
    " UNION ALL ".join(
        "SELECT channel_name, last_error_timestamp, last_error_number, last_error_message"
        f" FROM performance_schema.{table} WHERE last_error_number <> 0"
        for table in ("replication_connection_status", "replication_applier_status_by_worker")
    )
    + " LIMIT 20"
)
LOG_SQL = (
    f"SELECT logged, thread_id, prio, error_code, subsystem, LEFT(data, {MESSAGE_LENGTH})"
    f" FROM performance_schema.error_log WHERE logged >= %s ORDER BY logged DESC LIMIT {LOG_ROWS}"
)
IN_UTC = "SET time_zone = '+00:00', sql_select_limit = 100000"


def read_member(pod: str, address: str, credentials: Credentials) -> MemberState:
    with session(address, SERVER_PORT, credentials, what=pod, timeout=SECONDS, read_timeout=SECONDS) as connection:
        query(connection, IN_UTC)
        view = query_view(connection)
        executed = str(query(connection, "SELECT @@global.gtid_executed")[0][0])
        received = "".join(str(row[0] or "") for row in query(connection, RECEIVED_SQL))
        errors = [
            f"{at} UTC, channel {channel}, error {number}: {message}"
            for channel, at, number, message in query(connection, ERRORS_SQL)
        ]
    return MemberState(view, executed.replace("\n", ""), received.replace("\n", ""), errors)


def read_error_log(pod: str, address: str, credentials: Credentials, since: datetime) -> str:
    """Return the newest rows of ``performance_schema.error_log``, formatted like the log file.

    This table is the only way to read the error log if the server logs to a file instead of the container's output.
    """
    with session(address, SERVER_PORT, credentials, what=pod, timeout=SECONDS, read_timeout=SECONDS) as connection:
        query(connection, IN_UTC)
        rows = query(connection, LOG_SQL, [since.astimezone(UTC).replace(tzinfo=None)])
    return "".join(
        f"{at:%Y-%m-%dT%H:%M:%S.%f}Z {thread or 0} [{level}] [{code}] [{subsystem}] {text}\n"
        for at, thread, level, code, subsystem, text in reversed(rows)
    )
