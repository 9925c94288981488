"""The names that identify work in the parameters of `end-sessions`, such as `shop-0:57:9f3a61c2`.

The last part is a fingerprint of the work. A session's ID is not enough, because a pool reuses its connections, and a
restarted server reuses its IDs.
"""

import hashlib
from enum import StrEnum

from steps.cluster.state.activity.model import Session

MAX_NAMES = 100
"""The number of names in one parameter."""


class Kill(StrEnum):
    """The two forms of KILL. Each value is the parameter of `end-sessions` that asks for it."""

    CONNECTION = "sessions"
    QUERY = "statements"


def fingerprint(session: Session, server_run: str, kill: Kill) -> str:
    """Return a text that changes with the work, and also if ending it would cause a new kind of loss."""
    parts: list[object] = [server_run, session.id, session.user]
    if kill is Kill.CONNECTION:
        parts += [session.work_id, has_changes(session)]
    else:
        # DDL that has got its lock is no longer what was named.
        parts += [session.statement_id, bool(session.waits_for)]
    return hashlib.sha256(repr([kill.value, *parts]).encode()).hexdigest()[:8]


def name_of(session: Session, server_run: str, kill: Kill) -> str:
    return f"{session.pod}:{session.id}:{fingerprint(session, server_run, kill)}"


def has_changes(session: Session) -> bool:
    """Return whether a rollback would lose changes of rows. DDL counts the rows that it copies."""
    return session.rows_modified > 0 and not session.runs_ddl
