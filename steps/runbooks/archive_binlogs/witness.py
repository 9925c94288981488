"""Compares a secondary's transactions with the primary's binary log before they are archived.

Before streaming starts, the member is verified against the primary, and the primary against the archive.

Comparing every transaction would put too much load on the primary. A secondary can diverge only while it is outside the
group or joining it, so only two kinds of transactions are compared: those that the secondary had before the archiver
connected, and those that originate on the secondary.
"""

import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from itertools import chain

from steps.backups.binlogs.archive.documents import Piece
from steps.backups.binlogs.archive.layout import Archive, read_archive
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.binlogs.commits import comparable_time
from steps.backups.binlogs.lineage import compare_backup, compare_members
from steps.backups.binlogs.members import MemberLog, group_view, read_logs
from steps.backups.catalog.listing import finished_backups
from steps.clients.mysql.binlog.events import HEADER, Event, Transaction
from steps.clients.mysql.binlog.scanner import Batch, Screen
from steps.clients.mysql.binlog.stream import follow
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.timestamps import to_microseconds

WAIT_SECONDS = 3.0
"""Maximum expected delay between a commit on a secondary and the same commit on the primary."""

RECHECK_SECONDS = 600.0
"""How long a diverged member is avoided, unless the group membership changes first."""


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
        self._confirmed = False
        self._stack = ExitStack()
        self._items: Iterator[Batch | Transaction | Event] | None = None
        self._times: defaultdict[str, dict[int, int | None]] = defaultdict(dict)
        """The primary's commit times in microseconds, by source and number. None is a time that cannot be compared."""

    def check(self, transaction: Transaction | Batch, known: GtidSet) -> None:
        """Compare a transaction or a batch with the primary's copy if necessary. `known` is the archived GTID set.

        Raises:
            MemberDiffers: The primary has a different transaction under this GTID, or none.
        """
        if self._primary is None:
            return
        source, times, server_ids = _describe(transaction)
        is_local = self._member.server_id in server_ids
        gtids = GtidSet.of_numbers(source, times) if self._backlog else GtidSet()
        is_old = bool(gtids & self._backlog)
        self._backlog -= gtids
        if is_local or is_old or not self._confirmed:
            try:
                self._compare(source, times, self._primary, known)
            except MemberDiffers:
                raise
            except StepError as error:
                pods = f"{self._member.pod} is being archived, but could not be compared with {self._primary.pod}"
                log("warning-given", message=f"{pods}: {error}")
                self._primary = None
                self.close()
        if self._items and self._confirmed and not (self._backlog or is_local):
            self.close()

    def close(self) -> None:
        self._items = None
        self._times.clear()
        self._stack.close()

    def _compare(self, source: str, times: dict[int, int], primary: MemberLog, known: GtidSet) -> None:
        pod = self._member.pod
        purged = GtidSet.of_numbers(source, times) & primary.purged
        on_primary = self._times[source]
        for number in sorted(times.keys() - {gtid.number for gtid in purged}):
            if number not in on_primary and not self._read_until(Gtid(source, number), primary, known):
                gtid = Gtid(source, number)
                raise MemberDiffers(f"{pod} has the transaction {gtid}, which the primary {primary.pod} does not have")
            if (committed := on_primary.pop(number)) is None:
                continue
            if committed != times[number]:
                gtid = Gtid(source, number)
                raise MemberDiffers(f"{pod} and the primary {primary.pod} have different transactions under {gtid}")
            self._confirmed = True

    def _read_until(self, gtid: Gtid, primary: MemberLog, known: GtidSet) -> bool:
        """Read the primary's binary log up to a transaction. Return False if the primary does not have it."""
        if self._items is None:
            stream = self._stack.enter_context(follow(primary.address, self._credentials, known | primary.purged))
            stream.set_patience(1)
            self._items = stream.reader.scan(Screen())
        deadline = time.monotonic() + WAIT_SECONDS
        while gtid.number not in self._times[gtid.source]:
            item = next(self._items)
            if isinstance(item, Batch):
                self._times[item.source].update(zip(item.numbers, item.times, strict=True))
            elif isinstance(item, Transaction):
                committed = comparable_time(item)
                self._times[item.gtid.source][item.gtid.number] = to_microseconds(committed) if committed else None
            elif time.monotonic() > deadline:
                # The primary has not sent the transaction within `WAIT_SECONDS`, so check that its binary log has it.
                if not self._is_logged(gtid, primary):
                    return False
                deadline = time.monotonic() + WAIT_SECONDS
        return True

    def _is_logged(self, gtid: Gtid, primary: MemberLog) -> bool:
        logs = [member for member in read_logs({primary.pod: primary.address}, self._credentials) if member.online]
        if not logs:
            raise Temporary("it is no longer ONLINE")
        return gtid in logs[0].executed - logs[0].purged


def _describe(item: Transaction | Batch) -> tuple[str, dict[int, int], Sequence[int]]:
    """Return the GTIDs' source, the commit time for each number, and the IDs of the servers that committed first."""
    if isinstance(item, Batch):
        return item.source, dict(zip(item.numbers, item.times, strict=True)), item.server_ids
    first = next(item.events)
    item.events = chain([first], item.events)
    return item.gtid.source, {item.gtid.number: to_microseconds(item.committed)}, [HEADER.unpack_from(first.data)[2]]


class MemberUnchecked(Temporary):
    """Neither the member chosen for streaming nor the primary could be compared with the binlog archive."""


class ForkGuard:
    """Checks that the group has not diverged from the archive, before the archiver connects to a member.

    A group can reuse GTIDs only after a membership change, so the check is repeated only if the group view changes.

    Attributes:
        view: The `group_view` at the last successful check.
    """

    def __init__(self, archive: Archive, credentials: Credentials) -> None:
        self._archive, self._credentials = archive, credentials
        self._differing: dict[tuple[str, str], float] = {}
        self.view = ""

    def eligible(self, online: Sequence[MemberLog]) -> Sequence[MemberLog]:
        """Return the members that are not known to have diverged. If all of them have diverged, return them all."""
        now, view = time.monotonic(), group_view(online)
        self._differing = {key: since for key, since in self._differing.items() if now - since < RECHECK_SECONDS}
        return [member for member in online if (member.pod, view) not in self._differing] or online

    def avoid(self, member: MemberLog, online: Sequence[MemberLog], error: MemberDiffers) -> None:
        """Record that a member has diverged."""
        key = (member.pod, group_view(online))
        if key not in self._differing:
            log("member-avoided", pod=member.pod, reason=str(error), next="run check-cluster")
        self._differing[key] = time.monotonic()

    def is_outdated(self, online: Sequence[MemberLog]) -> bool:
        """Return whether the membership or the primary has changed since the last check."""
        return group_view(online) not in ("", self.view)

    def admit(self, member: MemberLog, online: Sequence[MemberLog], last: Piece) -> tuple[MemberLog, MemberLog | None]:
        """Check a member. Return its current state and the primary to compare its transactions with, if any.

        Raises:
            HistoryForked: The primary has diverged from the archive.
            MemberDiffers: Only this member has diverged.
            MemberUnchecked: The comparison is not yet conclusive.
        """
        addresses = {server.pod: server.address for server in online if server.primary or server.pod == member.pod}
        results = compare_members(self._archive, last, addresses, self._credentials)
        current, comparison = next(
            ((server, result) for server, result in results if server.pod == member.pod), (None, None)
        )
        if current is None or comparison is None:
            raise MemberUnchecked(f"{member.pod} is no longer ONLINE")
        if comparison.difference:
            raise MemberDiffers(comparison.difference)
        primary = next((server for server, result in results if server.primary and result.matches), None)
        if primary is None and not comparison.matches:
            raise MemberUnchecked(comparison.pending)
        view = group_view([server for server, _ in results])
        if primary and view != self.view:
            self._mark_foreign_backups(primary, last)
        self.view = view
        return current, None if current.primary else primary

    def _mark_foreign_backups(self, primary: MemberLog, last: Piece) -> None:
        """Add backups to `History.foreign_backups` if they contain lost transactions.

        A transaction is lost if it disappeared from the group before it was archived. The group will reuse its GTID, so
        the archive must never be replayed on a backup that contains it.
        """
        bucket = self._archive.bucket
        history = read_archive(bucket, self._archive.prefix).history
        for backup in finished_backups(bucket, history.cluster):
            ahead = belongs_to(backup, history) and not last.known.contains(gtids_of(backup))
            if ahead and (difference := compare_backup(primary, self._credentials, backup).difference):
                history = replace(history, foreign_backups=(*history.foreign_backups, backup.name))
                Archive(bucket, history).save_history()
                log("backup-not-continued", backup=backup.name, reason=difference)
