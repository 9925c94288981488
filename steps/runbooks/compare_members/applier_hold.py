"""Stops a secondary's applier just before a given transaction, for as long as one connection lives.

A session that sets `gtid_next` owns that GTID. An applier that reaches the transaction waits for the owner
(`set_gtid_next` in sql/rpl_gtid_execution.cc), and later transactions wait too, because Group Replication preserves the
commit order. Unlike STOP REPLICA, this leaves nothing to undo if the step is killed.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from steps.clients.mysql.connection import Connection, Credentials, close, query
from steps.clients.mysql.gtid import Gtid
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
        self.gtid: Gtid | None = None

    def stop_before(self, gtid: Gtid) -> None:
        """Stop the applier before `gtid`. This has no effect if the member has already applied it."""
        query(self._connection, "SET SESSION gtid_next = %s", [str(gtid)])
        self.gtid = gtid

    def keep_alive(self) -> None:
        self._connection.cmd_ping()

    def release(self) -> None:
        close(self._connection)


@contextmanager
def applier_hold(member: Member, credentials: Credentials) -> Iterator[ApplierHold]:
    """Yield a hold that is not active yet, and release it at the end of the block."""
    with member.session(credentials, read_timeout=IDLE_TIMEOUT_SECONDS) as connection:
        query(connection, f"SET SESSION wait_timeout = {IDLE_TIMEOUT_SECONDS}")
        yield ApplierHold(connection)
