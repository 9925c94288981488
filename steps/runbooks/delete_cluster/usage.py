"""Reads whether applications still use a cluster, and whether a backup could have all of its data."""

from collections.abc import Sequence
from dataclasses import dataclass

from steps.clients.mysql.connection import query
from steps.clients.mysql.prepared_xa import read_prepared
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.activity.administrators import application_sessions
from steps.cluster.state.operator.accounts import is_internal, names_in_secrets
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import Topology, read_topology
from steps.core.threads import map_in_threads

_REFUSED_WRITERS = """
SELECT user FROM performance_schema.events_errors_summary_by_user_by_error
WHERE error_name = 'ER_OPTION_PREVENTS_STATEMENT' AND user <> 'event_scheduler' AND last_seen >= FROM_UNIXTIME(%s)
"""
"""The event scheduler is not a client. It gets that error when it records the start of an event, and then stops."""


@dataclass(frozen=True)
class Usage:
    """The clients of a cluster.

    Attributes:
        writers: The applications' accounts that have tried to write since the cluster was made read-only.
        prepared: The XIDs of prepared XA transactions, whose rows no backup has.
        counts_errors: Whether the primary counts errors for each account. Otherwise, `writers` is always empty.
    """

    topology: Topology
    sessions: Sequence[str]
    writers: Sequence[str]
    prepared: Sequence[str]
    counts_errors: bool


def read_usage(cluster: ClusterHandle, read_only_since: int | None) -> Usage:
    """Raise StepError if the cluster has no primary, or if a member cannot be read."""
    with primary_session(cluster) as connection:
        own_accounts = names_in_secrets(cluster)
        topology = read_topology(cluster)
        sessions = map_in_threads(
            lambda each: application_sessions(each, cluster.credentials, own_accounts), topology.members
        )
        refused = [user for (user,) in query(connection, _REFUSED_WRITERS, [read_only_since])]
        # Tiphys's own checks log in as root.
        writers = [user for user in refused if user != cluster.credentials.user and not is_internal(user, own_accounts)]
        [(counts_errors,)] = query(connection, "SELECT @@performance_schema_error_size > 0")
        return Usage(
            topology=topology,
            sessions=[each for of_member in sessions for each in of_member],
            writers=writers,
            prepared=read_prepared(connection),
            counts_errors=bool(counts_errors),
        )
