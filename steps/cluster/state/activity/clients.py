"""Distinguishes the sessions of applications and people from those of Tiphys and Oracle's operator."""

from collections.abc import Collection
from typing import NamedTuple

from steps.clients.mysql.connection import Connection, query
from steps.cluster.state.activity.load import OWN_SESSIONS_SQL
from steps.cluster.state.operator.accounts import LOCAL_ROOT, is_internal

_LOCAL_HOST = "localhost"
_SETUP_END = "SET sql_log_bin=1"
"""The last statement of a server's setup (`initialize` in sidecar_main.py, operator 8.4 to 26.10).

After `initDB.clone`, the sidecar finishes that setup with the cluster's root account, and never closes the session.
"""

# The threads of events also have a user, but no connection.
_CLIENTS = """
SELECT processlist_id, processlist_user, processlist_host, processlist_db IS NOT NULL FROM performance_schema.threads
WHERE connection_type IS NOT NULL AND processlist_id <> CONNECTION_ID() AND processlist_command NOT LIKE 'Binlog Dump%'
"""
_LOCAL_SESSIONS = f"""
SELECT processlist_id,
  thread_id IN (
    SELECT thread_id FROM performance_schema.events_transactions_current WHERE state = 'ACTIVE' AND autocommit = 'NO'
  ),
  processlist_command = 'Sleep' AND thread_id IN (SELECT owner_thread_id FROM performance_schema.metadata_locks),
  processlist_id IN (
    SELECT processlist_id FROM performance_schema.session_connect_attrs
    WHERE attr_name = 'program_name' AND attr_value = 'mysqlsh'
  ),
  processlist_command = 'Sleep' AND thread_id IN (
    SELECT thread_id FROM performance_schema.events_statements_current
    WHERE sql_text = '{_SETUP_END}' AND mysql_errno = 0
  )
FROM performance_schema.threads WHERE connection_type IS NOT NULL AND processlist_host = '{_LOCAL_HOST}'
"""


class Client(NamedTuple):
    id: int
    user: str
    host: str
    has_schema: bool


class _LocalSession(NamedTuple):
    """A session from inside the server's pod. It can be the sidecar's, or that of a person's `kubectl exec`."""

    in_transaction: bool = False
    keeps_locks: bool = False
    is_shell: bool = False
    has_ended_setup: bool = False

    @property
    def holds_work(self) -> bool:
        return self.in_transaction or self.keeps_locks

    @property
    def is_left_by_sidecar(self) -> bool:
        return self.is_shell and self.has_ended_setup and not self.holds_work


def is_operator_session(user: str, *, holds_work: bool, operator_accounts: Collection[str] = ()) -> bool:
    """Return whether the account of a session proves that it belongs to the cluster's own software.

    Args:
        holds_work: Whether the session has a transaction or a lock that outlasts its statement. The operator never
            does that as `localroot`, which people also use.
    """
    if user == LOCAL_ROOT:
        return not holds_work
    return is_internal(user, operator_accounts)


def application_clients(
    connection: Connection, users: Collection[str], operator_accounts: Collection[str] = ()
) -> list[Client]:
    """Return the sessions of `users` that are neither a step's nor the operator's."""
    # A session of localroot remains a candidate until it is known to hold no work.
    candidates = [
        client
        for client in _clients(connection)
        if client.user in users
        and not is_operator_session(client.user, holds_work=True, operator_accounts=operator_accounts)
    ]
    if not candidates:
        return []
    own = {session_id for session_id, _ in query(connection, OWN_SESSIONS_SQL)}
    own |= _local_sessions_of_operator(connection, candidates)
    of_others = {client.id for client in candidates} - own
    # Only a session that has outlasted those queries is certain to have been recognized by them.
    return [client for client in _clients(connection) if client.id in of_others] if of_others else []


def _clients(connection: Connection) -> list[Client]:
    return [Client(number, user, host, bool(schema)) for number, user, host, schema in query(connection, _CLIENTS)]


def _local_sessions_of_operator(connection: Connection, clients: Collection[Client]) -> set[int]:
    local_clients = [client for client in clients if client.host == _LOCAL_HOST]
    if not local_clients:
        return set()
    sessions = {number: _LocalSession(*map(bool, facts)) for number, *facts in query(connection, _LOCAL_SESSIONS)}
    found = set()
    for client in local_clients:
        session = sessions.get(client.id, _LocalSession())
        is_routine_work = client.user == LOCAL_ROOT and not session.holds_work
        if is_routine_work or session.is_left_by_sidecar:
            found.add(client.id)
    return found
