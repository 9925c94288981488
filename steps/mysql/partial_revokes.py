"""The variable partial_revokes, which decides what accounts may do and must be the same on all members.

Accounts reach a new member, but persisted variables do not. Where this one is OFF, ``_`` and ``%`` in a grant are
wildcards: a grant on ``app_1`` also opens ``app21``.
"""

from __future__ import annotations

from steps.log import log
from steps.mysql.connection import SERVER_PORT, Credentials, query, session


def is_enabled(address: str, credentials: Credentials, port: int = SERVER_PORT) -> bool:
    """Tell whether a member has it ON."""
    with session(address, port, credentials, what="a member") as connection:
        return bool(query(connection, "SELECT @@global.partial_revokes")[0][0])


def enable(address: str, credentials: Credentials, port: int = SERVER_PORT) -> None:
    """Persist it as ON on a member that has it OFF."""
    if not is_enabled(address, credentials, port):
        with session(address, port, credentials, what="a member") as connection:
            query(connection, "SET PERSIST partial_revokes = ON")
        log("partial-revokes-enabled", member=address)
