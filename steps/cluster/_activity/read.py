"""Reads the activity of members.

Each table is scanned once, and the rows are joined here. performance_schema.data_locks is never read, because it has
a row for each row lock.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import NamedTuple

from steps.clients.mysql.connection import (
    NO_ROW_LIMIT,
    SERVER_PORT,
    WORKFLOW_ATTRIBUTE,
    Connection,
    Credentials,
    query,
    session,
)
from steps.cluster._activity.metadata_locks import MetadataLock, blocking_threads
from steps.cluster._activity.model import MemberActivity, Owner, Session
from steps.cluster.operator.accounts import ARCHIVER, is_internal
from steps.cluster.topology import Member
from steps.core.errors import StepError
from steps.core.threads import map_in_threads, start_daemon

LIMIT_SECONDS = 10
POLL_SECONDS = 0.15
"""Interval for repeated readings. InnoDB refreshes innodb_trx only if the table has not been read for 0.1 s."""

_BLOCKED_BY_SWITCH = 4094

_GROUP_ACTION = """
SELECT SUBSTRING_INDEX(event_name, '/', -1) FROM performance_schema.events_stages_current
WHERE event_name LIKE 'stage/group_rpl/%rimary Switch%' AND end_event_id IS NULL
"""
_THREADS = """
SELECT thread_id, processlist_id, COALESCE(processlist_user, ''), COALESCE(processlist_host, ''), processlist_command,
  COALESCE(processlist_time, 0), name LIKE 'thread/sql/replica%' OR name LIKE 'thread/sql/slave%'
  OR name LIKE 'thread/group_rpl/%' OR processlist_command LIKE 'Binlog Dump%'
FROM performance_schema.threads
WHERE processlist_id <> CONNECTION_ID() AND (thread_id IN ({threads}) OR processlist_id IN ({sessions}))
"""
_TRANSACTIONS = """
SELECT thread_id, event_id, COALESCE(timer_wait, 0) / 1e12, autocommit = 'NO'
FROM performance_schema.events_transactions_current WHERE state = 'ACTIVE'
"""
_STATEMENTS = """
SELECT thread_id, COALESCE(LEFT(digest_text, 80), SUBSTRING_INDEX(event_name, '/', -1))
FROM performance_schema.events_statements_current WHERE end_event_id IS NULL AND nesting_event_level = 0
"""
# The locks of ordinary reads and writes matter only if a session waits.
_METADATA_LOCKS = """
SELECT owner_thread_id, owner_event_id, object_type, CONCAT_WS('.', object_schema, object_name), lock_type,
  lock_status = 'GRANTED'
FROM performance_schema.metadata_locks WHERE lock_status IN ('GRANTED', 'PENDING') AND owner_thread_id IS NOT NULL
AND (lock_type NOT IN ('SHARED_READ', 'SHARED_WRITE')
  OR (SELECT COUNT(*) FROM performance_schema.metadata_locks WHERE lock_status = 'PENDING'))
"""
_INNODB = """
SELECT trx_mysql_thread_id, trx_state, trx_rows_modified, TO_SECONDS(trx_started),
  TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM'))
FROM information_schema.innodb_trx WHERE NOT trx_autocommit_non_locking
"""
# Each session that waits for a row also waits for those before it, so the table grows with the square of the queue.
_ROW_WAITS = "SELECT requesting_thread_id, blocking_thread_id FROM performance_schema.data_lock_waits LIMIT 5000"
_OWN_SESSIONS = f"""
SELECT processlist_id FROM performance_schema.session_connect_attrs
WHERE attr_name = '{WORKFLOW_ATTRIBUTE}' OR (attr_name, attr_value) = ('program_name', 'tiphys')
"""
_INSTRUMENTATION = """
SELECT @@performance_schema,
  (SELECT enabled = 'YES' FROM performance_schema.setup_consumers WHERE name = 'events_transactions_current')
  AND (SELECT enabled = 'YES' AND timed = 'YES' FROM performance_schema.setup_instruments WHERE name = 'transaction')
"""


class _Thread(NamedTuple):
    id: int
    session: int
    user: str
    host: str
    command: str
    seconds: int
    is_replication: bool


class _Transaction(NamedTuple):
    id: int
    seconds: float
    spans_statements: bool


class _InnoDBTransaction(NamedTuple):
    state: str = ""
    rows_modified: int = 0
    started: int = 0
    seconds: int = 0


def read_activity(members: Collection[Member], credentials: Credentials) -> list[MemberActivity]:
    """Read several members at the same time."""
    return map_in_threads(lambda member: read_member(member, credentials), members)


def read_member(member: Member, credentials: Credentials) -> MemberActivity:
    """Read one member within `LIMIT_SECONDS`. A failure is returned in the field `error`."""

    def read() -> MemberActivity:
        with activity_session(member, credentials) as connection:
            return query_activity(connection, member.pod, row_waits=True)

    try:
        return start_daemon(read).result(LIMIT_SECONDS)
    except StepError as error:
        return MemberActivity(pod=member.pod, error=str(error))
    except TimeoutError:
        return MemberActivity(pod=member.pod, error=f"it did not respond within {LIMIT_SECONDS} s")


@contextmanager
def activity_session(member: Member, credentials: Credentials) -> Iterator[Connection]:
    """Open a connection whose queries have a time limit, and are not held by a new primary that has a backlog."""
    eventual = replace(credentials, eventual=True)
    with session(member.address, SERVER_PORT, eventual, what=member.pod, read_timeout=LIMIT_SECONDS) as connection:
        limits = f"{NO_ROW_LIMIT}, sql_big_selects = ON, max_execution_time = {LIMIT_SECONDS * 1000}"
        query(connection, f"SET SESSION {limits}, wait_timeout = 86400")
        yield connection


def read_group_action(connection: Connection) -> str:
    """Return the stage of a primary switch or mode switch that has not ended, or an empty string."""
    return next((str(stage) for (stage,) in query(connection, _GROUP_ACTION)), "")


def query_activity(connection: Connection, pod: str, *, row_waits: bool = False) -> MemberActivity:
    """Read a member through an open connection.

    Args:
        row_waits: Whether to find out who holds the rows for which sessions wait. Leave it off when polling.
    """
    [(is_instrumented, has_transaction_events)] = query(connection, _INSTRUMENTATION)
    if not is_instrumented:
        return MemberActivity(pod=pod, error="performance_schema is off")
    group_action = read_group_action(connection)
    rows = _Rows(connection, row_waits=row_waits, has_transaction_events=has_transaction_events)
    sessions = {thread.session: rows.session_of(thread, pod) for thread in rows.threads.values()}
    return MemberActivity(pod=pod, sessions=sessions, group_action=group_action)


class _Rows:
    """The rows of MySQL's tables. `_innodb` and `_own` are keyed by session, and the others by thread."""

    def __init__(self, connection: Connection, *, row_waits: bool, has_transaction_events: bool) -> None:
        self._has_transaction_events = has_transaction_events
        self._innodb = _innodb_transactions(connection)
        self._own = {each for (each,) in query(connection, _OWN_SESSIONS)}
        self._statements = dict(query(connection, _STATEMENTS))
        self._transactions = {thread: _Transaction(*row) for thread, *row in query(connection, _TRANSACTIONS)}
        locks = [MetadataLock(*row) for row in query(connection, _METADATA_LOCKS)]
        self._locks: dict[int, list[MetadataLock]] = defaultdict(list)
        for lock in locks:
            self._locks[lock.thread].append(lock)
        self._blockers = defaultdict(set, blocking_threads(locks))
        if row_waits and any(each.state == "LOCK WAIT" for each in self._innodb.values()):
            for waiter, blocker in query(connection, _ROW_WAITS):
                self._blockers[waiter].add(blocker)
        busy = {*self._statements, *self._transactions, *self._locks}
        sql = _THREADS.format(threads=_id_list(busy), sessions=_id_list(self._innodb))
        self.threads = {thread: _Thread(thread, *row) for thread, *row in query(connection, sql)}

    def session_of(self, thread: _Thread, pod: str) -> Session:
        locks = self._locks[thread.id]
        innodb = self._innodb.get(thread.session, _InnoDBTransaction())
        transaction = self._open_transaction(thread)
        # FLUSH TABLES FOR EXPORT keeps the lock of DDL while its session is idle.
        ddl_locks = [each for each in locks if each.announces_ddl and thread.command != "Sleep"]
        table_locks = [each for each in locks if each.is_table_lock and not ddl_locks]
        # A table lock can outlast several transactions, so the oldest of them identifies the work.
        starts = [each.event for each in (*ddl_locks, *table_locks)]
        seconds = float(thread.seconds)
        if transaction:
            starts.append(transaction.id)
            seconds = max(seconds, transaction.seconds) if ddl_locks else transaction.seconds
        requested = [each.target for each in locks if not each.is_granted]
        if innodb.state == "LOCK WAIT":
            requested.append("a row")
        blockers = self._blockers[thread.id] & self.threads.keys()
        return Session(
            pod=pod,
            id=thread.session,
            user=thread.user,
            host=thread.host,
            owner=self._owner(thread),
            work_id=min(starts, default=0),
            seconds=seconds,
            statement=self._statements.get(thread.id, ""),
            in_transaction=transaction is not None,
            rows_modified=innodb.rows_modified,
            table_locks=tuple(sorted({each.target for each in table_locks})),
            runs_ddl=bool(ddl_locks),
            has_slow_write=thread.seconds > 1 and any(each.announces_write for each in locks),
            is_ending=thread.command == "Killed" or innodb.state == "ROLLING BACK",
            waits_for=next(iter(requested), ""),
            blocked_by=frozenset(self.threads[each].session for each in blockers),
        )

    def _open_transaction(self, thread: _Thread) -> _Transaction | None:
        innodb = self._innodb.get(thread.session)
        if not self._has_transaction_events:
            # InnoDB's list is the second choice, because it lacks a transaction that has not used a table yet.
            return _Transaction(innodb.started, innodb.seconds, spans_statements=True) if innodb else None
        transaction = self._transactions.get(thread.id)
        writes = any(each.announces_write for each in self._locks[thread.id])
        return transaction if transaction and (transaction.spans_statements or writes) else None

    def _owner(self, thread: _Thread) -> Owner:
        if thread.is_replication:
            return Owner.REPLICATION
        if thread.command == "Daemon":
            return Owner.SERVER
        if thread.session in self._own or thread.user == ARCHIVER:
            return Owner.TIPHYS
        return Owner.OPERATOR if is_internal(thread.user) else Owner.APPLICATION


def _innodb_transactions(connection: Connection) -> dict[int, _InnoDBTransaction]:
    import mysql.connector

    try:
        return {session_id: _InnoDBTransaction(*row) for session_id, *row in query(connection, _INNODB)}
    except mysql.connector.Error as error:
        if error.errno != _BLOCKED_BY_SWITCH:
            raise
        return {}  # During a switch with a timeout, the old primary answers only from performance_schema.


def _id_list(ids: Collection[int]) -> str:
    return ", ".join(map(str, ids)) or "NULL"
