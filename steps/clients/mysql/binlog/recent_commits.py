"""Reads a member's most recent transactions from its binary log.

Only the last GTIDs of a given set are requested, so only a few MB are transferred. The server still has to scan about
one binary log file, because the files have no index.
"""

import time
from dataclasses import dataclass
from datetime import datetime

from steps.clients.mysql.binlog.events import (
    GTID,
    QUERY,
    TAGGED_GTID,
    VIEW_CHANGE,
    XID,
    BinlogReader,
    Event,
    Transaction,
    lacks_original_time,
)
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.errors import Temporary

WINDOWS = (5000, 50, 1)
"""The number of recent transactions to read in each successive attempt.

If an attempt transfers more than `TRANSFER_BYTES`, the next one reads fewer transactions.
"""
TRANSFER_BYTES = 16 << 20
SEARCH_BYTES = 64 << 20
"""Binary log files are searched from newest to oldest until their total size reaches this limit."""
SEARCH_FILES = 100
READ_SECONDS = 60.0

_INTERVALS = 20
"""Maximum number of GTID intervals to read per source UUID. In multi-primary mode, each member has its own interval."""


@dataclass(frozen=True)
class Commit:
    """The details of a transaction that are compared between members.

    The transaction's size is not included, because it depends on the member's role, version and settings.

    Attributes:
        at: Original commit time, which replication preserves, or None if the original server did not record it.
        has_changes: False for an empty transaction or a view change, which each member may log at a different time.
    """

    at: datetime | None
    has_changes: bool


def read_recent_commits(address: str, credentials: Credentials, gtids: GtidSet) -> dict[Gtid, Commit]:
    """Return a member's commit records for the most recent transactions in `gtids`, keyed by GTID.

    Transactions that are not in the member's recent binary logs are omitted.

    Raises:
        StepError: The binary log cannot be read within `READ_SECONDS`.
    """
    deadline = time.monotonic() + READ_SECONDS
    with session(address, SERVER_PORT, credentials) as connection:
        executed, purged = map(GtidSet.parse, query(connection, "SELECT @@global.gtid_executed, @@gtid_purged")[0])
        logged = _in_recent_files(connection, (gtids & executed) - purged)
    commits: dict[Gtid, Commit] = {}
    for window in WINDOWS:
        wanted = (latest(gtids, window) & logged) - GtidSet.of(commits)
        if not wanted or _read(address, credentials, executed, wanted, commits, deadline):
            break
    return commits


def latest(gtids: GtidSet, number: int) -> GtidSet:
    """Return the last `number` GTIDs of each interval in `gtids`.

    For each source UUID, only the last `_INTERVALS` intervals are used.
    """
    return GtidSet(
        {
            source: tuple((max(first, last - number + 1), last) for first, last in intervals[-_INTERVALS:])
            for source, intervals in gtids.parts.items()
        }
    )


def _in_recent_files(connection: Connection, gtids: GtidSet) -> GtidSet:
    """Return the subset of `gtids` that is in the member's newest binary log files. Older files are not searched."""
    older, size = gtids, 0
    for name, file_size, *_ in query(connection, "SHOW BINARY LOGS")[: -SEARCH_FILES - 1 : -1]:
        if not older or size >= SEARCH_BYTES:
            break
        events = query(connection, "SHOW BINLOG EVENTS IN %s LIMIT 2", [name])
        previous = GtidSet.parse("".join(str(event[5]) for event in events if event[2] == "Previous_gtids"))
        if len(events) == 2:
            older &= previous
        if older != gtids:
            size += int(file_size)
    return gtids - older


def _read(
    address: str,
    credentials: Credentials,
    executed: GtidSet,
    wanted: GtidSet,
    commits: dict[Gtid, Commit],
    deadline: float,
) -> bool:
    """Read the `wanted` transactions from a member's binary log, and add their commit details to `commits`.

    Returns False if more than `TRANSFER_BYTES` were transferred before all of them were found.
    """
    remaining, transferred = len(wanted), 0
    with follow(address, credentials, executed - wanted) as stream, stream.long_timeout():
        for item in stream.reader:
            if time.monotonic() > deadline:
                break
            if not isinstance(item, Transaction):
                continue
            if item.gtid in wanted:
                commits[item.gtid] = _commit(item, stream.reader)
                remaining -= 1
            transferred += item.size
            if not remaining or transferred > TRANSFER_BYTES:
                return not remaining
    raise Temporary(f"its latest transactions were not found within {READ_SECONDS:.0f} s")


def _commit(transaction: Transaction, reader: BinlogReader) -> Commit:
    first = next(transaction.events)
    has_changes = any(_is_change(event, reader) for event in transaction.events)
    return Commit(None if lacks_original_time(first) else transaction.committed, has_changes)


def _is_change(event: Event, reader: BinlogReader) -> bool:
    if event.type == QUERY:
        return reader.statement(event)[1] not in ("BEGIN", "COMMIT")
    return event.type not in (GTID, TAGGED_GTID, XID, VIEW_CHANGE) and not event.is_ignorable
