"""Compares a secondary's transactions with the primary's binary log before they are archived.

Comparing every transaction would put too much load on the primary. A secondary can diverge only while it is outside the
group or joining it, so only two kinds of transactions are compared: those that the secondary had before the archiver
connected, and those that originate on the secondary.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack
from datetime import datetime
from itertools import chain

from steps.backups.binlogs.commits import comparable_time
from steps.backups.binlogs.members import MemberLog, read_logs
from steps.clients.mysql.binlog.events import HEADER, Event, Transaction
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.errors import StepError, Temporary
from steps.core.log import log

WAIT_SECONDS = 3.0
"""Maximum expected delay between a commit on a secondary and the same commit on the primary."""


class MemberDiffers(Temporary):
    """A member's transactions differ from those of the primary or the archive, so the archiver avoids the member."""


class Witness:
    """Verifies the transactions that are streamed from a secondary against the primary's binary log.

    If the primary cannot send its binary log, the transactions are accepted unchecked, because the secondary may have
    the only copy of them.
    """

    def __init__(self, member: MemberLog, primary: MemberLog | None, credentials: Credentials, known: GtidSet) -> None:
        self._member, self._primary, self._credentials = member, primary, credentials
        self._backlog = member.executed - known
        self._backlog_remaining, self._confirmed = len(self._backlog), False
        self._stack = ExitStack()
        self._items: Iterator[Transaction | Event] | None = None
        self._times: dict[Gtid, datetime | None] = {}

    def check(self, transaction: Transaction, known: GtidSet) -> None:
        """Compare a transaction with the primary's copy if necessary. `known` is the archived GTID set.

        Raises:
            MemberDiffers: The primary has a different transaction under this GTID, or none.
        """
        if self._primary is None:
            return
        first = next(transaction.events)
        transaction.events = chain([first], transaction.events)
        local = HEADER.unpack_from(first.data)[2] == self._member.server_id
        old = self._backlog_remaining > 0 and transaction.gtid in self._backlog
        self._backlog_remaining -= old
        if (local or old or not self._confirmed) and transaction.gtid not in self._primary.purged:
            self._compare(transaction, self._primary, known)
        if self._items and self._confirmed and not (self._backlog_remaining or local):
            self.close()

    def close(self) -> None:
        self._items = None
        self._times.clear()
        self._stack.close()

    def _compare(self, transaction: Transaction, primary: MemberLog, known: GtidSet) -> None:
        pod, gtid = self._member.pod, transaction.gtid
        try:
            found = self._read_until(gtid, primary, known)
        except StepError as error:
            log(
                "warning-given",
                message=f"{pod} is being archived, but could not be compared with {primary.pod}: {error}",
            )
            self._primary = None
            self.close()
            return
        if not found:
            raise MemberDiffers(f"{pod} has the transaction {gtid}, which the primary {primary.pod} does not have")
        if committed := self._times.pop(gtid):
            if committed != transaction.committed:
                raise MemberDiffers(f"{pod} and the primary {primary.pod} have different transactions under {gtid}")
            self._confirmed = True

    def _read_until(self, gtid: Gtid, primary: MemberLog, known: GtidSet) -> bool:
        """Read the primary's binary log up to a transaction. Return False if the primary does not have it."""
        if self._items is None:
            stream = self._stack.enter_context(follow(primary.address, self._credentials, known | primary.purged))
            stream.set_patience(1)
            self._items = iter(stream.reader)
        deadline = time.monotonic() + WAIT_SECONDS
        while gtid not in self._times:
            if isinstance(item := next(self._items), Transaction):
                self._times[item.gtid] = comparable_time(item)
            elif time.monotonic() > deadline:
                # The primary has not sent the transaction within `WAIT_SECONDS`, so check that its binary log has it.
                logs = [
                    member for member in read_logs({primary.pod: primary.address}, self._credentials) if member.online
                ]
                if not logs:
                    raise Temporary("it is no longer ONLINE")
                if gtid not in logs[0].executed - logs[0].purged:
                    return False
                deadline = time.monotonic() + WAIT_SECONDS
        return True
