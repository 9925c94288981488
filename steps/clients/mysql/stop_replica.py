"""Stops the applier of a replication channel, which MySQL refuses at once while a backup holds the instance lock."""

from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.core.errors import Temporary

_LOCKED_FOR_BACKUP = 3857
_WAIT_FOR_INSTANCE_LOCK = "REPAIR NO_WRITE_TO_BINLOG TABLE tiphys.no_such_table"
"""Waits like DDL, also on a read-only server, and changes nothing. A timeout is a result row instead of an error."""


def stop_replica(connection: Connection, clause: str) -> None:
    """Run STOP REPLICA with `clause`. A backup of Tiphys releases the lock when it sees that a step waits for it.

    Raises:
        Temporary: A backup has kept the lock for the session's `lock_wait_timeout`.
    """
    if _try_to_stop(connection, clause):
        return
    query(connection, _WAIT_FOR_INSTANCE_LOCK)
    if not _try_to_stop(connection, clause):
        raise Temporary(
            "Replication cannot be stopped while a session holds LOCK INSTANCE FOR BACKUP. Wait for that backup, or "
            "stop it."
        )


def _try_to_stop(connection: Connection, clause: str) -> bool:

    with suppress_mysql(_LOCKED_FOR_BACKUP):
        query(connection, f"STOP REPLICA {clause}")
        return True
    return False
