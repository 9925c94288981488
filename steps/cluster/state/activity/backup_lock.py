"""Finds the sessions that hold LOCK INSTANCE FOR BACKUP."""

from steps.clients.mysql.connection import Connection, query
from steps.cluster.state.activity.load import OWN_SESSIONS_SQL

_HOLDERS = """
SELECT processlist_id
FROM performance_schema.metadata_locks JOIN performance_schema.threads t ON thread_id = owner_thread_id
WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED' AND lock_status = 'GRANTED'
"""


def backup_lock_holders(connection: Connection) -> list[tuple[int, str | None]]:
    """Return each holder's connection ID and the name of its run, which is None for another program."""
    holders = query(connection, _HOLDERS)
    runs = dict(query(connection, OWN_SESSIONS_SQL))
    return [(number, runs.get(number) or None) for (number,) in holders]
