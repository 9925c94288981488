"""The way to a recovery target: which backup, which archived transactions, and what stands in between."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

from steps.binlogs.archive import Archive, Extent, archives_of
from steps.binlogs.documents import Piece, iso
from steps.binlogs.history_choice import check_is_current, choose_history
from steps.binlogs.piece_file import open_piece
from steps.binlogs.spans import belongs_to, gtids_of, is_confirmed, span_of
from steps.binlogs.survey import survey
from steps.dumps.catalog import FAIL, Backup
from steps.dumps.encryption import Keyring
from steps.errors import Refused, StepError, Temporary
from steps.log import log
from steps.mysql.gtid import Gtid, GtidSet
from steps.s3.bucket import Bucket

MAX_EXTRA_REPLAY = timedelta(days=7)
"""How much older than the newest backup a more complete one may be, and still be preferred. Without a limit, a cluster
whose scheduled backups always exclude something would replay months of binlogs on top of its last complete backup."""


class NotArchivedYet(Refused):
    """The target lies beyond the archive's end; an archiver that runs may get there."""


class Commit(NamedTuple):
    """A transaction, and when it was committed."""

    gtid: Gtid
    time: datetime


@dataclass(frozen=True, kw_only=True)
class RecoveryTarget:
    """Where a recovery ends: at one of the first three, else at the archive's end.

    Attributes:
        until: before the first transaction that was committed later.
        until_gtid: after this transaction.
        before_gtid: before this transaction.
        skip: transactions to leave out on the way.
    """

    until: datetime | None = None
    until_gtid: Gtid | None = None
    before_gtid: Gtid | None = None
    skip: GtidSet = GtidSet()

    @property
    def gtid(self) -> Gtid | None:
        """The transaction that it ends at."""
        return self.until_gtid or self.before_gtid

    @property
    def named(self) -> GtidSet:
        """All transactions that it names."""
        return self.skip | GtidSet.of(filter(None, [self.gtid]))

    @property
    def is_latest(self) -> bool:
        """Whether it ends at the archive's end."""
        return not (self.until or self.gtid)

    def is_reached_by(self, piece: Piece) -> bool:
        """Tell whether it ends in this piece or before."""
        return piece.newest > self.until if self.until else self.gtid is not None and self.gtid in piece.known


@dataclass(frozen=True, kw_only=True)
class RecoveryPlan:
    """A backup, and what is replayed on top of it.

    Attributes:
        archive: where the transactions are.
        backup: what is restored first.
        numbers: of the pieces to read.
        gtids: the transactions to replay.
        skipped: those that the target leaves out.
        largest: bytes of the largest one to replay.
        last: the last one to replay; None if the backup holds everything.
        following: the first one after the target; None if that is not archived.
    """

    archive: Archive
    backup: Backup
    numbers: range
    gtids: GtidSet
    skipped: GtidSet
    largest: int
    last: Commit | None
    following: Commit | None


def plan_recovery(
    bucket: Bucket,
    backups: Sequence[Backup],
    target: RecoveryTarget,
    keyring: Keyring | None,
    archives: Sequence[Archive] | None = None,
    cluster_created: datetime | None = None,
) -> RecoveryPlan:
    """Plan the way to a target from the best backup before it. Changes nothing.

    Args:
        bucket: holds backups and archive.
        backups: to choose from: at least one, all of one cluster's name, the newest first.
        target: where to end.
        keyring: the keys that are given.
        archives: the histories to choose from, the newest first; by default all of that name.
        cluster_created: when the cluster that has this name now was created, if that is known.

    Raises:
        Refused: there is no such way: no archive, no backup before the target, a gap, or a newer history.
        StepError: a piece on the way is missing, or its key is.
    """
    if archives is None:
        archives = archives_of(bucket, backups[0].namespace, backups[0].cluster)
    extent = choose_history(archives, backups, target.until, target.named)
    if target.is_latest:
        check_is_current(extent, archives, backups, cluster_created)
    backups = [one for one in backups if one.name not in extent.archive.history.foreign_backups]
    _check_reach(extent, backups[0], target)
    end = min(extent.find(target.is_reached_by), extent.last.number)
    reached, following = _cut(extent, extent.archive.piece(end), target, keyring)
    if beyond := target.skip - reached:
        raise Refused.because([f"skip-gtid names {beyond}, which comes after the end of this recovery; leave it out"])

    def plan_from(backup: Backup) -> RecoveryPlan:
        held = gtids_of(backup)
        wanted = reached - held - target.skip
        _check_gaps(extent, backup, wanted, backups)
        numbers = range(extent.find(lambda piece: not held.contains(piece.known)), end + 1)
        largest, last = _survey(extent.archive, numbers, wanted, keyring)
        return RecoveryPlan(
            archive=extent.archive,
            backup=backup,
            numbers=numbers,
            gtids=wanted,
            skipped=target.skip,
            largest=largest,
            last=last,
            following=following,
        )

    *more_complete, newest = _choose_backups(extent, backups, target, reached)
    for backup in more_complete:
        try:
            return plan_from(backup)
        except Temporary:
            raise
        except StepError as error:
            log("warning-given", message=f"{backup.name} is more complete than {newest.name}, but unusable. {error}")
    return plan_from(newest)


def holds_more(backup: Backup, other: Backup) -> bool:
    """Return whether a backup leaves out less than another, judging by their patterns."""
    if backup.include or other.include:
        return not backup.selection
    return set(backup.exclude) < set(other.exclude)


def _check_gaps(extent: Extent, backup: Backup, wanted: GtidSet, backups: Sequence[Backup]) -> None:
    """Refuse to replay across a gap, or on a backup that was taken while the archive did not follow the cluster."""
    span = span_of(backup, extent)
    unconfirmed = span.gap if span and wanted and not is_confirmed(backup, extent, span.gap) else None
    if gap := next((gap for gap in extent.last.gaps if gap.gtids & wanted), unconfirmed):
        raise Refused.because(
            [
                f"the binlog archive has a gap after backup {backup.name}: {gap} were purged before they were "
                f"archived. {_possible(extent, backups)}"
            ]
        )


def _check_reach(extent: Extent, newest: Backup, target: RecoveryTarget) -> None:
    """Refuse a target of which the archive cannot know what came before it."""
    ends = f"the binlog archive of {extent.archive.history.cluster} ends at {iso(extent.complete_until)}"
    fork = extent.archive.history.ended_by
    if fork and target.until and target.until > extent.complete_until:
        raise Refused.because([f"{ends}, because its history forked {fork}. Choose a time up to that end"])
    if unknown := target.named - extent.last.known:
        raise NotArchivedYet.because([f"{ends} and does not hold {unknown}; `tiphys binlogs list` shows what it has"])
    if target.until and target.until > extent.complete_until:
        raise NotArchivedYet.because([f"{ends}, before {iso(target.until)}; until=latest goes as far as it can"])
    held = gtids_of(newest)
    reached = extent.last.known.contains(held) and (is_confirmed(newest, extent) or held == extent.last.known)
    if target.is_latest and not reached and not (target.skip and belongs_to(newest, extent.archive.history)):
        raise NotArchivedYet.because([f"{ends}, and backup {newest.name} is newer; restore that without until"])
    for gap in extent.last.gaps:
        if target.gtid and target.gtid in gap.gtids:
            raise Refused.because([f"{target.gtid} is in a gap of the binlog archive: {gap}; choose a time before it"])


def _commits(archive: Archive, piece: Piece, keyring: Keyring | None) -> Iterator[Commit]:
    if len(piece.gtids) == 1 and piece.last_commit:  # it may be huge, and its manifest tells all
        yield Commit(next(iter(piece.gtids)), piece.last_commit)
    elif piece.file:
        with open_piece(archive.bucket, piece, keyring) as reader:
            yield from (Commit(one.gtid, one.committed) for one in reader.transactions())


def _cut(
    extent: Extent, piece: Piece, target: RecoveryTarget, keyring: Keyring | None
) -> tuple[GtidSet, Commit | None]:
    """Return all transactions up to a target that ends in `piece`, and the one that follows."""
    if not target.is_reached_by(piece):
        return piece.known, None
    if target.gtid and target.gtid not in piece.gtids:
        return GtidSet(), None  # older than the archive
    if not piece.file:
        return piece.known - piece.gaps[-1].gtids if piece.gaps else GtidSet(), None
    taken: list[Gtid] = []
    for commit in _commits(extent.archive, piece, keyring):
        too_late = target.until is not None and commit.time > target.until
        if too_late or commit.gtid == target.before_gtid or taken[-1:] == [target.until_gtid]:
            return piece.before | GtidSet.of(taken), commit
        taken.append(commit.gtid)
    if piece.number == extent.last.number:
        return piece.known, None
    return piece.known, next(_commits(extent.archive, extent.archive.piece(piece.number + 1), keyring), None)


def _choose_backups(
    extent: Extent, backups: Sequence[Backup], target: RecoveryTarget, reached: GtidSet
) -> list[Backup]:
    """Return the backups to try in order: recent ones that are more complete, then the newest without unwanted changes.

    A backup that a verification found damaged is only used if there is no other.
    """
    allowed = reached - target.skip
    usable = [
        backup
        for backup in backups
        if (span := span_of(backup, extent))
        and allowed.contains(gtids_of(backup))
        and (target.until is None or span.begin <= target.until)
    ]
    if not usable:
        what = "what skip-gtid names" if target.skip else "that moment"
        raise Refused.because([f"the archive continues no backup from before {what}. {_possible(extent, backups)}"])
    sound = [one for one in usable if one.verdict != FAIL]
    newest = (sound or usable)[0]
    fuller = [one for one in sound if holds_more(one, newest) and newest.begin - one.begin <= MAX_EXTRA_REPLAY]
    newest_by_selection = {one.selection: one for one in reversed(fuller)}
    return [*sorted(newest_by_selection.values(), key=lambda one: len(one.exclude)), newest]


def _possible(extent: Extent, backups: Sequence[Backup]) -> str:
    """Say which moments can be recovered."""
    oldest_by_end = {span.end: span for backup in backups if (span := span_of(backup, extent))}
    spans = ", or from ".join(map(str, reversed(oldest_by_end.values())))
    return f"Choose a moment from {spans}" if spans else "Restore a backup without until"


def _survey(archive: Archive, numbers: range, wanted: GtidSet, keyring: Keyring | None) -> tuple[int, Commit | None]:
    """Check that the pieces hold what is wanted; return the largest transaction's size, and the last commit."""
    largest, last = survey(archive, numbers, wanted, keyring)
    return largest, [one for one in _commits(archive, last, keyring) if one.gtid in wanted][-1] if last else None
