"""Purges the planned files on one member, even if its disk is full."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass

from steps.backups.purging.plan import LogFile
from steps.backups.purging.survey import Server
from steps.backups.purging.volume import Listing, LogVolume
from steps.clients.mysql.connection import Connection, kill_session, query
from steps.cluster.state.activity.backup_lock import backup_lock_holders
from steps.core.documents import lookup
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.polling import poll, poll_until

MIN_FREE_BYTES = 4 << 20
"""A disk with less free space counts as full.

PURGE writes two small files before it deletes anything. If it cannot, it waits while holding the lock of the index.
"""
INDEX_BYTES = 128 << 10
"""Free space without which PURGE is never started."""
PURGE_SECONDS = 20


@dataclass
class Purge:
    """The progress of one member.

    Attributes:
        listing: The latest state of the volume.
        obstacle: Why the purge is incomplete, or an empty string.
    """

    server: Server
    volume: LogVolume
    listing: Listing
    files_purged: int = 0
    bytes_purged: int = 0
    obstacle: str = ""

    @property
    def is_full(self) -> bool:
        return self.listing.free_bytes < MIN_FREE_BYTES

    def run(self, files: Sequence[LogFile], rotate: bool, deadline: float) -> None:
        """Purge `files`, and then close the current file if `rotate` is set. Retry until the deadline."""
        for _ in poll_until(deadline, interval=1):
            try:
                obstacle = self._attempt(files, rotate)
            except Temporary as error:
                cause = " ".join(str(error).split())
                obstacle = f"no response; a write that found the disk full is retried only once a minute ({cause})"
            except StepError as error:
                obstacle = str(error)
            if obstacle and obstacle != self.obstacle:
                log("binlog-purge-delayed", pod=self.server.pod, reason=obstacle)
            self.obstacle = obstacle
            if not obstacle:
                break
        indexed = {entry.name for entry in self.listing.entries}
        gone = [file for file in files if file.name not in indexed]
        self.files_purged += len(gone)
        self.bytes_purged += sum(file.size for file in gone)
        if gone and not self.obstacle:
            log("binlogs-purged", pod=self.server.pod, last=gone[-1].name, free_bytes=self.listing.free_bytes)

    def _attempt(self, files: Sequence[LogFile], rotate: bool) -> str:
        """Do what is still missing. Return the obstacle, or an empty string if the result has been verified."""
        self.listing = self.volume.listing()
        planned = {file.name: file for file in files}
        warnings = []
        with self.server.session(PURGE_SECONDS) as connection:
            if query(connection, "SELECT @@server_uuid")[0][0] != self.server.uuid:
                return "the server was replaced after the plan was made. Run purge-binlogs again"
            if remaining := [entry for entry in self.listing.entries[:-1] if entry.name in planned]:
                if holder := self._clear_backup_lock(connection):
                    return f"{holder} holds the backup lock. Wait for it to finish, or stop it"
                for entry in remaining:
                    if not self.is_full:
                        break
                    self.volume.truncate(entry, planned[entry.name].header_bytes)
                    log("binlog-truncated", pod=self.server.pod, file=entry.name)
                    self.listing = self.volume.listing()
                if self.listing.free_bytes < INDEX_BYTES:
                    return "the disk has no space for a new index"
                # MySQL reads gtid_purged from the first file that remains, so that file must exist.
                if not (kept := [entry.name for entry in self.listing.entries[len(remaining) :] if entry.size]):
                    if not self.is_full:
                        self.volume.reserve_name(self.listing.entries[-1])
                        query(connection, "FLUSH LOCAL BINARY LOGS")
                    return "the current file was deleted by hand"
                query(connection, "PURGE BINARY LOGS TO %s", [kept[0]])
                # A file that a reader has open stops the purge with only a warning.
                warnings = [str(row[2]) for row in query(connection, "SHOW WARNINGS")]
                self.listing = self.volume.listing()
        if not files and (self.is_full or not rotate):
            return ""
        return self._verify(planned, warnings, rotate)

    def _verify(self, planned: Collection[str], warnings: Sequence[str], rotate: bool) -> str:
        with self.server.session() as connection:
            oldest = query(connection, "SHOW BINARY LOGS")[0][0]
            if oldest in planned:
                return " ".join(warnings) or f"SHOW BINARY LOGS still lists {oldest}"
            # The server aborts if it cannot create the next file.
            if rotate and not self.is_full:
                query(connection, "FLUSH LOCAL BINARY LOGS")
        return ""

    def _clear_backup_lock(self, connection: Connection) -> str:
        """End the sessions that hold the backup lock if all of them must yield. Otherwise return their owners."""
        holders = backup_lock_holders(connection)
        if not all(run and (self.is_full or self._is_comparison(run)) for _, run in holders):
            return " and ".join(f"run {run}" if run else f"connection {number}" for number, run in holders)
        for number, run in holders:
            kill_session(connection, number)
            log("warning-given", message=f"The snapshot of run {run} on {self.server.pod} was ended for the purge.")
        # Continue in any case, because a session that waits behind a blocked write ends only once there is space.
        for _ in poll(2, interval=0.02):
            if not backup_lock_holders(connection):
                break
        return ""

    def _is_comparison(self, run: str) -> bool:
        template = lookup(self.volume.kube.find("workflows", run), "spec", "workflowTemplateRef", "name")
        return bool(template == "compare-members")
