"""Reads the activity of members.

Each table is scanned once, and the rows are joined here. performance_schema.data_locks is never read, because it has
a row for each row lock.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Any, NamedTuple

from steps.clients.mysql.connection import (
    NO_ROW_LIMIT,
    SERVER_PORT,
    Connection,
    Credentials,
    query,
    session,
)
from steps.cluster.state.activity.clients import is_operator_session
from steps.cluster.state.activity.load import OWN_SESSIONS_SQL, query_load, query_unless_switching
from steps.cluster.state.activity.metadata_locks import MetadataLock, blocking_threads
from steps.cluster.state.activity.model import MemberActivity, Owner, Session
from steps.cluster.state.activity.row_locks import row_holders
from steps.cluster.state.operator.accounts import ARCHIVER
from steps.cluster.state.topology import Member
from steps.core.errors import StepError
from steps.core.text import join_names
from steps.core.threads import map_in_threads, start_daemon

LIMIT_SECONDS = 10
POLL_SECONDS = 0.15
"""Interval for repeated readings. InnoDB refreshes innodb_trx only if the table has not been read for 0.1 s."""

_GROUP_ACTION = """
SELECT SUBSTRING_INDEX(event_name, '/', -1) FROM performance_schema.events_stages_current
WHERE event_name LIKE 'stage/group_rpl/%rimary Switch%' AND end_event_id IS NULL
"""
_THREADS = """
SELECT thread_id, processlist_id, COALESCE(processlist_user, ''), COALESCE(processlist_host, ''), processlist_command,
  COALESCE(processlist_time, 0), name LIKE 'thread/sql/replica%' OR name LIKE 'thread/sql/slave%'
  OR name LIKE 'thread/group_rpl/%' OR processlist_command LIKE 'Binlog Dump%',
  processlist_state <=> 'waiting for handler commit', name = 'thread/sql/event_scheduler'
FROM performance_schema.threads
WHERE processlist_id <> CONNECTION_ID() AND (thread_id IN ({threads}) OR processlist_id IN ({sessions}))
"""
_TRANSACTIONS = """
SELECT thread_id, event_id, COALESCE(timer_wait, 0) / 1e12, autocommit = 'NO'
FROM performance_schema.events_transactions_current WHERE state = 'ACTIVE'
"""
_STATEMENTS = """
SELECT thread_id, event_id, COALESCE({text}, SUBSTRING_INDEX(event_name, '/', -1))
FROM performance_schema.events_statements_current WHERE nesting_event_level = 0
"""
_METADATA_LOCKS = """
SELECT owner_thread_id, owner_event_id, object_type, CONCAT_WS('.', object_schema, object_name), lock_type,
  lock_status = 'GRANTED'
FROM performance_schema.metadata_locks WHERE lock_status IN ('GRANTED', 'PENDING') AND owner_thread_id IS NOT NULL
"""
_WITHOUT_ORDINARY_LOCKS = """
AND (lock_type NOT IN ('SHARED_READ', 'SHARED_WRITE')
  OR (SELECT COUNT(*) FROM performance_schema.metadata_locks WHERE lock_status = 'PENDING'))
"""
_INNODB = """
SELECT trx_mysql_thread_id, trx_state, trx_rows_modified, TO_SECONDS(trx_started),
  TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(NOW(), @@time_zone, 'SYSTEM')), trx_requested_lock_id
FROM information_schema.innodb_trx WHERE NOT trx_autocommit_non_locking
"""
_CLIENTS = """
SELECT processlist_id, attr_value FROM performance_schema.session_connect_attrs WHERE attr_name = '_client_ip'
"""
_INSTRUMENTATION = """
SELECT @@performance_schema,
  (SELECT enabled = 'YES' FROM performance_schema.setup_consumers WHERE name = 'events_transactions_current')
  AND (SELECT enabled = 'YES' AND timed = 'YES' FROM performance_schema.setup_instruments WHERE name = 'transaction')
"""


class PodAddress(NamedTuple):
    """A server that need not be in the group."""

    pod: str
    address: str


Server = Member | PodAddress


class _Thread(NamedTuple):
    id: int
    session: int
    user: str
    host: str
    command: str
    seconds: int
    is_replication: bool
    is_committing: bool
    is_event_scheduler: bool


class _Statement(NamedTuple):
    id: int = 0
    text: str = ""


class _Transaction(NamedTuple):
    id: int
    seconds: float
    spans_statements: bool


class _InnoDBTransaction(NamedTuple):
    state: str = ""
    rows_modified: int = 0
    started: int = 0
    seconds: int = 0
    requested_lock: str | None = None


def read_activity(members: Collection[Server], credentials: Credentials) -> list[MemberActivity]:
    """Read several members at the same time."""
    return map_in_threads(lambda member: read_member(member, credentials), members)


def read_member(member: Server, credentials: Credentials) -> MemberActivity:
    """Read one member within `LIMIT_SECONDS`. A failure is returned in the field `error`."""

    def read() -> MemberActivity:
        with activity_session(member, credentials) as connection:
            return query_activity(connection, member.pod, detailed=True)

    return within_limit(member.pod, read)


def within_limit(pod: str, read: Callable[[], MemberActivity]) -> MemberActivity:
    try:
        return start_daemon(read).result(LIMIT_SECONDS)
    except StepError as error:
        return MemberActivity(pod=pod, error=str(error))
    except TimeoutError:
        return MemberActivity(pod=pod, error=f"it did not respond within {LIMIT_SECONDS} s")


@contextmanager
def activity_session(member: Server, credentials: Credentials, port: int = SERVER_PORT) -> Iterator[Connection]:
    """Open a connection whose queries have a time limit, and are not held by a new primary that has a backlog."""
    eventual = replace(credentials, eventual=True)
    with session(member.address, port, eventual, what=member.pod, read_timeout=LIMIT_SECONDS) as connection:
        limits = f"{NO_ROW_LIMIT}, sql_big_selects = ON, max_execution_time = {LIMIT_SECONDS * 1000}"
        query(connection, f"SET SESSION {limits}, wait_timeout = 86400")
        yield connection


def read_group_action(connection: Connection) -> str:
    """Return the stage of a primary switch or mode switch that has not ended, or an empty string."""
    return next((str(stage) for (stage,) in query(connection, _GROUP_ACTION)), "")


def query_activity(connection: Connection, pod: str, *, detailed: bool = False, values: bool = False) -> MemberActivity:
    """Read a member through an open connection.

    Args:
        detailed: Whether to also read the holders of row locks, the clients and the load. Leave it off when polling.
        values: Whether to read statements as the clients sent them. Those must not reach a log or a report.
    """
    rows = _Rows(connection, detailed=detailed, values=values)
    if not rows.is_instrumented:
        return MemberActivity(pod=pod, error="performance_schema is off", is_instrumented=False)
    if detailed:
        rows.add_details()
    sessions = {thread.session: rows.session_of(thread, pod) for thread in rows.threads.values()}
    activity = MemberActivity(pod=pod, sessions=sessions, group_action=read_group_action(connection))
    return replace(activity, load=query_load(connection, list(sessions))) if detailed else activity


def query_session(connection: Connection, pod: str, session_id: int) -> Session | None:
    """Read one session quickly, without its blockers. Return None if it has ended, or is idle and holds nothing."""
    rows = _Rows(connection, detailed=True, only=session_id)
    return next((rows.session_of(thread, pod) for thread in rows.threads.values()), None)


class _Rows:
    """The rows of MySQL's tables. `_innodb`, `_runs` and `_clients` are keyed by session, and the others by thread."""

    def __init__(self, connection: Connection, *, detailed: bool, values: bool = False, only: int = 0) -> None:
        self._connection = connection
        self._only = only
        self._statements_sql = _STATEMENTS.format(text="LEFT(sql_text, 1024)" if values else "LEFT(digest_text, 80)")
        [(self.is_instrumented, self._has_transaction_events)] = query(connection, _INSTRUMENTATION)
        self._runs = dict(self._of_sessions(OWN_SESSIONS_SQL, "processlist_id"))
        self._innodb = {
            row[0]: _InnoDBTransaction(*row[1:]) for row in self._of_sessions(_INNODB, "trx_mysql_thread_id")
        }
        running = self._of_threads(f"{self._statements_sql} AND end_event_id IS NULL")
        self._statements = {thread: _Statement(*row) for thread, *row in running}
        self._transactions = {thread: _Transaction(*row) for thread, *row in self._of_threads(_TRANSACTIONS)}
        sql = _METADATA_LOCKS if detailed else _METADATA_LOCKS + _WITHOUT_ORDINARY_LOCKS
        locks = [MetadataLock(*row) for row in self._of_threads(sql, "owner_thread_id")]
        self._locks: dict[int, list[MetadataLock]] = defaultdict(list)
        for lock in locks:
            self._locks[lock.thread].append(lock)
        self._blockers = defaultdict(set, blocking_threads(locks))
        busy = {*self._statements, *self._transactions, *self._locks}
        sql = _THREADS.format(threads=_id_list(busy), sessions=_id_list(self._innodb))
        self.threads = {thread: _Thread(thread, *row) for thread, *row in query(connection, sql)}
        self._clients: dict[int, str] = {}
        self._last_statements: dict[int, str] = {}

    def _of_sessions(self, sql: str, column: str) -> list[tuple[Any, ...]]:
        condition = f" AND {column} = {self._only}" if self._only else ""
        return query_unless_switching(self._connection, sql + condition) or []

    def _of_threads(self, sql: str, column: str = "thread_id") -> list[tuple[Any, ...]]:
        thread = f"SELECT thread_id FROM performance_schema.threads WHERE processlist_id = {self._only}"
        return query(self._connection, f"{sql} AND {column} = ({thread})" if self._only else sql)

    def add_details(self) -> None:
        """Read the holders of row locks, the last statements of idle blockers, and the clients behind Routers."""
        requests = {}
        for thread in sorted(self.threads.values(), key=lambda each: (-each.seconds, each.id)):
            if lock := self._innodb.get(thread.session, _InnoDBTransaction()).requested_lock:
                requests[thread.id] = lock
        self._blockers |= row_holders(self._connection, requests)
        self._clients = dict(query(self._connection, _CLIENTS))
        if idle := set().union(*self._blockers.values()) & (self.threads.keys() - self._statements.keys()):
            rows = query(self._connection, f"{self._statements_sql} AND thread_id IN ({_id_list(idle)})")
            self._last_statements = {thread: text for thread, _, text in rows}

    def session_of(self, thread: _Thread, pod: str) -> Session:
        locks = self._locks[thread.id]
        innodb = self._innodb.get(thread.session, _InnoDBTransaction())
        statement = self._statements.get(thread.id, _Statement())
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
        other_work = statement.id or min((each.event for each in locks), default=0)
        requested = [each.target for each in locks if not each.is_granted]
        if innodb.state == "LOCK WAIT":
            requested.append(self._awaited_rows(thread.id, statement))
        blockers = self._blockers[thread.id] & self.threads.keys()
        has_open_transaction = transaction is not None and transaction.spans_statements
        keeps_locks = bool(locks) and thread.command == "Sleep"
        holds_work = has_open_transaction or keeps_locks
        return Session(
            pod=pod,
            id=thread.session,
            user=thread.user,
            host=thread.host,
            client=self._clients.get(thread.session, ""),
            owner=self._owner(thread, holds_work=holds_work),
            run=self._runs.get(thread.session, ""),
            work_id=min(starts, default=other_work),
            seconds=seconds,
            statement=statement.text,
            statement_id=statement.id,
            last_statement=self._last_statements.get(thread.id, ""),
            command_seconds=thread.seconds,
            in_transaction=transaction is not None,
            rows_modified=innodb.rows_modified,
            table_locks=tuple(sorted({each.target for each in table_locks})),
            runs_ddl=bool(ddl_locks),
            has_slow_write=thread.seconds > 1 and any(each.announces_write for each in locks),
            is_ending=thread.command == "Killed" or innodb.state == "ROLLING BACK",
            is_committing=bool(thread.is_committing and statement.id),
            waits_for=next(iter(requested), ""),
            blocked_by=frozenset(self.threads[each].session for each in blockers),
        )

    def _awaited_rows(self, thread: int, statement: _Statement) -> str:
        """Name the tables that both a waiter and its blockers use. Only data_locks would have the exact one."""
        theirs = {lock.name for blocker in self._blockers[thread] for lock in self._locks[blocker]}
        shared = [each for each in self._locks[thread] if each.kind == "TABLE" and each.name in theirs]
        recent = [each for each in shared if each.event >= statement.id]
        tables = sorted({each.name for each in recent or shared})
        return f"rows of {join_names(tables, 3)}" if tables else "a row"

    def _open_transaction(self, thread: _Thread) -> _Transaction | None:
        innodb = self._innodb.get(thread.session)
        if not self._has_transaction_events:
            # InnoDB's list is the second choice, because it lacks a transaction that has not used a table yet.
            return _Transaction(innodb.started, innodb.seconds, spans_statements=True) if innodb else None
        transaction = self._transactions.get(thread.id)
        writes = any(each.announces_write for each in self._locks[thread.id])
        return transaction if transaction and (transaction.spans_statements or writes) else None

    def _owner(self, thread: _Thread, *, holds_work: bool) -> Owner:
        if thread.is_replication:
            return Owner.REPLICATION
        # The Performance Schema can show the scheduler's command as Connect, although the process list has Daemon.
        if thread.command == "Daemon" or thread.is_event_scheduler:
            return Owner.SERVER
        if thread.session in self._runs or thread.user == ARCHIVER:
            return Owner.TIPHYS
        return Owner.OPERATOR if is_operator_session(thread.user, holds_work=holds_work) else Owner.APPLICATION


def _id_list(ids: Collection[int]) -> str:
    return ", ".join(map(str, ids)) or "NULL"
