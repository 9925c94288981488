"""The way to a recovery target: which backup, which archived transactions, and what stands in between."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple

from steps.binlogs.archive import Archive, Extent, archives_of
from steps.binlogs.documents import Piece, iso
from steps.binlogs.piece_file import open_piece
from steps.binlogs.spans import belongs_to, gtids_of, span_of
from steps.binlogs.survey import survey
from steps.dumps.catalog import FAIL, Backup
from steps.dumps.encryption import Keyring
from steps.errors import Refused
from steps.mysql.gtid import Gtid, GtidSet
from steps.s3.bucket import Bucket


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
    bucket: Bucket, backups: Sequence[Backup], target: RecoveryTarget, keyring: Keyring | None
) -> RecoveryPlan:
    """Plan the way to a target from the newest backup before it. Changes nothing.

    Args:
        bucket: holds backups and archive.
        backups: to choose from: at least one, all of one cluster's name, the newest first.
        target: where to end.
        keyring: the keys that are given.

    Raises:
        Refused: there is no such way: no archive, no backup before the target, or a gap.
        StepError: a piece on the way is missing, or its key is.
    """
    extent = _choose_history(bucket, backups, target)
    _check_reach(extent, backups[0], target)
    archive, end = extent.archive, min(extent.find(target.is_reached_by), extent.last.number)
    reached, following = _cut(extent, archive.piece(end), target, keyring)
    if beyond := target.skip - reached:
        raise Refused.because([f"skip-gtid names {beyond}, which comes after the end of this recovery; leave it out"])
    backup = _choose_backup(extent, backups, target, reached)
    held = gtids_of(backup)
    wanted = reached - held - target.skip
    for gap in extent.last.gaps:
        if gap.gtids & wanted:
            raise Refused.because(
                [
                    f"the binlog archive has a gap after backup {backup.name}: {gap} were purged before they were "
                    f"archived. {_possible(extent, backups)}"
                ]
            )
    numbers = range(extent.find(lambda piece: not held.contains(piece.known)), end + 1)
    largest, last = _survey(archive, numbers, wanted, keyring)
    return RecoveryPlan(
        archive=archive,
        backup=backup,
        numbers=numbers,
        gtids=wanted,
        skipped=target.skip,
        largest=largest,
        last=last,
        following=following,
    )


def _choose_history(bucket: Bucket, backups: Sequence[Backup], target: RecoveryTarget) -> Extent:
    """Return the history that the target lies in; of several, the newest that has one of the backups."""
    namespace, cluster = backups[0].namespace, backups[0].cluster
    archives = archives_of(bucket, namespace, cluster)
    if target.until:
        archives = [one for one in archives if one.history.created <= target.until][:1] or archives[-1:]
    extents = [one.extent() for one in archives if any(belongs_to(backup, one.history) for backup in backups)]
    if not extents:
        raise Refused.because(
            [
                f"no binlog archive continues a backup of {namespace}/{cluster}. That takes the label "
                'tiphys.dev/binlogs: "on" and a backup without include. Restore a backup without until'
            ]
        )
    return next((one for one in extents if (one.last.known - one.first.before).contains(target.named)), extents[0])


def _check_reach(extent: Extent, newest: Backup, target: RecoveryTarget) -> None:
    """Refuse a target of which the archive cannot know what came before it."""
    ends = f"the binlog archive of {extent.archive.history.cluster} ends at {iso(extent.complete_until)}"
    if unknown := target.named - extent.last.known:
        raise NotArchivedYet.because([f"{ends} and does not hold {unknown}; `tiphys binlogs list` shows what it has"])
    if target.until and target.until > extent.complete_until:
        raise NotArchivedYet.because([f"{ends}, before {iso(target.until)}; until=latest goes as far as it can"])
    if not (target.until or target.named or extent.last.known.contains(gtids_of(newest))):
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


def _choose_backup(extent: Extent, backups: Sequence[Backup], target: RecoveryTarget, reached: GtidSet) -> Backup:
    """Return the newest backup that holds nothing unwanted; one that a verification found damaged only as the last."""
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
    return min(usable, key=lambda one: bool(one.verification and one.verdict == FAIL and not one.verification.sound))


def _possible(extent: Extent, backups: Sequence[Backup]) -> str:
    """Say which moments can be recovered."""
    oldest_by_end = {span.end: span for backup in backups if (span := span_of(backup, extent))}
    spans = ", or from ".join(map(str, reversed(oldest_by_end.values())))
    return f"Choose a moment from {spans}" if spans else "Restore a backup without until"


def _survey(archive: Archive, numbers: range, wanted: GtidSet, keyring: Keyring | None) -> tuple[int, Commit | None]:
    """Check that the pieces hold what is wanted; return the largest transaction's size, and the last commit."""
    largest, last = survey(archive, numbers, wanted, keyring)
    return largest, [one for one in _commits(archive, last, keyring) if one.gtid in wanted][-1] if last else None
