"""The totals and settings of a member that are needed to judge its sessions."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from steps.clients.mysql.connection import WORKFLOW_ATTRIBUTE, Connection, query
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.cluster.state.operator.accounts import STEP_ACCOUNTS

IDLE_SECONDS = 5
"""Time without a statement from which a connection counts as unused."""
MEMBER_ACTION = "mysql_disable_super_read_only_if_primary"
ACTION_DISABLED_SQL = f"""
SELECT 1 FROM performance_schema.replication_group_member_actions WHERE name = '{MEMBER_ACTION}' AND NOT enabled
"""
OWN_SESSIONS_SQL = f"""
SELECT processlist_id, IF(attr_name = 'program_name', '', attr_value) FROM performance_schema.session_connect_attrs a
WHERE (attr_name = '{WORKFLOW_ATTRIBUTE}' OR (attr_name, attr_value) = ('program_name', 'tiphys'))
AND (SELECT CAST(processlist_user AS BINARY) = CAST(REGEXP_REPLACE(USER(), '@[^@]*$', '') AS BINARY)
    OR REGEXP_LIKE(processlist_user, '{STEP_ACCOUNTS}', 'c')
  FROM performance_schema.threads t WHERE t.processlist_id = a.processlist_id LIMIT 1)
"""
"""The sessions of Tiphys, with their runs. Any client can set the attributes, so the account must also be a step's."""
_BLOCKED_BY_SWITCH = 4094

# Both values of the difference count from the start of the statement, so it is exact.
_SERVER = f"""
SELECT CONCAT(@@server_uuid, ' ', UNIX_TIMESTAMP() - CAST(variable_value AS SIGNED)), @@max_connections,
  NOT @@read_only, EXISTS ({ACTION_DISABLED_SQL}),
  (SELECT enabled = 'YES' FROM performance_schema.setup_instruments WHERE name = 'wait/lock/metadata/sql/mdl')
FROM performance_schema.global_status WHERE variable_name = 'Uptime'
"""
_LOST = """
SELECT 1 FROM performance_schema.global_status WHERE variable_value <> '0'
AND variable_name IN ('Performance_schema_thread_instances_lost', 'Performance_schema_metadata_lock_lost')
"""
_MEMBER = """
SELECT member_role = 'PRIMARY', count_transactions_remote_in_applier_queue
FROM performance_schema.replication_group_members JOIN performance_schema.replication_group_member_stats
USING (member_id) WHERE member_id = @@server_uuid AND member_state = 'ONLINE'
"""
_FLOW_CONTROL = """
SELECT IF(@@group_replication_flow_control_mode = 'QUOTA', @@group_replication_flow_control_applier_threshold, NULL)
"""
_ACCOUNTS = """
SELECT COALESCE(processlist_user, ''), COUNT(*),
  SUM(processlist_command = 'Sleep' AND processlist_time >= {idle} AND processlist_id NOT IN ({busy}))
FROM performance_schema.threads WHERE connection_type IS NOT NULL AND processlist_id <> CONNECTION_ID()
GROUP BY 1 ORDER BY 2 DESC, 1
"""
_HISTORY = "SELECT count FROM information_schema.innodb_metrics WHERE name = 'trx_rseg_history_len'"


class Account(NamedTuple):
    """The connections of one user name. Those that are `unused` are idle, and hold no transaction and no lock."""

    user: str
    connections: int
    unused: int


@dataclass(frozen=True, kw_only=True)
class Load:
    """The result of :func:`query_load`.

    Attributes:
        server_run: A text that changes whenever the server restarts, after which it reuses its session IDs.
        accounts: The accounts with the most connections come first.
        history_length: Number of committed transactions whose old row versions InnoDB has not purged.
        applier_queue: Number of the group's transactions that this member has yet to apply.
        queue_limit: This member throttles its writes if any member's queue is longer. None if it never does.
        rejects_statements: Whether a switch of the primary makes this member answer with error 4094.
        keeps_read_only: Whether the member action that makes a new primary writable is disabled.
        shows_locks: Whether the instrument for metadata locks is on.
        may_lack_rows: Whether the Performance Schema has lacked room for a session or a lock since the server started.
    """

    server_run: str = ""
    is_primary: bool = False
    is_writable: bool = False
    max_connections: int = 151
    accounts: Sequence[Account] = ()
    history_length: int = 0
    applier_queue: int = 0
    queue_limit: int | None = None
    rejects_statements: bool = False
    keeps_read_only: bool = False
    shows_locks: bool = True
    may_lack_rows: bool = False

    @property
    def connections(self) -> int:
        return sum(each.connections for each in self.accounts)

    @property
    def connections_used(self) -> float:
        return self.connections / self.max_connections


def query_load(connection: Connection, busy_sessions: Sequence[int]) -> Load:
    [(server_run, max_connections, is_writable, keeps_read_only, shows_locks)] = query(connection, _SERVER)
    [(is_primary, applier_queue)] = query(connection, _MEMBER) or [(False, 0)]
    accounts = query(connection, _ACCOUNTS.format(idle=IDLE_SECONDS, busy=", ".join(map(str, [0, *busy_sessions]))))
    history = query_unless_switching(connection, _HISTORY)
    return Load(
        server_run=server_run,
        is_primary=bool(is_primary),
        is_writable=bool(is_writable),
        max_connections=max_connections,
        accounts=[Account(user, count, int(unused or 0)) for user, count, unused in accounts],
        history_length=history[0][0] if history else 0,
        applier_queue=applier_queue,
        queue_limit=query(connection, _FLOW_CONTROL)[0][0] if is_primary else None,
        rejects_statements=history is None,
        keeps_read_only=bool(keeps_read_only),
        shows_locks=bool(shows_locks),
        may_lack_rows=bool(query(connection, _LOST)),
    )


def query_unless_switching(connection: Connection, sql: str) -> list[tuple[Any, ...]] | None:
    """Return None during a switch with a timeout, in which the old primary answers only from performance_schema."""
    with suppress_mysql(_BLOCKED_BY_SWITCH):
        return query(connection, sql)
    return None
