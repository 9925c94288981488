"""Finds the clients that lose writes if a cluster is deleted, or the primary's pod without a switchover.

MySQL Shell briefly turns `super_read_only` off on a member that it has removed. `read_only` does not bind an
administrator, whose writes then become errant transactions.
"""

from collections.abc import Collection

from steps.clients.mysql.connection import Connection, Credentials, query
from steps.cluster.state.activity.clients import application_clients
from steps.cluster.state.activity.model import NAMED_SESSIONS, printable
from steps.cluster.state.activity.read import activity_session
from steps.cluster.state.topology import Member, Topology
from steps.core.polling import poll
from steps.core.text import join_names

WATCH_SECONDS = 2
"""Some applications open a connection for each request, so a single query could miss them."""

# If a mandatory role has such a privilege, every account has it.
_ADMINISTRATORS = """
WITH RECURSIVE exempt (user, host) AS (
  SELECT user, host FROM mysql.user WHERE super_priv = 'Y'
  UNION SELECT user, host FROM mysql.global_grants WHERE priv = 'CONNECTION_ADMIN'
  UNION SELECT to_user, to_host FROM mysql.role_edges JOIN exempt ON from_user = user AND from_host = host
)
SELECT CAST(user AS CHAR) FROM mysql.user WHERE (user, host) IN (SELECT user, host FROM exempt) OR EXISTS (
  SELECT 1 FROM information_schema.applicable_roles JOIN exempt e
  ON CAST(role_name AS BINARY) = CAST(e.user AS BINARY) WHERE is_mandatory = 'YES'
)
"""


def administrator_refusals(topology: Topology, credentials: Credentials) -> list[str]:
    """Return a refusal if a client is connected to the primary as an administrator.

    Raises:
        StepError: The primary's sessions cannot be read.
    """
    if topology.primary is None:
        return []
    with activity_session(topology.primary, credentials) as connection:
        administrators = {user for (user,) in query(connection, _ADMINISTRATORS)}
        sessions = _watch(connection, administrators)
    if not sessions:
        return []
    return [
        f"writes of an administrator can be lost when the pod {topology.primary.pod} is deleted, and it has "
        f"{join_names(sessions, NAMED_SESSIONS)}: disconnect those clients, or give them an account without SUPER and "
        "CONNECTION_ADMIN, such as one from create-database"
    ]


def application_sessions(member: Member, credentials: Credentials, operator_accounts: Collection[str]) -> list[str]:
    """Describe the sessions on a member that are neither the operator's nor those of Tiphys."""
    with activity_session(member, credentials) as connection:
        users = {user for (user,) in query(connection, "SELECT CAST(user AS CHAR) FROM mysql.user")}
        return _watch(connection, users, operator_accounts)


def _watch(connection: Connection, users: set[str], operator_accounts: Collection[str] = ()) -> list[str]:
    """A short session without a default schema, such as that of a health check, does not count."""
    readings = [_sessions_of(connection, users, operator_accounts) for _ in poll(WATCH_SECONDS, interval=0.1)]
    lasting = readings[0].keys() & readings[-1].keys()
    with_schema = {session for reading in readings for session, has_schema in reading.items() if has_schema}
    return sorted(lasting | with_schema)


def _sessions_of(connection: Connection, users: set[str], operator_accounts: Collection[str]) -> dict[str, bool]:
    """Describe each application's session of `users`, and return whether it has a default schema."""
    clients = application_clients(connection, users, operator_accounts)
    return {printable(f"session {each.id} of {each.user}@{each.host}"): each.has_schema for each in clients}
