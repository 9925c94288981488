"""Ends a snapshot whose locks stop an applier, another runbook or a switchover.

A secondary applies transactions in order, so it applies nothing while one DDL statement waits for a lock.
"""

import secrets
import threading
import time
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

lazy import mysql.connector

from steps.clients.mysql.connection import Connection, Credentials, kill_session, query, session
from steps.cluster.state.activity.load import OWN_SESSIONS_SQL
from steps.cluster.state.operator.accounts import is_internal
from steps.cluster.state.primary import is_primary_lost, is_switching_over
from steps.core.errors import StepError, Temporary
from steps.core.threads import in_background

BLOCKED_SECONDS = 10.0
"""Maximum time that a snapshot may block an applier, or DDL that other clients queue behind."""
CHECK_SECONDS = 0.5

# An applier's wait is attributed to the snapshot if it has no lock request: in FLUSH TABLES, or if the Performance
# Schema's instrument for metadata locks is disabled. A reader never blocks an applier's row changes, which then wait
# for a client's LOCK TABLES.
_WAITERS = """
SELECT t.name RLIKE '^thread/sql/(replica|slave)_' AS applier, w.lock_type, t.processlist_user, t.processlist_id
FROM performance_schema.threads t
LEFT JOIN performance_schema.metadata_locks w ON w.owner_thread_id = t.thread_id AND w.lock_status = 'PENDING'
WHERE t.processlist_id IN ({waiting}) AND (
  w.lock_type IS NULL AND t.name RLIKE '^thread/sql/(replica|slave)_' OR EXISTS (
    SELECT 1 FROM performance_schema.metadata_locks h
    JOIN performance_schema.threads holder ON holder.thread_id = h.owner_thread_id
    WHERE holder.processlist_id IN ({holders}) AND h.object_type = w.object_type
      AND h.object_schema <=> w.object_schema AND h.object_name <=> w.object_name
      AND NOT (h.lock_type = 'SHARED_READ' AND w.lock_type = 'SHARED_WRITE' AND t.name RLIKE '/(replica|slave)_')))
"""
_WAITING = (
    "SELECT processlist_id FROM performance_schema.threads"
    " WHERE processlist_state RLIKE '^Waiting for .*(lock|flush)$' AND processlist_id IS NOT NULL"
)
_WAITING_IN_PROCESS_LIST = (
    "SELECT id FROM information_schema.processlist WHERE state RLIKE '^Waiting for .*(metadata lock|flush)$'"
)


class SnapshotLost(Temporary):
    """A snapshot was given up because of DDL or a change of the primary."""


class Waiter(NamedTuple):
    """A session that waits for a lock. `is_maintenance` is true for a runbook's step and for the operator."""

    is_applier: bool
    is_maintenance: bool
    is_exclusive: bool


def read_waiters(connection: Connection, holders: Collection[int]) -> list[Waiter]:
    """Return the other sessions that wait for an object on which the sessions `holders` have a lock."""
    if not query(connection, "SELECT @@performance_schema")[0][0]:
        # The process list does not say for whose lock a session waits, so assume the worst.
        waiting = {int(row[0]) for row in query(connection, _WAITING_IN_PROCESS_LIST)} - set(holders)
        return [Waiter(is_applier=False, is_maintenance=False, is_exclusive=True)] * len(waiting)
    waiting = {int(row[0]) for row in query(connection, _WAITING)} - set(holders)
    if not waiting or not holders:
        return []
    sql = _WAITERS.format(waiting=", ".join(map(str, waiting)), holders=", ".join(map(str, holders)))
    runs = dict(query(connection, OWN_SESSIONS_SQL))
    return [
        Waiter(bool(applier), bool(runs.get(session_id)) or is_internal(str(user)), lock_type == "EXCLUSIVE")
        for applier, lock_type, user, session_id in query(connection, sql)
    ]


def mark_sessions(connections: Iterable[Connection]) -> Callable[[Connection], list[int]]:
    """Return a function that finds these connections' IDs. Stored IDs would be wrong after a restart of the server."""
    lookups = []
    for connection in connections:
        name = f"tiphys.snapshot.{secrets.token_hex(8)}"
        query(connection, "DO GET_LOCK(%s, 0)", [name])
        lookups.append(f"IS_USED_LOCK('{name}')")
    return lambda other: [int(number) for number in query(other, f"SELECT {', '.join(lookups)}")[0] if number]


@contextmanager
def watch_snapshot(
    address: str, port: int, credentials: Credentials, what: str, sessions: Callable[[Connection], Collection[int]]
) -> Iterator[Callable[[], None]]:
    """Kill a snapshot's sessions if they block the server. Yield a function that raises SnapshotLost if that happened.

    Args:
        sessions: Returns the IDs of the snapshot's sessions, given a connection to the server.

    Raises:
        SnapshotLost: The block failed after the sessions were killed.
    """
    connect = partial(session, address, port, credentials, read_timeout=5)
    watchdog = _Watchdog(connect=connect, what=what, sessions=sessions)
    with in_background(watchdog.run):
        try:
            yield watchdog.check
        except StepError, mysql.connector.Error:
            # If the watchdog has killed the sessions, its reason explains the failure better than a lost connection.
            watchdog.check()
            raise


@dataclass(kw_only=True)
class _Watchdog:
    """Watches one snapshot. `run` is called in a background thread, and `check` by the snapshot's owner."""

    connect: Callable[[], AbstractContextManager[Connection]]
    what: str
    sessions: Callable[[Connection], Collection[int]]
    first_reason: str = ""

    def check(self) -> None:
        if self.first_reason:
            raise SnapshotLost(f"The snapshot of {self.what} was ended because {self.first_reason}. Run it again.")

    def run(self, stopped: threading.Event) -> None:
        while not stopped.wait(CHECK_SECONDS):
            # Reconnect after an error, because the snapshot's own connections may have survived it.
            with suppress(StepError), self.connect() as connection:
                self._watch(connection, stopped)

    def _watch(self, connection: Connection, stopped: threading.Event) -> None:
        unblocked_at = time.monotonic()
        while not stopped.wait(CHECK_SECONDS):
            holders = self.sessions(connection)
            waiters = [waiter for waiter in read_waiters(connection, holders) if _must_not_wait(waiter)]
            if not waiters:
                unblocked_at = time.monotonic()
            if not holders:
                continue  # There is no session to end.
            blocked_seconds = time.monotonic() - unblocked_at
            if reason := _reason_to_end(connection, waiters, blocked_seconds):
                # The reason is stored first, because the owner asks for it as soon as one of its sessions fails.
                self.first_reason = self.first_reason or reason
                _kill_sessions(connection, holders)
                return


def _must_not_wait(waiter: Waiter) -> bool:
    """Return whether a wait delays more than one client. Later statements queue behind an exclusive request."""
    return waiter.is_applier or waiter.is_maintenance or waiter.is_exclusive


def _kill_sessions(connection: Connection, session_ids: Collection[int]) -> None:

    for session_id in session_ids:
        with suppress(mysql.connector.DatabaseError):  # The session may have ended already.
            kill_session(connection, session_id)


def _reason_to_end(connection: Connection, waiters: list[Waiter], blocked_seconds: float) -> str:
    if is_switching_over(connection):
        return "a switchover must not wait for its transactions"
    if any(waiter.is_maintenance for waiter in waiters):
        return "another runbook or the operator waits for one of its locks"
    if waiters and is_primary_lost(connection):
        return "it blocks the applier and the primary was lost"
    return f"it blocked DDL for {BLOCKED_SECONDS:.0f} s" if blocked_seconds > BLOCKED_SECONDS else ""
