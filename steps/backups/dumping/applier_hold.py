"""Stops a secondary's applier just before a given transaction, for as long as one connection lives.

A session that sets `gtid_next` owns that GTID. An applier that reaches the transaction waits for the owner
(`set_gtid_next` in sql/rpl_gtid_execution.cc), and later transactions wait too, because Group Replication preserves the
commit order. Unlike STOP REPLICA, this leaves nothing to undo if the step is killed.
"""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, close, query, session
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.cluster.state.topology import Member

IDLE_TIMEOUT_SECONDS = 3
"""Idle time after which the server ends a hold, in case the step hangs or its node is lost."""


class ApplierHold:
    """A connection that can own one GTID.

    It must never run another statement. A COMMIT would record the GTID as executed, and the member would then skip the
    real transaction. Closing the connection releases the GTID without recording it.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self.session_id = connection.connection_id
        self.gtid: Gtid | None = None

    def stop_before(self, gtid: Gtid) -> None:
        """Stop the applier before `gtid`. This has no effect if the member has already applied it."""
        query(self._connection, "SET SESSION gtid_next = %s", [str(gtid)])
        self.gtid = gtid

    def keep_alive(self) -> None:
        self._connection.cmd_ping()

    def release(self) -> None:
        close(self._connection)


def applier_hold(member: Member, credentials: Credentials) -> AbstractContextManager[ApplierHold]:
    """Yield a hold that is not active yet, and release it at the end of the block."""
    return applier_hold_at(member.address, SERVER_PORT, credentials, what=member.pod, seconds=IDLE_TIMEOUT_SECONDS)


@contextmanager
def applier_hold_at(
    address: str, port: int, credentials: Credentials, *, what: str, seconds: int
) -> Iterator[ApplierHold]:
    """Like `applier_hold`, for any address. The server ends the hold if it is idle for `seconds`."""
    with session(address, port, credentials, what=what, read_timeout=IDLE_TIMEOUT_SECONDS) as connection:
        query(connection, f"SET SESSION wait_timeout = {seconds}")
        yield ApplierHold(connection)


def next_gtid(earlier: GtidSet, later: GtidSet) -> Gtid | None:
    """Return the GTID that continues the interval which grew most, or None if the set did not grow."""
    grown = [(last - first, key, last) for key, parts in (later - earlier).parts.items() for first, last in parts]
    if not grown:
        return None
    _, source, last = max(grown)
    return Gtid(source, next(end for _, end in later.parts[source] if end >= last) + 1)
