"""Keeps the locks of the operator's dump from blocking a member. MySQL Shell holds them until its dump ends."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import ExitStack, contextmanager

from steps.backups.dumping.primary_lock import block_ddl
from steps.backups.dumping.snapshot import LOCK_TIMEOUT_SECONDS
from steps.backups.dumping.watchdog import watch_snapshot
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query
from steps.cluster.topology import Topology

# The Job logs in with the operator's own account (backup_main.py), so its sessions are identified by the address of the
# one that locks the server. Background threads inherit the user and address of the session that started them.
_DUMP_SESSIONS = """
SELECT processlist_id, processlist_user FROM performance_schema.threads
WHERE name = 'thread/sql/one_connection' AND processlist_id AND (processlist_user, processlist_host) IN (
  SELECT processlist_user, processlist_host FROM performance_schema.threads
  WHERE processlist_info LIKE 'FLUSH %TABLES%' OR thread_id IN (
    SELECT owner_thread_id FROM performance_schema.metadata_locks
    WHERE object_type = 'BACKUP LOCK' AND lock_type = 'SHARED'))
"""


@contextmanager
def protect_members(
    topology: Topology, credentials: Credentials, operator_accounts: Collection[str]
) -> Iterator[Callable[[], None]]:
    """Make DDL wait on the primary, and watch every member, because the operator chooses which one it dumps.

    Yield a function that raises `SnapshotLost` if the dump's sessions were killed.
    """
    assert topology.primary is not None

    def sessions(connection: Connection) -> list[int]:
        return [int(number) for number, user in query(connection, _DUMP_SESSIONS) if user in operator_accounts]

    def check_all() -> None:
        for check in checks:
            check()

    secondaries = [member for member in topology.secondaries if member.address]
    with ExitStack() as stack:
        if secondaries:
            stack.enter_context(block_ddl(topology.primary, secondaries, credentials, LOCK_TIMEOUT_SECONDS))
        checks = [
            stack.enter_context(watch_snapshot(member.address, SERVER_PORT, credentials, member.pod, sessions))
            for member in (topology.primary, *secondaries)
        ]
        yield check_all
