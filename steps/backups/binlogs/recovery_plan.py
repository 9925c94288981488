"""Plans a point-in-time recovery by choosing a backup and the archived transactions to replay on it."""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import starmap

from steps.backups.binlogs.archive.commit_times import Commit, Doubt, decisive_pieces, find_stop, own_time
from steps.backups.binlogs.archive.documents import DamagedArchive, Piece, iso
from steps.backups.binlogs.archive.history_choice import (
    NothingToReplay,
    check_is_current,
    choose_history,
    is_known_to_precede,
    target_span,
)
from steps.backups.binlogs.archive.incomplete import small_file
from steps.backups.binlogs.archive.layout import Archive, Extent, archives_of
from steps.backups.binlogs.archive.piece_file import cipher_of, open_piece
from steps.backups.binlogs.archive.prefetch import fetch_pieces, open_pieces
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of, is_confirmed, span_of
from steps.backups.binlogs.member_pieces import MemberPieces
from steps.backups.binlogs.summaries import Summaries
from steps.backups.binlogs.time_search import TimeSearch
from steps.backups.catalog.model import Backup
from steps.backups.catalog.verifications import FAIL
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.encryption import PLAIN, Keyring, fingerprint_in, fingerprints_of
from steps.clients.mysql.binlog.events import Transaction
from steps.clients.mysql.binlog.scanner import Batch, Scanner, Screen
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.mysql.tokens import Name
from steps.clients.s3.bucket import Bucket
from steps.core.advice import Advice
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log, progress

MAX_EXTRA_REPLAY = timedelta(days=7)
"""Maximum age difference at which a more complete backup is preferred to the newest backup.

Without this limit, a cluster whose scheduled backups always exclude something could have to replay months of binlogs on
top of its last complete backup.
"""


class NotArchivedYet(Refused):
    """The target is after the end of the archive. A running archiver may still reach it."""


class ArchiveGap(Refused):
    """Transactions between the backup and the target were purged before they were archived."""


class UncertainTime(Refused):
    """The commit times do not show where the target is. `doubt` has the commits that may be on either side of it."""

    doubt: Doubt

    def advise(self, repeat: Callable[..., Advice]) -> None:
        """Advise the same run with a GTID as its target. `repeat` takes a reason and the options to change."""
        first, last = self.doubt.first, self.doubt.last
        early = f"This stops before the commit dated {iso(first.time)}. It may lack writes from before the target."
        late = f"This stops after the commit dated {iso(last.time)}. It may have writes from after the target."
        self.advice = [
            repeat(early, until=None, before_gtid=str(first.gtid)),
            repeat(late, until=None, until_gtid=str(last.gtid)),
        ]


@dataclass(frozen=True, kw_only=True)
class RecoveryTarget:
    """The point at which a recovery stops. The default is the end of the binlog archive.

    Attributes:
        until: Stop before the first transaction that was committed after this time.
        until_gtid: Stop after this transaction.
        before_gtid: Stop before this transaction.
        skip: Transactions that are not replayed.
    """

    until: datetime | None = None
    until_gtid: Gtid | None = None
    before_gtid: Gtid | None = None
    skip: GtidSet = GtidSet()

    @property
    def gtid(self) -> Gtid | None:
        """The transaction at which the recovery stops."""
        return self.until_gtid or self.before_gtid

    @property
    def named(self) -> GtidSet:
        """The GTIDs that the user specified: the transactions to skip and the transaction to stop at."""
        return self.skip | GtidSet.of(filter(None, [self.gtid]))

    @property
    def is_latest(self) -> bool:
        return not (self.until or self.gtid)

    def is_reached_by(self, piece: Piece) -> bool:
        """Return whether the recovery target is in or before this archived binlog file."""
        return piece.newest > self.until if self.until else self.gtid is not None and self.gtid in piece.known


@dataclass(frozen=True, kw_only=True)
class RecoveryPlan:
    """A backup and the transactions to replay on it.

    Attributes:
        gtids: The transactions to replay.
        largest: Size of the largest transaction to replay, in bytes.
        last: The last transaction to replay, or None if the backup already contains everything.
        following: The first transaction after the target, or None if it is not archived.
        only: If not empty, only these tables are loaded and replayed, without accounts, views and stored programs.
        baseline: For a physical backup, the object definitions as read from the restored server. Unlike a dump, a
            physical backup has no metadata that lists them.
        unarchived: The part of a member's binary log that follows the archived pieces.
        summaries: What the analysis has learned so far. Copies of the plan share them.
    """

    archive: Archive
    backup: Backup
    numbers: range
    gtids: GtidSet
    skipped: GtidSet
    largest: int
    last: Commit | None
    following: Commit | None
    only: frozenset[Name] = frozenset()
    baseline: RestorePlan | None = None
    unarchived: MemberPieces | None = None
    has_plain_pieces: bool = False
    summaries: Summaries = field(default_factory=Summaries, compare=False, repr=False)

    def open(self, wanted: GtidSet, keyring: Keyring | None) -> Generator[tuple[Piece, Scanner]]:
        """Yield the binlog pieces that contain `wanted`, in order. See `open_pieces`."""
        yield from open_pieces(self.archive, self.numbers, wanted, keyring)
        if self.unarchived:
            yield from self.unarchived.open(wanted)


def plan_recovery(
    bucket: Bucket,
    backups: Sequence[Backup],
    target: RecoveryTarget,
    keyring: Keyring | None,
    archives: Sequence[Archive] | None = None,
    cluster_created: datetime | None = None,
    all_backups: Sequence[Backup] = (),
) -> RecoveryPlan:
    """Plan a recovery to `target` from the best backup that precedes it. This is read-only.

    Args:
        backups: One or more candidate backups of the same cluster name, newest first.
        archives: Candidate histories, newest first. The default is all histories of the cluster name.
        cluster_created: Creation time of the cluster that currently has this name, if known.
        all_backups: The backups with which commit times are compared. The default is `backups`.

    Raises:
        Refused: There is no archive or no backup before the target, or there is a gap or a newer history.
        StepError: A required binlog file or its encryption key is missing.
    """
    if archives is None:
        archives = archives_of(bucket, backups[0].namespace, backups[0].cluster)
    extent = choose_history(archives, backups, target.until, target.named)
    if target.is_latest:
        check_is_current(extent, archives, backups, cluster_created)
    backups = [candidate for candidate in backups if candidate.name not in extent.archive.history.foreign_backups]
    _check_coverage(extent, backups[0], target)
    end, reached, following = locate_target(extent, target, all_backups or backups, keyring)
    if beyond := target.skip - reached:
        raise Refused.because(
            [f"skip-gtid includes {beyond}, which is after the recovery target. Remove it from skip-gtid"]
        )

    def plan_from(backup: Backup) -> RecoveryPlan:
        in_backup = gtids_of(backup)
        wanted = reached - in_backup - target.skip
        _check_gaps(extent, backup, wanted, backups)
        numbers = range(extent.find(lambda piece: not in_backup.contains(piece.known)), end + 1)
        keys: set[str] = set()
        largest, last = _survey(extent.archive, numbers, wanted, keyring, keys)
        return RecoveryPlan(
            archive=extent.archive,
            backup=backup,
            numbers=numbers,
            gtids=wanted,
            skipped=target.skip,
            largest=largest,
            last=last,
            following=following,
            has_plain_pieces=PLAIN in keys,
        )

    *more_complete, newest = _choose_backups(extent, backups, target, reached, keyring)
    for backup in more_complete:
        try:
            return plan_from(backup)
        except Temporary:
            raise
        except StepError as error:
            log(
                "warning-given",
                message=f"{backup.name} is more complete than {newest.name}, but it cannot be used. {error}",
            )
    return plan_from(newest)


def holds_more(backup: Backup, other: Backup) -> bool:
    """Return whether `backup` covers more objects than `other`, based on their include and exclude patterns."""
    if backup.include or other.include:
        return not backup.selection
    return set(backup.exclude) < set(other.exclude)


def _most_gtids(backup: Backup) -> GtidSet:
    """Return all transactions that a backup may contain.

    For a physical backup this is an upper bound, because its exact GTID set is not recorded.
    """
    return gtids_of(backup) | GtidSet.parse(backup.gtid_after)


def _check_gaps(extent: Extent, backup: Backup, wanted: GtidSet, backups: Sequence[Backup]) -> None:
    """Refuse a replay that would cross a gap in the binlog archive, or start from a backup taken during a gap."""
    span = span_of(backup, extent)
    unconfirmed = span.gap if span and wanted and not is_confirmed(backup, extent, span.gap) else None
    if gap := next((gap for gap in extent.last.gaps if gap.gtids & wanted), unconfirmed):
        raise ArchiveGap.because(
            [
                f"the binlog archive has a gap after backup {backup.name}: {gap} were purged before they were "
                f"archived. {_recovery_advice(extent, backups)}"
            ]
        )


def _check_coverage(extent: Extent, newest: Backup, target: RecoveryTarget) -> None:
    """Refuse a recovery target if the binlog archive does not cover everything before it."""
    ends = f"the binlog archive of {extent.archive.history.cluster} ends at {iso(extent.complete_until)}"
    fork = extent.archive.history.ended_by
    is_later = target.until > extent.complete_until if target.until else target.is_latest
    if extent.shortfall and (is_later or target.named - extent.last.known):
        raise DamagedArchive(
            f"{extent.shortfall} Nothing was changed. Copy the missing objects, or choose an earlier target."
        )
    if fork and target.until and target.until > extent.complete_until:
        raise Refused.because(
            [f"{ends}, because its history forked {fork}. Choose a time no later than the end of the archive"]
        )
    if unknown := target.named - extent.last.known:
        raise NotArchivedYet.because(
            [f"{ends} and does not contain {unknown}. Run `tiphys binlogs list` to see the archived transactions"]
        )
    if target.until and target.until > extent.complete_until:
        raise NotArchivedYet.because(
            [f"{ends}, before {iso(target.until)}. Set until=latest to replay the whole archive"]
        )
    in_backup = _most_gtids(newest)
    reached = extent.last.known.contains(in_backup) and (is_confirmed(newest, extent) or in_backup == extent.last.known)
    if target.is_latest and not reached and not (target.skip and belongs_to(newest, extent.archive.history)):
        raise NotArchivedYet.because(
            [f"{ends}, and backup {newest.name} is newer. Set until=backup to restore that backup"]
        )
    for gap in extent.last.gaps:
        if target.gtid and target.gtid in gap.gtids:
            raise Refused.because(
                [f"{target.gtid} is in a gap of the binlog archive: {gap}. Choose a time before the gap"]
            )


def commits_of(archive: Archive, piece: Piece, keyring: Keyring | None) -> Iterator[Commit]:
    """Yield the transactions of a binlog piece in the order of its file."""
    # If a binlog piece has only one transaction, read its commit time from the manifest. The file may be huge.
    if len(piece.gtids) == 1 and piece.last_commit:
        yield Commit(next(iter(piece.gtids)), piece.last_commit)
    elif piece.file:
        with open_piece(archive.bucket, piece, keyring, small_file(archive, piece)) as reader:
            for item in reader.scan(Screen()):
                if isinstance(item, Batch):
                    yield from starmap(Commit, item.commits())
                elif isinstance(item, Transaction):
                    yield Commit(item.gtid, item.committed)


def _first_commit(archive: Archive, number: int, keyring: Keyring | None) -> Commit | None:
    """Return the first transaction of a piece after the target, or None if the piece is empty or unreadable."""
    try:
        return next(commits_of(archive, archive.piece(number), keyring), None)
    except Temporary:
        raise
    except StepError:  # The recovery needs neither this piece nor its key.
        return None


def locate_target(
    extent: Extent, target: RecoveryTarget, backups: Sequence[Backup], keyring: Keyring | None
) -> tuple[int, GtidSet, Commit | None]:
    """Return the number of the piece with the target, all transactions up to the target, and the next commit.

    Raises:
        UncertainTime: The commit times around the target are out of order.
    """
    if target.until:
        piece, target = _locate_time(extent, target.until, TimeSearch(extent, backups), keyring)
    else:
        piece = extent.archive.piece(min(extent.find(target.is_reached_by), extent.last.number))
    return piece.number, *split_at_target(extent, piece, target, keyring)


def _locate_time(
    extent: Extent, until: datetime, search: TimeSearch, keyring: Keyring | None
) -> tuple[Piece, RecoveryTarget]:
    """Return the piece in which a recovery stops, and the target at which to split that piece."""
    before = search.before(until)
    last = search.last_candidate(until)
    with closing(search.pieces(until, last.number)) as pieces:
        decisive = decisive_pieces(pieces, until, before)
        commits = (commit for piece in decisive for commit in _commit_times(extent.archive, piece, keyring))
        stop = find_stop(commits, until, before, search.after(until))
    if isinstance(stop, Doubt):
        raise _uncertain_time(until, stop)
    if stop is None:
        is_after_target = not last.file and own_time(last) > until
        return last, RecoveryTarget(until=until if is_after_target else None)
    piece = extent.archive.piece(extent.find(lambda piece: stop.gtid in piece.known))
    # A split by time does not need the file if the whole piece is after the target.
    return piece, RecoveryTarget(before_gtid=stop.gtid) if piece.gtids & before.gtids else RecoveryTarget(until=until)


def _commit_times(archive: Archive, piece: Piece, keyring: Keyring | None) -> list[Commit]:
    """Fall back to the manifest's times if the file or its key is lost, because the replay may not need that file."""
    try:
        return list(commits_of(archive, piece, keyring))
    except Temporary:
        raise
    except StepError:
        gtids = list(piece.gtids)
        return [Commit(gtids[0], piece.first_commit or own_time(piece)), Commit(gtids[-1], own_time(piece))]


def _uncertain_time(until: datetime, doubt: Doubt) -> UncertainTime:
    gtid, time = doubt.first
    problem = (
        f"the commit times around {iso(until)} are out of order, as after a jump of a server's clock. {gtid} is dated "
        f"{iso(time)}, but may have been committed before or after the target. Replace `until` with a GTID: "
        f"before-gtid={gtid} stops before that commit, and `tiphys binlogs list` shows the others"
    )
    error = UncertainTime.because([problem])
    error.doubt = doubt
    return error


def split_at_target(
    extent: Extent, piece: Piece, target: RecoveryTarget, keyring: Keyring | None
) -> tuple[GtidSet, Commit | None]:
    """Return all transactions up to the recovery target, and the first commit after it.

    `piece` is the archived binlog file in which to look for the target.
    """
    if not target.is_reached_by(piece):
        return piece.known, None
    if target.gtid and target.gtid not in piece.gtids:
        if piece.number > extent.first.number:
            extent.archive.piece(piece.number - 1)  # Raise an error if the search passed over an unreadable manifest.
        return GtidSet(), None  # The recovery target predates the binlog archive.
    if not piece.file:
        return piece.known - piece.gaps[-1].gtids if piece.gaps else GtidSet(), None
    if target.until and piece.first_commit and piece.first_commit > target.until:
        return piece.before, _first_commit(extent.archive, piece.number, keyring)
    included: list[Gtid] = []
    for commit in commits_of(extent.archive, piece, keyring):
        too_late = target.until is not None and commit.time > target.until
        if too_late or commit.gtid == target.before_gtid or included[-1:] == [target.until_gtid]:
            return piece.before | GtidSet.of(included), commit
        included.append(commit.gtid)
    if piece.number == extent.last.number:
        return piece.known, None
    return piece.known, _first_commit(extent.archive, piece.number + 1, keyring)


def _choose_backups(
    extent: Extent, backups: Sequence[Backup], target: RecoveryTarget, reached: GtidSet, keyring: Keyring | None
) -> list[Backup]:
    """Return the backups that a recovery can start from, in order of preference.

    The default choice is the newest backup before the recovery target. A slightly older backup is preferred if it
    covers more schemas or tables. A backup that failed verification, or whose key is missing, is the last resort.
    """
    allowed = reached - target.skip
    usable = [
        backup
        for backup in backups
        if (span := span_of(backup, extent))
        and allowed.contains(_most_gtids(backup))
        and (target.until is None or span.begin <= target.until or is_known_to_precede(backup, target.until, reached))
    ]
    if not usable:
        point = "the transactions in skip-gtid" if target.skip else "that time"
        raise NothingToReplay.because(
            [f"the archive cannot be replayed on any backup from before {point}. {_recovery_advice(extent, backups)}"]
        )
    usable = [backup for backup in usable if fingerprint_in(backup.encryption) in fingerprints_of(keyring)] or usable
    intact = [backup for backup in usable if backup.verdict != FAIL]
    newest = (intact or usable)[0]
    more_complete = [
        backup for backup in intact if holds_more(backup, newest) and newest.begin - backup.begin <= MAX_EXTRA_REPLAY
    ]
    newest_by_selection = {backup.selection: backup for backup in reversed(more_complete)}
    return [*sorted(newest_by_selection.values(), key=lambda backup: len(backup.exclude)), newest]


def _recovery_advice(extent: Extent, backups: Sequence[Backup]) -> str:
    """Return advice that lists the recoverable periods."""
    oldest_by_end = {span.end: span for backup in backups if (span := target_span(backup, extent))}
    spans = ", or from ".join(map(str, reversed(oldest_by_end.values())))
    return f"Choose a time from {spans}" if spans else "Set until=backup to restore only a backup"


def _survey(
    archive: Archive, numbers: range, wanted: GtidSet, keyring: Keyring | None, keys: set[str]
) -> tuple[int, Commit | None]:
    """Check that the archive has the `wanted` transactions. Return the largest transaction size and the last commit."""
    largest, last = survey(archive, numbers, wanted, keyring, keys)
    if last is None:
        return largest, None
    return largest, [commit for commit in commits_of(archive, last, keyring) if commit.gtid in wanted][-1]


def stored_pieces(archive: Archive, numbers: range, wanted: GtidSet) -> Generator[tuple[Piece, bool]]:
    """Yield the manifests of the pieces that have `wanted` transactions, and whether each piece's file is stored.

    Raises:
        DamagedArchive: A manifest cannot be read.
    """
    listed, sizes = "", dict[str, int]()
    with (
        progress("binlog manifests", len(numbers), "pieces") as bar,
        closing(fetch_pieces(archive, numbers, lambda _: False)) as fetched,
    ):
        for item in fetched:
            if isinstance(item, DamagedArchive):
                raise item
            piece, content = item
            if piece.gtids & wanted:
                if content is None and listed != (folder := piece.file.rpartition("/")[0] + "/"):
                    listed, sizes = folder, archive.bucket.keys(folder)
                yield piece, content is not None or sizes.get(piece.file) == piece.size
            bar.advance(1)


def survey(
    archive: Archive, numbers: range, wanted: GtidSet, keyring: Keyring | None, keys: set[str] | None = None
) -> tuple[int, Piece | None]:
    """Check that the archive has the `wanted` transactions, and that their files exist.

    Returns the size of the largest transaction in those files, and the manifest of the last file. Their keys are added
    to `keys`.

    Raises:
        DamagedArchive: A manifest cannot be read, or a file is missing or has the wrong size.
        StepError: A piece's key is not in the keyring, or its manifest was modified.
    """
    missing, largest, last = wanted, 0, None
    with closing(stored_pieces(archive, numbers, wanted)) as pieces:
        for piece, is_stored in pieces:
            cipher_of(piece, keyring)
            if keys is not None:
                keys.add(piece.key)
            if is_stored:
                missing, largest, last = missing - piece.gtids, max(largest, piece.largest), piece
    if missing:
        raise DamagedArchive(
            f"The files with {missing} are missing or truncated in {archive.prefix}. Nothing was changed. Restore "
            "them from a copy of the bucket, or choose an earlier target or a later backup."
        )
    return largest, last
