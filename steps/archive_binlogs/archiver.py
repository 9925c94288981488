"""Follows one member after another, and appends what they send to a history.

All state is in the bucket: after any failure it reads the last piece again, and asks for what that does not know.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from datetime import UTC, datetime, timedelta

from steps.archive_binlogs.guard import ForkGuard, MemberUnchecked
from steps.archive_binlogs.lineage import HistoryForked
from steps.archive_binlogs.members import MemberLog, choose_member
from steps.archive_binlogs.monitor import Monitor
from steps.archive_binlogs.witness import MemberDiffers, Witness
from steps.binlogs.archive import Archive, piece_number
from steps.binlogs.documents import DamagedArchive, Gap, Piece, Status
from steps.binlogs.events import CHUNK_BYTES, HEADER, ROTATE, CorruptBinlog, Event, Transaction
from steps.binlogs.piece_file import PIECE_BYTES, PieceWriter
from steps.binlogs.stream import BinlogStream, SourceLost, SourceSilent, follow
from steps.dumps.encryption import SECRET, Keyring
from steps.errors import StepError, Temporary
from steps.log import log
from steps.mysql.connection import Credentials
from steps.s3.bucket import ObjectExists
from steps.s3.inventory import abort_upload, list_uploads

FLUSH_SHARE, MONITOR_SHARE = 0.4, 0.2
"""Of the allowed lag: between two pieces, and between two looks at the group. Finding a lagging member takes two."""
CATCH_UP_SHARE = 0.1
"""Between two pieces after a change of members, which has used up much of the allowed lag."""
AVOID_SECONDS = 600.0
"""How long a member that broke off or lagged comes after the others, the primary included."""
GAP_SECONDS = 180.0
"""How long a server that is away may take to come back with what the others have purged (a pod's restart)."""
RETRY_SECONDS = 0.5


class Archiver:
    """Archives one history.

    Args:
        archive: the history, which has its first piece.
        monitor: of its group.
        credentials: an account with REPLICATION SLAVE.
        keyring: to encrypt with; None leaves pieces plain.
        max_lag: seconds within which a committed transaction is to be in S3.

    Attributes:
        transactions: how many it has archived.
    """

    def __init__(
        self, archive: Archive, monitor: Monitor, credentials: Credentials, keyring: Keyring | None, max_lag: float
    ) -> None:
        self._archive, self._monitor, self._credentials = archive, monitor, credentials
        self._keyring, self._max_lag = keyring, max_lag
        self._writer: PieceWriter | None = None
        self._failed: dict[str, float] = {}
        self._guard = ForkGuard(archive, credentials)
        self._source = self._problem = ""
        self._missed_since: float | None = None
        self._told: deque[str] = deque(maxlen=20)
        self._timeouts = 0
        self._uploads_checked = False
        self.transactions = 0
        self._load()

    def run(self, should_stop: Callable[[], object]) -> None:
        """Archive until told to stop, through any outage of members or S3.

        Raises:
            DamagedArchive: the history's last piece cannot be read.
            HistoryForked: the group no longer continues this history.
        """
        self._monitor.refresh()
        ended, failures = threading.Event(), 0
        with ThreadPoolExecutor(1) as pool:
            monitoring = pool.submit(self._monitor.run, self._max_lag * MONITOR_SHARE, ended)
            try:
                while not (should_stop() or monitoring.done()):
                    try:
                        self._load()
                        self._follow(*self._choose(), lambda: should_stop() or monitoring.done())
                    except (DamagedArchive, HistoryForked):
                        raise
                    except StepError as error:
                        failures = failures + 1 if self._problem else 1
                        self._report(error)
                        time.sleep(min(RETRY_SECONDS * failures, self._max_lag * MONITOR_SHARE))
            finally:
                ended.set()
            monitoring.result()

    def _load(self) -> None:
        extent = self._archive.extent()
        self._last, self._complete_until = extent.last, extent.complete_until

    def _report(self, error: StepError) -> None:
        problem = str(error)
        if isinstance(error, ObjectExists):
            problem = "another archiver writes to this history: stop one of the two"
        elif isinstance(error, CorruptBinlog):
            problem = (
                f"the binary log {self._source} is corrupt: {error}. If no other member has these transactions, make a "
                "backup, then remove the file with FLUSH BINARY LOGS and PURGE BINARY LOGS: the archive records a gap"
            )
        elif isinstance(error, SourceLost):
            problem = f"cannot read the binary log of {self._source}: {error}"
        if problem not in self._told:
            if isinstance(error, CorruptBinlog):
                log("binlog-corruption-found", source=self._source, reason=str(error))
            log("archiving-interrupted", source=self._source, reason=problem)
        self._told.append(problem)
        self._problem, self._uploads_checked = problem, False
        with suppress(StepError):  # S3 may be the problem; then the status shows it by its age
            self._save_status()

    def _resume(self, stream: BinlogStream) -> None:
        if self._problem:
            log("archiving-resumed", source=self._source)
        self._problem, self._timeouts = "", 0
        self._told.clear()
        stream.set_patience(0)

    def _best_member(self) -> MemberLog | None:
        now, online = time.monotonic(), self._monitor.online
        self._failed = {pod: since for pod, since in self._failed.items() if now - since < AVOID_SECONDS}
        self._failed |= dict.fromkeys(self._monitor.lagging, now)
        return choose_member(self._guard.eligible(online), self._last.known, self._failed) if online else None

    def _choose(self) -> tuple[MemberLog, MemberLog | None]:
        """Return the member to follow and the primary to compare it with. What it has purged is recorded as a gap."""
        whole = self._monitor.whole  # of the same look as the choice: another may follow during the check
        if (member := self._best_member()) is None:
            raise Temporary(self._monitor.problem)
        try:
            current, primary = self._guard.admit(member, self._monitor.online, self._last)
        except MemberDiffers as error:
            self._guard.avoid(member, self._monitor.online, error)
            raise
        except MemberUnchecked:
            self._failed[member.pod] = time.monotonic()
            raise
        if lost := member.purged - self._last.known:
            self._missed_since = self._missed_since or time.monotonic()
            if not whole and time.monotonic() - self._missed_since < GAP_SECONDS:
                raise Temporary(f"the ONLINE members have purged {lost}: waiting for the other servers")
            gap = Gap(lost, self._complete_until, member.time)
            piece = Piece(
                number=self._last.number + 1,
                known=self._last.known | lost,
                newest=gap.after + timedelta.resolution,  # the earliest that the lost ones can be
                gaps=(*self._last.gaps, gap),
            )
            self._archive.append(piece)
            self._last = piece
            log("binlog-gap-found", gap=str(gap), next="later moments need a new backup, which the schedule starts")
        self._missed_since = None
        return current, primary

    def _follow(self, member: MemberLog, primary: MemberLog | None, should_stop: Callable[[], object]) -> None:
        """Archive what a member sends, until another one is the better source or the group has changed."""
        self._source, seen = member.pod, self._monitor.online
        flush_at = time.monotonic() + self._max_lag * CATCH_UP_SHARE
        begun_at, stream = self._last.number, None
        if member.encrypted and self._keyring is None and not self._problem:
            advice = f"put a key into the Secret {SECRET}, and restart archive-binlogs"
            log("warning-given", message=f"{member.pod} encrypts its binary log, but the archive has no key: {advice}.")
        witness = Witness(member, primary, self._credentials, self._last.known)
        try:
            with closing(witness), follow(member.address, self._credentials, self._last.known) as stream:
                log("member-followed", pod=member.pod, primary=member.primary, after=str(self._last.known))
                stream.set_patience(self._timeouts)
                for item in stream.reader:
                    if isinstance(item, Transaction):
                        witness.check(item, self._last.known)
                    self._take(item, stream, member)
                    if (stopping := should_stop()) or time.monotonic() >= flush_at:
                        self._flush()
                        caught_up = self._last.known.contains(member.executed)
                        share = FLUSH_SHARE if caught_up else CATCH_UP_SHARE
                        flush_at = time.monotonic() + self._max_lag * share
                        # Heartbeats alone prove nothing: they also come on the way to a corrupt event.
                        if self._last.number > begun_at or caught_up:
                            self._resume(stream)
                        self._save_status()
                    if stopping:
                        return
                    if seen is not self._monitor.online:
                        seen = self._monitor.online
                        if self._guard.is_outdated(seen) or self._should_leave(member.pod):
                            return
        except MemberDiffers as error:
            self._guard.avoid(member, self._monitor.online, error)
            raise
        except StepError as error:
            if stream is None or isinstance(error, (SourceLost, CorruptBinlog)):  # all others are about S3
                self._failed[member.pod] = time.monotonic()
            self._timeouts += isinstance(error, SourceSilent)
            raise
        finally:
            self._flush()  # the member may have been the last that had them

    def _should_leave(self, pod: str) -> bool:
        """Tell whether to change members; the next one has to search its files, so not without a reason."""
        best = self._best_member()
        followed = next((one for one in self._monitor.online if one.pod == pod), None)
        if best is None:
            return False  # servers that take no new connections may still commit, and this stream works
        if followed is None:
            return True
        return best.pod != pod and (followed.primary or pod in self._monitor.lagging)

    def _take(self, item: Transaction | Event, stream: BinlogStream, member: MemberLog) -> None:
        if isinstance(item, Event):
            if item.type == ROTATE:
                self._flush()  # a piece is of one file: the next has its own format and logical clock
                name = item.data[HEADER.size + 8 : len(item.data) - stream.reader.checksum_bytes]
                self._source = f"{member.pod}/{name.decode(errors='replace')}"
        elif item.size <= CHUNK_BYTES:
            self._add(item, list(item.events), stream)  # read whole first: a break then costs no other transaction
        else:
            self._flush()
            with stream.long_timeout():
                self._add(item, item.events, stream)
            self._flush()

    def _add(self, transaction: Transaction, events: Iterable[Event], stream: BinlogStream) -> None:
        description = stream.reader.format_description
        writer = self._writer or PieceWriter(self._archive, self._last, description, self._source, self._keyring)
        self._writer = None
        try:
            writer.add(transaction, events)
        except StepError:
            writer.abort()
            raise
        self._writer = writer
        if writer.size >= PIECE_BYTES:
            self._flush()

    def _flush(self) -> None:
        writer, self._writer = self._writer, None
        if writer is not None:
            self._last = writer.finish()
            self.transactions += len(self._last.gtids)
            if not self._uploads_checked:
                self._abort_lost_uploads()

    def _abort_lost_uploads(self) -> None:
        """Remove the parts that a kill or a failure left of pieces which have been stored since."""
        self._uploads_checked = True
        bucket, prefix = self._archive.bucket, f"{self._archive.prefix}files/"
        try:
            for upload in list_uploads(bucket, prefix):
                if piece_number(upload.key) <= self._last.number:
                    abort_upload(bucket, upload)
                    log("upload-removed", key=upload.key)
        except StepError as error:
            log("uploads-not-aborted", key=prefix, reason=str(error))

    def _save_status(self) -> None:
        covered = self._monitor.covered(self._last.known, self._guard.view)
        self._complete_until = max(self._complete_until, self._last.newest, *covered)
        self._archive.save_status(
            Status(
                written=datetime.now(UTC),
                piece=self._last.number,
                complete_until=self._complete_until,
                max_lag_seconds=self._max_lag,
                problem=self._problem or self._monitor.problem,
            )
        )
