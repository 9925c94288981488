"""Replays an archive without syncing the binary log at each commit, and detects if a crash has lost a part of that log.

InnoDB still syncs each transaction before it is written to the binary log, so the log is never ahead of the tables.
A crash of mysqld alone loses nothing that it has written. A crash of the host can lose the end of the binary log.
InnoDB stores the GTIDs of its own transactions, so the server then lists them as purged. However, it forgets the GTIDs
of statements that changed no data, such as DROP TABLE IF EXISTS for a missing table. A resumed replay would run those
again, after the transactions that followed them. If only such statements are lost, they run again in the right order.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

from steps.backups.loading import temporary_settings
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.restores.recovery import RecoveryState
from steps.core.errors import Refused, StepError
from steps.core.log import log


class BinaryLogLost(Refused):
    """The recovery cannot be resumed, because a crash may have lost a part of the server's binary log."""


@contextmanager
def unsynced_binary_log(connection: Connection, target: Target, state: RecoveryState) -> Iterator[None]:
    """Set `sync_binlog=0` during the block if that is safe. Call `resume_syncing` first.

    The setting is not persisted, so a server that restarts syncs again.
    """
    if not _may_relax(connection, target):
        yield
        return
    temporary_settings.remember(connection, state, ["sync_binlog"])
    state.unsynced_server = _server_uuid(connection)
    state.unlogged = str(_unlogged(connection))
    state.save(connection)
    try:
        query(connection, "SET GLOBAL sync_binlog = 0")
        log("binlog-sync-paused")
        yield
    except BaseException:
        # The error may have broken `connection`. The record stays, so that the next attempt checks the binary log.
        with suppress(StepError), target.session() as other:
            query(other, "SET GLOBAL sync_binlog = 1")
        raise
    resume_syncing(connection, state)


def resume_syncing(connection: Connection, state: RecoveryState) -> None:
    """Check and sync the binary log, if this attempt or an earlier one has set `sync_binlog=0`."""
    if not state.unsynced_server:
        return
    check_binary_log(connection, state)
    query(connection, "SET GLOBAL sync_binlog = 1")
    if not _is_durable(connection):
        raise StepError(
            "The server no longer syncs each commit, so the recovered data may not be on its disk. Run set-config with "
            "settings=sync_binlog=1;innodb_flush_log_at_trx_commit=1, then run the restore again to resume it."
        )
    state.unsynced_server = ""
    state.unlogged = ""
    state.save(connection)  # This commit syncs the binary log, including all earlier transactions.
    log("binlog-sync-resumed")


def check_binary_log(connection: Connection, state: RecoveryState) -> None:
    """Raise BinaryLogLost if a crash may have lost a part of the binary log while it was not synced."""
    if not state.unsynced_server:
        return
    advice = "Run the recovery again with a new cluster name and create=true, and delete this cluster"
    if _server_uuid(connection) != state.unsynced_server:
        # Only the server that did not sync can show what it has lost.
        reason = f"the replay began on server {state.unsynced_server}, which is no longer the primary"
        raise BinaryLogLost.because([f"{reason}, so its binary log cannot be checked. {advice}"])
    if lost := _unlogged(connection) - GtidSet.parse(state.unlogged):
        reason = f"the server's host crashed during the replay, and the binary log has lost {lost}"
        raise BinaryLogLost.because([f"{reason}. A resumed replay could apply a statement twice. {advice}"])


def _may_relax(connection: Connection, target: Target) -> bool:
    if not target.is_only_server:
        # After a failover, the crashed server would rejoin the group without a check.
        return False
    # The check relies on InnoDB's syncs. Other values are the user's choice, and are kept.
    return _is_durable(connection)


def _is_durable(connection: Connection) -> bool:
    return query(connection, "SELECT @@global.sync_binlog, @@global.innodb_flush_log_at_trx_commit") == [(1, 1)]


def _server_uuid(connection: Connection) -> str:
    return str(query(connection, "SELECT @@server_uuid")[0][0])


def _unlogged(connection: Connection) -> GtidSet:
    """Return the executed transactions that are not in the binary log, except those that were purged from it."""
    purged = GtidSet.parse(query(connection, "SELECT @@global.gtid_purged")[0][0])
    # The second event of the oldest file is Previous_gtids, which lists the transactions of the purged files.
    [previous_gtids] = query(connection, "SHOW BINLOG EVENTS LIMIT 1, 1")
    return purged - GtidSet.parse(str(previous_gtids[-1]))
