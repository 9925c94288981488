"""Decides whether a member may be followed: the primary must continue the archive, and the member the primary."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace

from steps.archive_binlogs.lineage import compare_backup, compare_members
from steps.archive_binlogs.members import MemberLog, group_view
from steps.archive_binlogs.witness import MemberDiffers
from steps.binlogs.archive import Archive, read_archive
from steps.binlogs.documents import Piece
from steps.binlogs.spans import belongs_to, gtids_of
from steps.dumps.catalog import finished_backups
from steps.errors import Temporary
from steps.log import log
from steps.mysql.connection import Credentials

RECHECK_SECONDS = 600.0
"""How long a member that differs is avoided, unless the membership changes first."""


class MemberUnchecked(Temporary):
    """Neither the chosen member nor the primary could be compared with the archive."""


class ForkGuard:
    """Checks one history against its group before each connection.

    GTIDs can only be reused after a change of the group's membership, so a check holds as long as its view does.

    Attributes:
        view: the `group_view` of the last successful check.
    """

    def __init__(self, archive: Archive, credentials: Credentials) -> None:
        self._archive, self._credentials = archive, credentials
        self._differing: dict[tuple[str, str], float] = {}
        self.view = ""

    def eligible(self, online: Sequence[MemberLog]) -> Sequence[MemberLog]:
        """Return the members that are not known to differ; all of them if none would be left."""
        now, view = time.monotonic(), group_view(online)
        self._differing = {key: since for key, since in self._differing.items() if now - since < RECHECK_SECONDS}
        return [one for one in online if (one.pod, view) not in self._differing] or online

    def avoid(self, member: MemberLog, online: Sequence[MemberLog], error: MemberDiffers) -> None:
        """Remember that a member differs."""
        key = (member.pod, group_view(online))
        if key not in self._differing:
            log("member-avoided", pod=member.pod, reason=str(error), next="run check-cluster")
        self._differing[key] = time.monotonic()

    def is_outdated(self, online: Sequence[MemberLog]) -> bool:
        """Return whether the membership or the primary has changed since the last check."""
        return group_view(online) not in ("", self.view)

    def admit(self, member: MemberLog, online: Sequence[MemberLog], last: Piece) -> tuple[MemberLog, MemberLog | None]:
        """Check a member; return its current state, and the primary to compare its transactions with, if any.

        Raises:
            HistoryForked: the primary does not continue the archive.
            MemberDiffers: only this member does not.
            MemberUnchecked: there is no result yet.
        """
        addresses = {one.pod: one.address for one in online if one.primary or one.pod == member.pod}
        results = compare_members(self._archive, last, addresses, self._credentials)
        current, own = next(((one, result) for one, result in results if one.pod == member.pod), (None, None))
        if current is None or own is None:
            raise MemberUnchecked(f"{member.pod} is no longer ONLINE")
        if own.difference:
            raise MemberDiffers(own.difference)
        primary = next((one for one, result in results if one.primary and result.matches), None)
        if primary is None and not own.matches:
            raise MemberUnchecked(own.pending)
        view = group_view([one for one, _ in results])
        if primary and view != self.view:
            self._disown_backups(primary, last)
        self.view = view
        return current, None if current.primary else primary

    def _disown_backups(self, primary: MemberLog, last: Piece) -> None:
        """Record backups with transactions that the group lost before they were archived.

        The archive itself is intact then, but it is about to receive other transactions under their GTIDs.
        """
        bucket = self._archive.bucket
        history = read_archive(bucket, self._archive.prefix).history
        for backup in finished_backups(bucket):
            ahead = belongs_to(backup, history) and not last.known.contains(gtids_of(backup))
            if ahead and (difference := compare_backup(primary, self._credentials, backup).difference):
                history = replace(history, foreign_backups=(*history.foreign_backups, backup.name))
                Archive(bucket, history).save_history()
                log("backup-not-continued", backup=backup.name, reason=difference)
