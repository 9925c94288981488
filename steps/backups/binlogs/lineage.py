"""Checks that a group still has the transactions of an archive or backup, and has not reused their GTIDs.

A group reuses GTIDs after `RESET BINARY LOGS AND GTIDS`, after its volumes are rolled back, and after quorum is
forced on a member that is behind. Only the primary is used to detect this, because a secondary may lag or diverge.
"""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from steps.backups.binlogs.archive.documents import Piece, iso
from steps.backups.binlogs.archive.layout import Archive, Extent
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.commits import latest_commit, read_commits
from steps.backups.binlogs.members import MemberLog, read_logs
from steps.backups.catalog.model import Backup
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.core.errors import StepError, Temporary
from steps.core.threads import map_in_threads

CONFIRM_SECONDS = 2.0
"""How long to wait before concluding that the primary has lost transactions.

The wait is needed because a secondary can commit a transaction slightly before the primary does.
"""
CLOCK_SKEW = timedelta(seconds=1)
"""Tolerated difference between the servers' clocks.

GTIDs that are reused after a restart are still detected, because a group takes longer than this to restart.
"""


class HistoryForked(StepError):
    """The primary no longer has the transactions that were archived."""


@dataclass(frozen=True)
class Comparison:
    """The result of comparing one member with an archive or a backup.

    Attributes:
        difference: Evidence that the member has different transactions or has lost some, or an empty string.
        pending: The reason why the comparison is not yet conclusive, or an empty string.
    """

    difference: str = ""
    pending: str = ""

    @property
    def matches(self) -> bool:
        """Whether the member has all the expected transactions and shows no evidence of divergence."""
        return not (self.difference or self.pending)


def compare_members(
    archive: Archive, last: Piece, addresses: Mapping[str, str], credentials: Credentials
) -> list[tuple[MemberLog, Comparison]]:
    """Compare the ONLINE members among `addresses` with an archive, in parallel.

    Args:
        last: The archive's last piece. It must have been read before this call.
        addresses: Server addresses by pod name.
        credentials: An account that can read the binary log.

    Raises:
        HistoryForked: Every primary among the members differs from the archive.
    """
    logs = [
        server
        for server in read_logs(addresses, credentials)
        if server.online and server.group == archive.history.group
    ]

    def compare(member: MemberLog) -> Comparison:
        try:
            difference = _different_commit(member, credentials, last)
        except StepError as error:
            return Comparison(pending=f"cannot read the binary log of {member.pod}: {error}")
        return Comparison(difference) if difference else _compare_gtids(member, credentials, last.known)

    results = list(zip(logs, map_in_threads(compare, logs), strict=True))
    differences = [result.difference for member, result in results if member.primary]
    if differences and all(differences):
        raise HistoryForked(differences[0])
    return results


def why_not_following(extent: Extent, logs: Sequence[MemberLog], credentials: Credentials) -> str:
    """Return the reason why an archive no longer matches a live cluster, or an empty string if it matches.

    Raises:
        Temporary: No primary can currently be compared with the archive.
    """
    if fork := extent.archive.history.ended_by:
        return fork.reason
    primaries = {member.pod: member.address for member in logs if member.primary}
    try:
        results = compare_members(extent.archive, extent.last, primaries, credentials)
    except HistoryForked as error:
        return str(error)
    if not any(result.matches for _, result in results):
        raise Temporary(next((result.pending for _, result in results if result.pending), "it has no primary"))
    return ""


def compare_backup(primary: MemberLog, credentials: Credentials, backup: Backup) -> Comparison:
    """Compare a finished backup with the primary. Raise StepError if the primary does not send its binary log."""
    in_backup = gtids_of(backup)
    committed = latest_commit(primary, credentials, in_backup)
    if committed and committed > snapshot_deadline(backup) + CLOCK_SKEW:
        return Comparison(
            f"{primary.pod} committed one of the backup's GTIDs at {iso(committed)}, after the backup was created"
        )
    return _compare_gtids(primary, credentials, in_backup)


def snapshot_deadline(backup: Backup) -> datetime:
    """Return an upper bound for the commit times of the transactions in a backup.

    One second is added because manifests record whole seconds. For a backup made by the operator, the end time is used,
    because the dump may have waited for locks before it took its snapshot.
    """
    return (backup.begin if backup.method == "tiphys" else backup.end) + timedelta(seconds=1)


def _different_commit(member: MemberLog, credentials: Credentials, last: Piece) -> str:
    """Describe how a member's commit times differ from those in the archive, or return an empty string.

    The check reads only the archive's newest manifest, so it needs no binlog file or encryption key.
    """
    times = read_commits(member, credentials, last.gtids).values()
    if times and last.first_commit and last.last_commit:
        first, latest = min(times), max(times)
        within = last.first_commit <= first and latest <= last.last_commit
        same = (first, latest) == (last.first_commit, last.last_commit)
        if same or (within and len(times) < len(last.gtids)):
            return ""
        return _describe(member, last.gtids, latest, last.last_commit)
    committed = latest_commit(member, credentials, last.known)
    if committed is None:
        return ""
    if last.last_commit and not last.file and member.executed.contains(last.known):
        return "" if committed == last.last_commit else _describe(member, last.known, committed, last.last_commit)
    newest = max([last.newest, last.last_commit or last.newest, *(gap.found for gap in last.gaps)])
    # Allow one extra second, because `newest` may be a backup's start time, which is recorded in whole seconds.
    tolerance = timedelta(seconds=1) + CLOCK_SKEW
    return _describe(member, last.known, committed, newest) if committed > newest + tolerance else ""


def _describe(member: MemberLog, gtids: GtidSet, found: datetime, archived: datetime) -> str:
    return (
        f"{member.pod} and the archive have different transactions under the GTIDs {gtids} (committed up to "
        f"{iso(found)} instead of {iso(archived)})"
    )


def _compare_gtids(member: MemberLog, credentials: Credentials, gtids: GtidSet) -> Comparison:
    """Check that a member has `gtids`, and distinguish replication lag from a primary that has lost transactions."""
    if member.executed.contains(gtids):
        return Comparison()
    pending = Comparison(pending=f"{member.pod} has not applied {gtids - member.executed} yet")
    if not _has_lost(member, gtids):
        return pending
    time.sleep(CONFIRM_SECONDS)
    for current in read_logs({member.pod: member.address}, credentials):
        if current.view == member.view and (lost := _has_lost(current, gtids)):
            return Comparison(f"the primary {member.pod} no longer has the transactions {lost}")
    return pending


def _has_lost(member: MemberLog, gtids: GtidSet) -> GtidSet:
    """Return the transactions in `gtids` that a primary has not committed and is not currently committing."""
    return gtids - member.executed - member.owned if member.primary and not member.queued else GtidSet()
