"""Connections to the current primary of a cluster."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import read_topology
from steps.core.errors import Temporary

_PRIMARIES = (
    "SELECT 1 FROM performance_schema.replication_group_members"
    " WHERE member_role = 'PRIMARY' AND member_state = 'ONLINE'"
)
_ACTION = "SELECT 1 FROM performance_schema.threads WHERE name = 'thread/group_rpl/THD_group_action_coordinator'"


@contextmanager
def primary_session(cluster: ClusterHandle) -> Iterator[Any]:
    """Connect directly to a cluster's primary. Raise Temporary if there is none or it does not respond."""
    topology = read_topology(cluster)
    if topology.primary is None:
        raise Temporary(f"Cluster {cluster} currently has no primary: {topology.summary()}")
    with topology.primary.session(cluster.credentials) as connection:
        yield connection


def is_primary_lost(connection: Connection) -> bool:
    """Return whether the primary is unreachable, or this member was elected and does not accept writes yet."""
    sql = f"SELECT @@super_read_only AND NOT EXISTS ({_PRIMARIES} AND member_id <> @@server_uuid)"
    return bool(query(connection, sql)[0][0])


def is_switching_over(connection: Connection) -> bool:
    """Return whether this member is a primary during a switchover, which waits for its transactions and DDL."""
    return bool(query(connection, f"{_PRIMARIES} AND member_id = @@server_uuid AND EXISTS ({_ACTION})"))
