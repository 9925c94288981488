"""Detects from one member that its group is changing the primary."""

from __future__ import annotations

from steps.clients.mysql.connection import Connection, query

_PRIMARIES = (
    "SELECT 1 FROM performance_schema.replication_group_members"
    " WHERE member_role = 'PRIMARY' AND member_state = 'ONLINE'"
)
_ACTION = "SELECT 1 FROM performance_schema.threads WHERE name = 'thread/group_rpl/THD_group_action_coordinator'"


def is_primary_lost(connection: Connection) -> bool:
    """Return whether the primary is unreachable, or this member was elected and does not accept writes yet."""
    sql = f"SELECT @@super_read_only AND NOT EXISTS ({_PRIMARIES} AND member_id <> @@server_uuid)"
    return bool(query(connection, sql)[0][0])


def is_switching_over(connection: Connection) -> bool:
    """Return whether this member is a primary during a switchover, which waits for its transactions and DDL."""
    return bool(query(connection, f"{_PRIMARIES} AND member_id = @@server_uuid AND EXISTS ({_ACTION})"))
