"""Ends sessions. Each check uses the same connection as its KILL, so the server cannot restart between the two."""

import time

from steps.clients.mysql.connection import Connection, query
from steps.cluster.health.stalls.names import Kill
from steps.cluster.operations.kill import kill_if_connected
from steps.cluster.state.activity.clients import application_clients
from steps.cluster.state.activity.load import query_load
from steps.cluster.state.activity.model import Owner, Session
from steps.cluster.state.activity.read import POLL_SECONDS, query_session
from steps.core.log import log
from steps.runbooks.end_sessions.request import Named

_IDLE = """
SELECT processlist_id FROM performance_schema.threads WHERE processlist_command = 'Sleep'
AND CAST(processlist_user AS BINARY) = CAST(%s AS BINARY) AND processlist_time >= %s
"""


def end_named(connection: Connection, named: Named) -> Session | None:
    """End the named work, and return its session. Return None if the session no longer does that work."""
    server_run = query_load(connection, ()).server_run
    time.sleep(POLL_SECONDS)  # InnoDB would otherwise repeat the row counts of the previous reading.
    session = query_session(connection, named.pod, named.id)
    if session is None or session.owner is not Owner.APPLICATION or not named.matches(session, server_run):
        return None
    if not kill_if_connected(connection, named.id, only_statement=named.kill is Kill.QUERY):
        return None
    fields = {"session": str(session), "account": session.user, "age_seconds": round(session.seconds)}
    if named.kill is Kill.CONNECTION:
        log("session-ended", **fields, rows=session.rows_modified)
    else:
        log("statement-cancelled", **fields)
    return session


def idle_connections(connection: Connection, user: str, seconds: int) -> set[int]:
    """Return the idle connections of an application's account. They may hold a transaction or a lock."""
    of_application = {client.id for client in application_clients(connection, [user])}
    return {session_id for (session_id,) in query(connection, _IDLE, [user, seconds])} & of_application


def close_if_unused(connection: Connection, pod: str, session_id: int, user: str, seconds: int) -> bool:
    if query_session(connection, pod, session_id) is not None:
        return False
    # This check is last, because any new transaction or lock also resets the idle time.
    is_idle = bool(query(connection, f"{_IDLE} AND processlist_id = %s", [user, seconds, session_id]))
    return is_idle and kill_if_connected(connection, session_id)
