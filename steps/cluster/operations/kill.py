"""Ends a session, or its statement, that a reading has found."""

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import UNKNOWN_SESSION, suppress_mysql


def kill_if_connected(connection: Connection, session_id: int, *, only_statement: bool = False) -> bool:
    """Return False if the session has already ended. Use an `activity_session`, which a backlog does not hold."""
    with suppress_mysql(UNKNOWN_SESSION):
        query(connection, f"KILL {'QUERY' if only_statement else 'CONNECTION'} {session_id:d}")
        return True
    return False
