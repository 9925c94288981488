"""Ends a session, or its statement, that a reading has found."""

from __future__ import annotations

from steps.clients.mysql.connection import Connection, query

_UNKNOWN_SESSION = 1094


def kill_if_connected(connection: Connection, session_id: int, *, only_statement: bool = False) -> bool:
    """Return False if the session has already ended. Use an `activity_session`, which a backlog does not hold."""
    import mysql.connector

    try:
        query(connection, f"KILL {'QUERY' if only_statement else 'CONNECTION'} {session_id:d}")
    except mysql.connector.Error as error:
        if error.errno != _UNKNOWN_SESSION:
            raise
        return False
    return True
