"""Makes DDL wait on the primary during a backup, so that it cannot block a secondary or invalidate a snapshot.

A backup's consistency does not depend on this lock, so it can be released at any time.
"""

import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from steps.backups.dumping.snapshot import lock_instance
from steps.backups.dumping.watchdog import CHECK_SECONDS, read_waiters
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Connection, Credentials, query
from steps.clients.mysql.held_gtids import wait_for_gtids
from steps.cluster.state.primary import is_switching_over
from steps.cluster.state.topology import Member
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.threads import in_background

IDLE_TIMEOUT_SECONDS = 20
"""Idle time after which the server releases the lock, in case the step's node is lost."""
CATCH_UP_SECONDS = 30

# FLUSH TABLES WITH READ LOCK and SET read_only wait for DDL that has started, and block all writes meanwhile.
_BECOMING_READ_ONLY = """
SELECT @@super_read_only OR EXISTS (
  SELECT 1 FROM performance_schema.metadata_locks
  WHERE object_type = 'GLOBAL' AND lock_type = 'SHARED' AND lock_status = 'PENDING')
"""


@contextmanager
def block_ddl(primary: Member, sources: Iterable[Member], credentials: Credentials, timeout: float) -> Iterator[None]:
    """Hold the primary's instance lock until the block ends, or until maintenance or a switchover needs the primary.

    Args:
        sources: The members that may be read. The block starts when they have applied the earlier DDL.
        timeout: Seconds to wait for running DDL.

    Raises:
        Temporary: A server is unreachable, or DDL blocked the lock.
    """
    locked, failures = threading.Event(), list[StepError]()
    executed = ""

    def hold(stopped: threading.Event) -> None:
        nonlocal executed
        try:
            with primary.session(credentials) as connection:
                query(connection, f"SET SESSION {NO_CLIENT_LIMITS}, wait_timeout = {IDLE_TIMEOUT_SECONDS}")
                lock_instance(connection, timeout, primary.pod)
                executed = query(connection, "SELECT @@global.gtid_executed")[0][0]
                log("ddl-blocked", server=primary.pod)
                locked.set()
                while not stopped.wait(CHECK_SECONDS):
                    if reason := _reason_to_release(connection):
                        return log("ddl-unblocked", server=primary.pod, reason=reason)
        except StepError as error:
            if locked.is_set():
                log("ddl-unblocked", server=primary.pod, reason=str(error))
            else:
                failures.append(error)
        finally:
            locked.set()

    with in_background(hold):
        locked.wait()
        if failures:
            raise failures[0]
        for source in sources:
            with source.session(credentials, read_timeout=60) as connection:
                wait_for_gtids(connection, executed, CATCH_UP_SECONDS)
        yield


def _reason_to_release(connection: Connection) -> str:
    if is_switching_over(connection) or query(connection, _BECOMING_READ_ONLY)[0][0]:
        return "the server is becoming read-only"
    sessions = [connection.connection_id or 0]
    if any(each.is_applier or each.is_maintenance for each in read_waiters(connection, sessions)):
        return "another runbook, the operator or an applier runs DDL"
    return ""
