"""Finds the sessions that would keep the source from becoming read-only. All writes wait during such an attempt."""

from steps.clients.mysql.connection import Connection, query
from steps.core.log import log
from steps.core.polling import poll
from steps.core.text import join_names

WAIT_SECONDS = 30

# These are the lock types of LOCK TABLES and DDL. A read lock counts because read_only waits for the writes behind it.
_LOCKING_SESSIONS = """
SELECT DISTINCT processlist_id, processlist_user
FROM performance_schema.metadata_locks JOIN performance_schema.threads ON thread_id = owner_thread_id
WHERE object_type = 'TABLE' AND processlist_user IS NOT NULL
  AND lock_type IN ('SHARED_READ_ONLY', 'SHARED_UPGRADABLE', 'SHARED_NO_WRITE', 'SHARED_NO_READ_WRITE', 'EXCLUSIVE')
ORDER BY processlist_id
"""


def locking_sessions(source: Connection) -> list[str]:
    """Describe each session that runs DDL, or holds or awaits a table lock. This needs performance_schema."""
    return [f"session {number} of {user}" for number, user in query(source, _LOCKING_SESSIONS)]


def wait_for_table_locks(source: Connection) -> None:
    """Wait up to `WAIT_SECONDS` for a moment without table locks and DDL. This blocks no client."""
    sessions = locking_sessions(source)
    log("table-locks-awaited", missing=f"the end of the table locks or DDL of {join_names(sessions)}")
    for _ in poll(WAIT_SECONDS, interval=0.25):
        if not locking_sessions(source):
            return
