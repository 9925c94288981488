"""Verifies a member against the primary, and the primary against the archive, before streaming starts."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace

from steps.backups.binlogs.archive.documents import Piece
from steps.backups.binlogs.archive.layout import Archive, read_archive
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.binlogs.lineage import compare_backup, compare_members
from steps.backups.binlogs.members import MemberLog, group_view
from steps.backups.catalog.listing import finished_backups
from steps.clients.mysql.connection import Credentials
from steps.core.errors import Temporary
from steps.core.log import log
from steps.runbooks.archive_binlogs.witness import MemberDiffers

RECHECK_SECONDS = 600.0
"""How long a diverged member is avoided, unless the group membership changes first."""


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
        for backup in finished_backups(bucket):
            ahead = belongs_to(backup, history) and not last.known.contains(gtids_of(backup))
            if ahead and (difference := compare_backup(primary, self._credentials, backup).difference):
                history = replace(history, foreign_backups=(*history.foreign_backups, backup.name))
                Archive(bucket, history).save_history()
                log("backup-not-continued", backup=backup.name, reason=difference)
