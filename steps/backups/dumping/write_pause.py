"""Makes a gap between commits on a saturated server, by delaying new write statements for some milliseconds.

A request for the global read lock makes new write statements wait, while reads, running statements and commits go on.
The request is never granted, because a statement of our own sleeps with a conflicting lock. So it flushes no table, and
can be withdrawn at any time, however long the clients' statements run.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, contextmanager
from typing import Any

lazy from mysql.connector.errorcode import ER_LOCK_WAIT_TIMEOUT, ER_QUERY_INTERRUPTED

from steps.clients.mysql.connection import Connection, query
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.polling import poll

PAUSE_SECONDS = 0.1
"""Time after which no further attempt starts in a pause. If the step is lost, the server ends it after one second."""

# The request starts within a second of these settings or never, and waits for a second. The blocker outlasts both.
_LIMITS = "SET SESSION wait_timeout = 1, lock_wait_timeout = 1"
# This locks no row. A table of the Performance Schema can be opened for writing even on a read-only server.
_BLOCKER = "DO (SELECT 1 FROM performance_schema.setup_actors WHERE FALSE FOR UPDATE), SLEEP(3)"
_IS_SLEEPING = "SELECT 1 FROM information_schema.processlist WHERE id = %s AND state = 'User sleep'"

NewSession = Callable[[], AbstractContextManager[Connection]]


def try_in_write_pause[Result](attempt: Callable[[], Result | None], new_session: NewSession) -> Result | None:
    """Repeat `attempt` during one pause, and return its first result. The account needs RELOAD and LOCK TABLES."""
    try:
        with _writes_paused(new_session):
            for _ in poll(PAUSE_SECONDS, interval=0):
                if (result := attempt()) is not None:
                    return result
    except StepError as error:  # A later attempt may still succeed without a pause.
        log("writes-not-paused", reason=str(error))
    return None


@contextmanager
def _writes_paused(new_session: NewSession) -> Iterator[None]:

    with new_session() as control, new_session() as blocker, new_session() as requester, ThreadPoolExecutor(2) as pool:
        query(requester, _LIMITS)
        blocking = pool.submit(query, blocker, _BLOCKER)
        while not query(control, _IS_SLEEPING, [blocker.connection_id]):
            if blocking.done():  # Without the blocker, the request would be granted.
                raise StepError(f"The server did not run the statement that guards the pause: {blocking.exception()}")
        request = pool.submit(query, requester, "FLUSH TABLES WITH READ LOCK")
        try:
            yield
        finally:
            _interrupt(control, requester, request)
        if getattr(request.exception(), "errno", None) not in (ER_QUERY_INTERRUPTED, ER_LOCK_WAIT_TIMEOUT):
            # After a lost connection, the request may still be waiting, so the blocker must sleep to its end.
            raise StepError(f"The request for the global read lock ended early: {request.exception()}")
        _interrupt(control, blocker, blocking)
    log("writes-paused", max_seconds=PAUSE_SECONDS)


def _interrupt(control: Connection, connection: Connection, statement: Future[Any]) -> None:
    while not statement.done():  # KILL QUERY has no effect if it overtakes the statement.
        query(control, f"KILL QUERY {connection.connection_id:d}")
        wait([statement], timeout=0.01)
