"""Finds the sessions that hold LOCK INSTANCE FOR BACKUP."""

from steps.clients.mysql.connection import WORKFLOW_ATTRIBUTE, Connection, query

_HOLDERS = f"""
SELECT processlist_id, (SELECT attr_value FROM performance_schema.session_connect_attrs a
  WHERE a.processlist_id = t.processlist_id AND attr_name = '{WORKFLOW_ATTRIBUTE}')
FROM performance_schema.metadata_locks JOIN performance_schema.threads t ON thread_id = owner_thread_id
WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED' AND lock_status = 'GRANTED'
"""


def backup_lock_holders(connection: Connection) -> list[tuple[int, str | None]]:
    """Return each holder's connection ID and the name of its run, which is None for another program."""
    return [(number, run) for number, run in query(connection, _HOLDERS)]
