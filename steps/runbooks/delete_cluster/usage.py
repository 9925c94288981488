"""Reads whether applications still use a cluster, and which Secrets they have."""

from collections.abc import Sequence
from dataclasses import dataclass

from steps.clients.mysql.connection import query
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.names import SYSTEM_SCHEMAS
from steps.cluster.state.activity.administrators import application_sessions
from steps.cluster.state.application_login import read_logins
from steps.cluster.state.operator.accounts import names_in_secrets
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import read_topology
from steps.core.threads import map_in_threads

_WRITES = """
SELECT object_schema, SUM(count_write) FROM performance_schema.table_io_waits_summary_by_table
WHERE object_type = 'TABLE' GROUP BY object_schema
"""


@dataclass(frozen=True)
class Usage:
    """`writes` is the number of rows written to the applications' tables. GTIDs would also count the Routers' own."""

    sessions: Sequence[str]
    writes: int
    secrets: Sequence[str]


def read_usage(cluster: ClusterHandle) -> Usage:
    """Raise StepError if the cluster has no primary, or if a member cannot be read."""
    with primary_session(cluster) as connection:
        secrets = [login.secret for login in read_logins(cluster, connection) if login.secret]
        own_accounts = names_in_secrets(cluster)
        members = read_topology(cluster).members
        sessions = map_in_threads(lambda each: application_sessions(each, cluster.credentials, own_accounts), members)
        writes = sum(rows for schema, rows in query(connection, _WRITES) if schema not in ("tiphys", *SYSTEM_SCHEMAS))
    return Usage([each for of_member in sessions for each in of_member], int(writes), secrets)
