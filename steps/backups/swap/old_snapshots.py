"""Keeps transactions that began during the load from seeing a half-loaded table after the swap.

A REPEATABLE READ transaction reads a table as of its snapshot, even if it first accesses the table after the swap. The
swap therefore waits for such transactions on every member. If a transaction stays open too long, the staged tables are
rebuilt. Reading a rebuilt table from an older snapshot fails with error 1412 instead of returning partial data.
"""

from collections.abc import Sequence
from dataclasses import replace

from steps.backups.dump_format.metadata import TablePlan
from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS
from steps.backups.loading.rows import Target
from steps.backups.swap.staging import live_name, qualified
from steps.clients.mysql.connection import query
from steps.clients.mysql.held_gtids import wait_for_gtids
from steps.core.errors import Temporary
from steps.core.log import Progress, log
from steps.core.polling import now, poll_until
from steps.core.threads import map_in_threads

MIN_WAIT_SECONDS = 10.0

POLL_SECONDS = 0.25
"""Polling interval. InnoDB refreshes innodb_trx only if the table has not been read for 0.1 s."""

_OPEN = (
    "SELECT trx_mysql_thread_id, trx_started FROM information_schema.innodb_trx"
    " WHERE trx_isolation_level = 'REPEATABLE READ' AND trx_mysql_thread_id <> 0"
)


def outlast_snapshots(target: Target, tables: Sequence[TablePlan], load_seconds: float) -> None:
    """Wait until the transactions that could see the staged tables in a half-loaded state have ended.

    If the wait times out, rebuild the tables, so that those transactions get an error instead of partial data.
    """
    filled = [table for table in tables if table.data_bytes]
    if not filled:
        return
    with target.session() as connection:
        gtids = str(query(connection, "SELECT @@global.gtid_executed")[0][0])
    # Wait about as long as the load took, because the alternative, rebuilding the tables, takes a similar time.
    deadline = now() + max(MIN_WAIT_SECONDS, load_seconds)
    hosts = [target.host, *target.others]
    ended = map_in_threads(lambda host: _snapshots_end(replace(target, host=host), gtids, deadline), hosts)
    if all(ended):
        return
    log("staged-tables-rebuilding", members=[host for host, done in zip(hosts, ended, strict=True) if not done])
    bar = Progress("rebuild", len(filled), "tables")
    with target.session(ALTER_TIMEOUT_SECONDS) as connection:
        for table in filled:
            query(connection, f"ALTER TABLE {qualified(live_name(table))} FORCE")
            bar.advance(1)
    bar.finish()


def _snapshots_end(member: Target, gtids: str, deadline: float) -> bool:
    """Wait until a member has applied the loaded rows, and then until the transactions open at that time have ended."""
    try:
        with member.session() as connection:
            for _ in poll_until(deadline, interval=0):
                if wait_for_gtids(connection, gtids, 1):
                    break
            else:
                return False
            older = None
            for _ in poll_until(deadline, POLL_SECONDS):
                running = set(query(connection, _OPEN))
                older = running if older is None else older & running
                if not older:
                    return True
    except Temporary:
        return True  # A member that is down has no open transactions to wait for.
    return False
