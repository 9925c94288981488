"""Lets an administrator make an unlogged change on a secondary."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from steps.clients.mysql.connection import Connection, query
from steps.cluster.state.activity.load import ACTION_DISABLED_SQL

READ_ONLY_SECONDS = 3600
"""Time allowed for turning `super_read_only` on again, which waits for the applier's current statement."""
_ROLE = "SELECT MAX(member_role) FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"


@contextmanager
def accepting_local_changes(server: Connection) -> Iterator[None]:
    """Turn `super_read_only` off during the block. `read_only` stays on, so applications still cannot write."""
    ((is_read_only, has_scheduler, role),) = query(
        server, f"SELECT @@global.super_read_only, @@global.event_scheduler = 'ON', ({_ROLE})"
    )
    with ExitStack() as undo:
        if is_read_only:
            if has_scheduler:
                # A former primary still has the application's events as ENABLED, and would now run them.
                undo.callback(query, server, "SET GLOBAL event_scheduler = ON")
                query(server, "SET GLOBAL event_scheduler = OFF")
            undo.callback(_refuse_changes, server, role)
            query(server, "SET GLOBAL super_read_only = OFF")
        yield


def _refuse_changes(server: Connection, earlier_role: str) -> None:
    query(server, f"SET SESSION lock_wait_timeout = {READ_ONLY_SECONDS}")
    query(server, "SET GLOBAL super_read_only = ON")
    was_elected = earlier_role != "PRIMARY" and query(server, _ROLE)[0][0] == "PRIMARY"
    if was_elected:
        is_fenced = query(server, ACTION_DISABLED_SQL)
        query(server, "SET GLOBAL super_read_only = OFF" if is_fenced else "SET GLOBAL read_only = OFF")
