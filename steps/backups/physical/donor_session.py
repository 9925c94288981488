"""Finds and kills the clone session that an interrupted physical backup left on its donor.

If a recipient disappears, the donor keeps the clone session for five minutes by default. Meanwhile, the donor continues
to archive redo in its data volume, and refuses other clones.

Two user-level locks identify such an abandoned session. The clone session holds `CLONE_LOCK`, and the backup step's
monitoring session holds `MONITOR_LOCK`. The server ends the monitoring session soon after the step is gone, so a clone
session is abandoned if only `CLONE_LOCK` is held.
"""

from steps.clients.mysql.connection import Connection, kill_session, query
from steps.clients.mysql.error_numbers import UNKNOWN_SESSION, suppress_mysql
from steps.cluster.health.named_locks import take_named_lock
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll

CLONE_LOCK, MONITOR_LOCK = "tiphys.physical-backup.clone", "tiphys.physical-backup.monitor"
MONITOR_TIMEOUT_SECONDS = 60
"""The `wait_timeout` of the monitoring session, after which the server closes it if the backup pod's node is lost."""
END_SECONDS = 60.0


def take_lock(connection: Connection, name: str, what: str) -> None:
    """Acquire a user-level lock for the rest of the session. Raise Temporary if another backup holds it."""
    busy = f"Another physical backup is reading from {what}. Wait until it has finished."
    take_named_lock(connection, name, 2, busy, pod=what)


def mark_helper(connection: Connection) -> None:
    """Mark a session as a helper (an additional connection of the clone), so that `end_session` also kills it."""
    query(connection, f"DO GET_LOCK(CONCAT('{CLONE_LOCK}.', CONNECTION_ID()), 0)")


def holder(connection: Connection, name: str) -> int | None:
    """Return the ID of the session that holds a lock."""
    ((session_id,),) = query(connection, "SELECT IS_USED_LOCK(%s)", (name,))
    return None if session_id is None else int(session_id)


def end_session(connection: Connection, session_id: int, what: str) -> None:
    """Kill a session if it holds the clone lock, and wait until it has ended and freed its archived redo.

    Raises:
        Temporary: The session has not ended in time.
    """
    if holder(connection, CLONE_LOCK) != session_id:
        return
    # Also kill the clone's additional connections, because the main session cannot end while they are open.
    # Unless it is killed, a connection that is blocked in a write stays open until `net_write_timeout` expires.
    # Read no table here. While a RENAME TABLE waits for the clone, no session can open one (seen with 9.7.4).
    clones = [row[0] for row in query(connection, "SHOW PROCESSLIST") if row[4] == "clone"]
    helpers = [number for number in clones if holder(connection, f"{CLONE_LOCK}.{number}") == number]
    for victim in [session_id, *helpers]:
        with suppress_mysql(UNKNOWN_SESSION):
            kill_session(connection, victim)
    for _ in poll(END_SECONDS, interval=0.05):
        if holder(connection, CLONE_LOCK) != session_id:
            return log("clone-session-ended", server=what, session=session_id)
    raise Temporary(f"Session {session_id} on {what} was killed, but has not ended after {END_SECONDS:.0f} s.")


def abandoned_session(connection: Connection) -> int | None:
    """Return the ID of a clone session whose backup step is no longer running, or None if there is none."""
    ((clone, monitor),) = query(connection, "SELECT IS_USED_LOCK(%s), IS_USED_LOCK(%s)", (CLONE_LOCK, MONITOR_LOCK))
    return int(clone) if clone is not None and monitor is None else None
