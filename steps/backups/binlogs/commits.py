"""Reads original commit times from a member's binary log.

A transaction has the same original commit time on every member, to the microsecond. Different times under one GTID
therefore mean different transactions.
"""

from contextlib import suppress
from datetime import datetime
from itertools import islice

from steps.backups.binlogs.members import MemberLog
from steps.clients.mysql.binlog.events import VIEW_CHANGE, CorruptBinlog, Transaction, lacks_original_time
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import Gtid, GtidSet


def comparable_time(transaction: Transaction) -> datetime | None:
    """Return a transaction's original commit time, or None if that time can differ between members.

    The time can differ for a view change, which each member logs independently before MySQL 8.3. It can also differ for
    a transaction from MySQL 5.7, which has no original commit time. This function consumes the transaction's first
    events.
    """
    if lacks_original_time(next(transaction.events)):
        return None
    if any(event.type == VIEW_CHANGE for event in islice(transaction.events, 2)):
        return None
    return transaction.committed


def read_commits(member: MemberLog, credentials: Credentials, gtids: GtidSet) -> dict[Gtid, datetime]:
    """Read the original commit times of `gtids` from a member's binary log.

    Transactions are omitted if they are not in the log, or if their commit time can differ between members.

    Raises:
        StepError: The member does not send its binary log.
    """
    wanted, times = (gtids & member.executed) - member.purged, dict[Gtid, datetime]()
    if not wanted:
        return times
    with (
        suppress(CorruptBinlog),
        follow(member.address, credentials, member.executed - wanted, wait=False) as stream,
        stream.long_timeout(),
    ):
        for transaction in islice((item for item in stream.reader.transactions() if item.gtid in wanted), len(wanted)):
            if committed := comparable_time(transaction):
                times[transaction.gtid] = committed
    return times


def latest_commit(member: MemberLog, credentials: Credentials, gtids: GtidSet) -> datetime | None:
    """Return the commit time of the latest transaction in `gtids` that the member has executed.

    Only GTIDs with the group's UUID are considered. Returns None if the member has purged that transaction. Raises the
    same errors as `read_commits`.
    """
    intervals = (gtids & member.executed).parts.get(member.group)
    highest = GtidSet.of([Gtid(member.group, intervals[-1][1])] if intervals else [])
    return max(read_commits(member, credentials, highest).values(), default=None)
