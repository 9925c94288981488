"""Streams transactions from one member at a time and appends them to a binlog history.

All state is in the bucket. After a failure, the archiver reads the last piece and requests the transactions after it.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta

from steps.backups.binlogs.archive.commit_times import credible_times
from steps.backups.binlogs.archive.documents import DamagedArchive, Gap, Piece, Status
from steps.backups.binlogs.archive.layout import Archive, piece_number
from steps.backups.binlogs.archive.piece_file import PIECE_BYTES, PieceWriter
from steps.backups.binlogs.lineage import HistoryForked
from steps.backups.binlogs.members import MemberLog, choose_member
from steps.backups.encryption import Keyring
from steps.backups.key_policy import SECRET
from steps.clients.mysql.binlog.events import CHUNK_BYTES, HEADER, ROTATE, CorruptBinlog, Event, Transaction
from steps.clients.mysql.binlog.scanner import Batch, Screen
from steps.clients.mysql.binlog.stream import BinlogStream, SourceLost, SourceSilent, follow
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import ObjectExists
from steps.clients.s3.inventory import abort_upload, list_uploads
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.runbooks.archive_binlogs.monitor import Monitor
from steps.runbooks.archive_binlogs.witness import ForkGuard, MemberDiffers, MemberUnchecked, Witness

FLUSH_SHARE, MONITOR_SHARE = 0.4, 0.2
"""Intervals between flushes to S3 and between member checks, as fractions of the maximum archive lag.

The check interval is shorter because it takes two checks to detect a lagging member.
"""
CATCH_UP_SHARE = 0.1
"""Flush interval while the archiver catches up after switching members, as a fraction of the maximum lag.

The interval is short because the switch itself has already delayed archiving.
"""
AVOID_SECONDS = 600.0
"""How long the archiver avoids streaming from a member that disconnected or lagged.

During this time, every other member is preferred, including the primary.
"""
GAP_SECONDS = 180.0
"""How long to wait for an unavailable server before recording a gap in the archive.

A restarting pod, for example, may still have the transactions that the ONLINE members have purged.
"""
RETRY_SECONDS = 0.5


class Archiver:
    """Archives a group's transactions to one binlog history.

    Args:
        archive: The binlog archive to append to. Its first piece must already exist.
        credentials: An account with the REPLICATION SLAVE privilege.
        keyring: Keys to encrypt the pieces with, or None to store them unencrypted.
        max_lag: Maximum number of seconds between a commit and its arrival in S3.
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
        self._logged_problems: deque[str] = deque(maxlen=20)
        self._timeouts = 0
        self._uploads_checked = False
        self.transactions = 0
        self._load()

    @property
    def known(self) -> GtidSet:
        """The transactions that the stored pieces account for. Buffered transactions are not included."""
        return self._last.known

    def run(self, should_stop: Callable[[], object]) -> None:
        """Archive until `should_stop` returns true, retrying during outages of members or S3.

        Raises:
            DamagedArchive: The last binlog piece cannot be read.
            HistoryForked: The group has diverged from this binlog history.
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
                    except DamagedArchive, HistoryForked:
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
            problem = "another archiver is writing to this history; stop one of the two"
        elif isinstance(error, CorruptBinlog):
            problem = (
                f"the binary log {self._source} is corrupt: {error}. If no other member has these transactions, "
                "create a backup, then remove the file with FLUSH BINARY LOGS and PURGE BINARY LOGS. The archive "
                "will record a gap"
            )
        elif isinstance(error, SourceLost):
            problem = f"cannot read the binary log of {self._source}: {error}"
        if problem not in self._logged_problems:
            if isinstance(error, CorruptBinlog):
                log("binlog-corruption-found", source=self._source, reason=str(error))
            log("archiving-interrupted", source=self._source, reason=problem)
        self._logged_problems.append(problem)
        self._problem, self._uploads_checked = problem, False
        # Ignore a failure to save the status. Readers detect an outdated status by its age.
        with suppress(StepError):
            self._save_status()

    def _resume(self, stream: BinlogStream) -> None:
        if self._problem:
            log("archiving-resumed", source=self._source)
        self._problem, self._timeouts = "", 0
        self._logged_problems.clear()
        stream.set_patience(0)

    def _best_member(self) -> MemberLog | None:
        now, online = time.monotonic(), self._monitor.online
        self._failed = {pod: since for pod, since in self._failed.items() if now - since < AVOID_SECONDS}
        self._failed |= dict.fromkeys(self._monitor.lagging, now)
        return choose_member(self._guard.eligible(online), self._last.known, self._failed) if online else None

    def _choose(self) -> tuple[MemberLog, MemberLog | None]:
        """Return the member to stream from, and the primary to compare that member with.

        Transactions that were purged before they could be archived are recorded as a gap in the archive.
        """
        # Copy `monitor.whole` now, because the monitor thread may change it while the member is being checked.
        all_online = self._monitor.whole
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
            if not all_online and time.monotonic() - self._missed_since < GAP_SECONDS:
                raise Temporary(f"the ONLINE members have purged {lost}; waiting for the other servers")
            gap = Gap(lost, self._complete_until, member.time)
            piece = Piece(
                number=self._last.number + 1,
                known=self._last.known | lost,
                # The purged transactions have unknown commit times, so assume that they date from the start of the gap.
                newest=max(self._last.newest, gap.after + timedelta.resolution),
                gaps=(*self._last.gaps, gap),
            )
            self._archive.append(piece)
            self._last = piece
            log(
                "binlog-gap-found",
                gap=str(gap),
                next="recovery to later times needs a new backup, which the schedule will start",
            )
        self._missed_since = None
        return current, primary

    def _follow(self, member: MemberLog, primary: MemberLog | None, should_stop: Callable[[], object]) -> None:
        """Archive a member's transactions until the archiver has to choose its source again.

        That happens if another member becomes a better source, or if the group's membership or primary changes.
        """
        self._source = member.pod
        seen = self._monitor.online
        stream = None
        if member.encrypted and self._keyring is None and not self._problem:
            advice = f"add a key to the Secret {SECRET}"
            log("warning-given", message=f"{member.pod} encrypts its binary log, but the archive has no key: {advice}.")
        witness = Witness(member, primary, self._credentials, self._last.known)
        try:
            with closing(witness), follow(member.address, self._credentials, self._last.known) as stream:
                log("member-followed", pod=member.pod, primary=member.primary, after=str(self._last.known))
                stream.set_patience(self._timeouts)
                for _ in self._archive_items(stream, member, witness, should_stop):
                    if seen is self._monitor.online:
                        continue
                    seen = self._monitor.online
                    if self._guard.is_outdated(seen) or self._should_switch(member.pod):
                        return
        except MemberDiffers as error:
            self._guard.avoid(member, self._monitor.online, error)
            raise
        except StepError as error:
            # Mark the member as failed only after a connection or stream error. All other errors come from S3.
            if stream is None or isinstance(error, (SourceLost, CorruptBinlog)):
                self._failed[member.pod] = time.monotonic()
            self._timeouts += isinstance(error, SourceSilent)
            raise
        finally:
            # Store the buffered transactions even after an error, because the buffer may hold their only copy.
            self._flush()

    def _archive_items(
        self, stream: BinlogStream, member: MemberLog, witness: Witness, should_stop: Callable[[], object]
    ) -> Iterator[None]:
        """Archive the stream until `should_stop` returns true, and yield after each item."""
        begun_at = self._last.number
        flush_at = time.monotonic() + self._max_lag * CATCH_UP_SHARE
        for item in stream.reader.scan(Screen()):
            if not isinstance(item, Event):
                witness.check(item, self._last.known)
            self._handle_item(item, stream, member)
            is_stopping = should_stop()
            if is_stopping or time.monotonic() >= flush_at:
                self._flush()
                is_caught_up = self._last.known.contains(member.executed)
                share = FLUSH_SHARE if is_caught_up else CATCH_UP_SHARE
                flush_at = time.monotonic() + self._max_lag * share
                # The stream counts as resumed only once a binlog piece is stored or the archive has caught up.
                # Heartbeats do not prove progress, because the server also sends them before a corrupt event.
                if self._last.number > begun_at or is_caught_up:
                    self._resume(stream)
                self._save_status()
            if is_stopping:
                return
            yield

    def _should_switch(self, pod: str) -> bool:
        """Return whether the archiver should stream from a different member than `pod`.

        A switch is costly, because the new member must search its binary log files for the starting position.
        """
        best = self._best_member()
        followed = next((member for member in self._monitor.online if member.pod == pod), None)
        if best is None:
            # No member can be queried. Keep streaming, because an established connection may still work.
            return False
        if followed is None:
            return True
        return best.pod != pod and (followed.primary or pod in self._monitor.lagging)

    def _handle_item(self, item: Batch | Transaction | Event, stream: BinlogStream, member: MemberLog) -> None:
        if isinstance(item, Event):
            if item.type == ROTATE:
                # Start a new archive piece, because each binlog file has its own format description and logical clock.
                self._flush()
                name = item.data[HEADER.size + 8 : len(item.data) - stream.reader.checksum_bytes]
                self._source = f"{member.pod}/{name.decode(errors='replace')}"
        elif isinstance(item, Batch):
            with self._writing(stream) as writer:
                writer.add_batch(item)
        elif item.size <= CHUNK_BYTES:
            # Read the whole transaction first, so that a disconnect cannot leave a partial one in the buffer.
            events = list(item.events)
            with self._writing(stream) as writer:
                writer.add(item, events)
        else:
            self._flush()
            with stream.long_timeout(), self._writing(stream) as writer:
                writer.add(item, item.events)
            self._flush()

    @contextmanager
    def _writing(self, stream: BinlogStream) -> Iterator[PieceWriter]:
        """Provide the current piece's writer. The piece is discarded if the block fails, and stored if it is full."""
        description = stream.reader.format_description
        writer = self._writer or PieceWriter(self._archive, self._last, description, self._source, self._keyring)
        self._writer = None
        try:
            yield writer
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
        """Abort any unfinished multipart upload for a binlog piece that has since been archived."""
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
        now = datetime.now(UTC)
        self._complete_until = max([self._complete_until, *credible_times(self._last, now), *covered])
        self._archive.save_status(
            Status(
                written=now,
                piece=self._last.number,
                complete_until=self._complete_until,
                max_lag_seconds=self._max_lag,
                problem=self._problem or self._monitor.problem,
            )
        )
