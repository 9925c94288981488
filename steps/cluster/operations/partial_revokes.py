"""Keeps the `partial_revokes` variable, which affects privileges, consistent across members.

A new member receives the accounts through replication, but persisted variables are not replicated. If `partial_revokes`
is OFF on that member, it treats ``_`` and ``%`` in a grant as wildcards, so a grant on ``app_1`` also applies to
``app21``.
"""

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, SERVER_PORT, Credentials, query, session
from steps.core.log import log


def is_enabled(address: str, credentials: Credentials, port: int = SERVER_PORT) -> bool:
    with session(address, port, credentials, what="a member") as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
        return bool(query(connection, "SELECT @@global.partial_revokes")[0][0])


def enable(address: str, credentials: Credentials, port: int = SERVER_PORT) -> None:
    """Persist partial_revokes=ON on a member, unless it is already ON."""
    if not is_enabled(address, credentials, port):
        with session(address, port, credentials, what="a member") as connection:
            query(connection, "SET PERSIST partial_revokes = ON")
        log("partial-revokes-enabled", member=address)
