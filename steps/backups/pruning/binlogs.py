"""Deletes the parts of a cluster's binlog archive that no backup needs. This runs after the backups are pruned.

The archive is stored as numbered segments called pieces, each with a manifest and usually a binlog file. A recovery
needs all transactions after its backup, so only the oldest pieces are deleted. A running restore holds a lease on its
backup, which keeps both the backup and the pieces after it.

Before anything is deleted, a single write to S3 records what will be removed. Readers therefore never see a partly
deleted archive, and the next run can finish an interrupted removal. If the bucket is too full for that write, only the
binlog files and bundles are deleted. The manifests keep the archive valid, and a later run removes them.

An archiver that is killed before it writes a manifest leaves an orphaned file. Pruning does not search for such files,
because that search would get slower as the archive grows. An orphaned file is deleted together with the piece of the
same number.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta

from steps.backups.binlogs.archive.documents import FOLDER, DamagedArchive
from steps.backups.binlogs.archive.layout import HISTORY, START, STATUS, Archive, read_archive
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.origin import cluster_of
from steps.backups.dump_format import layout
from steps.backups.pruning.ownership import Ownership
from steps.backups.pruning.pieces import PieceSearch, objects_of_history, objects_of_pieces
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER as BACKUPS_FOLDER
from steps.clients.s3.inventory import StoredObject, abort_upload, delete_objects, list_objects, list_uploads
from steps.clients.s3.refusals import optional_write
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable, StorageFull
from steps.core.log import Progress, log, progress

GRACE = timedelta(days=1)
"""Safety margin for decisions about which archived binlogs to prune.

It allows for slow uploads, inactive archivers, and replication lag on the member from which a backup is taken.
"""
TOMBSTONE = "removing"
"""Name of the marker object that shows that a whole folder of archived binlogs is being deleted."""


@dataclass
class PrunedHistory:
    """The result of pruning one archived binlog history: the amount deleted, and why the rest is kept.

    In a dry run, the counts say what would be deleted. `first_kept` is 0 if no piece is deleted.
    """

    history: str
    reason: str = ""
    objects: int = 0
    uploads: int = 0
    bytes: int = 0
    first_kept: int = 0


@dataclass
class _Needs:
    """The backups for which binlogs must be kept.

    The GTID set of an unfinished or unreadable backup is unknown, so `pending` records the backup's start time instead.
    """

    backups: Sequence[Backup]
    pending: dict[str, datetime] = field(default_factory=dict)


def prune_binlogs(
    bucket: Bucket,
    namespace: str,
    cluster: str,
    *,
    created: datetime | None,
    dry_run: bool,
    gone: Collection[str] = (),
    ownership: Ownership | None = None,
) -> list[PrunedHistory]:
    """Prune the archived binlogs of every cluster, current or deleted, that has had the name `cluster`.

    Args:
        created: Creation time of the cluster that currently has this name, or None if there is none.
        dry_run: Count the objects without deleting them.
        gone: Backups that need no binlogs, such as those that a dry run treats as already deleted.
        ownership: The ownership from before the backups were pruned. By default it is read from the bucket.
    """
    folders = sorted(bucket.folders(f"{FOLDER}/{namespace}/{cluster}/"))
    if not folders:
        return []
    catalog = read_catalog(bucket, cluster)
    ownership = ownership or Ownership(bucket, catalog, namespace, cluster)
    needs = _read_needs(bucket, catalog, ownership, gone)
    results = [
        _Pruner(bucket, f"{namespace}/{cluster}/{folder}", catalog.at, dry_run).run(needs, created, ownership)
        for folder in folders
    ]
    for result in results:
        log("binlogs-pruned", dry_run=dry_run, **vars(result))
    return results


def _read_needs(bucket: Bucket, catalog: Catalog, ownership: Ownership, gone: Collection[str]) -> _Needs:
    namespace, cluster = ownership.namespace, ownership.cluster
    needs = _Needs([backup for backup in catalog.of(cluster, namespace) if backup.name not in gone])
    unfinished = {backup.name for backup in catalog.unfinished}
    settled = {
        *gone,
        *(backup.name for backup in catalog.backups),
        *(backup.name for backup in catalog.unfinished if not backup.ours),
        *(backup.name for backup in catalog.unfinished if backup.namespace not in ("", namespace)),
        # Ignore abandoned backups that are not ours. They are never removed, so they would pin binlogs forever.
        *(
            backup.name
            for backup in catalog.unfinished
            if catalog.at - backup.newest >= GRACE
            and not ownership.owns(backup.namespace, backup.unprefixed, backup.owner, backup.newest)
        ),
    }
    # Also list the backup folders, because the catalog can miss a backup that finishes while the catalog is being read.
    for name in {*unfinished, *catalog.unreadable, *bucket.own.folders(f"{BACKUPS_FOLDER}/")} - settled:
        if cluster_of(name) == cluster and (name in unfinished or bucket.keys(layout.backup_prefix(name))):
            with suppress(ValueError):  # Ignore a name with an invalid date, because Tiphys did not create it.
                needs.pending[name] = datetime.strptime(name, f"{cluster}-%Y%m%d-%H%M%S").replace(tzinfo=UTC)
    return needs


class _Pruner:
    """Prunes the archived binlogs of one GTID history, both under the bucket's key prefix and outside it."""

    def __init__(self, bucket: Bucket, name: str, now: datetime, dry_run: bool) -> None:
        self._bucket, self._prefix, self._dry_run = bucket, f"{FOLDER}/{name}/", dry_run
        self._stale_before = now - GRACE
        self._result = PrunedHistory(name)

    def run(self, needs: _Needs, created: datetime | None, ownership: Ownership) -> PrunedHistory:
        try:
            if self._bucket.keys(self._prefix + TOMBSTONE):
                # Outside the prefix, the deletion may be another installation's. It is ours if we have the history too.
                is_ours = self._bucket.own.keys(self._prefix + HISTORY) or ownership.record.adopted
                (self._bucket if is_ours else self._bucket.own).each_layer(
                    self._prefix, self._resume_removal, "removed"
                )
            archive = read_archive(self._bucket, self._prefix)
            if reason := ownership.why_history_kept(archive, created):
                self._result.reason = f"skipped: {reason}"
            else:
                self._prune(archive, needs, created)
        except ObjectNotFound:
            self._result.reason = self._result.reason or f"skipped because it has no {HISTORY}"
        except DamagedArchive as error:
            self._result.reason = f"skipped: {error}"
        return self._result

    def _prune(self, archive: Archive, needs: _Needs, created: datetime | None) -> None:
        if archive.prefix != self._prefix:
            raise DamagedArchive(f"it is a copy of {archive.history.name}")
        search = PieceSearch(archive)
        has_ended = archive.history.ended_by or not archive.history.is_of_cluster(created)
        if has_ended and not any(_first_needed_pieces(search, needs)):
            search = PieceSearch(archive, exact=True)
            if not any(_first_needed_pieces(search, needs)) and self._is_silent(search):
                expected = 2 * (search.last_number - search.first.number + 1)
                self._result.first_kept = search.last_number + 1
                archive.bucket.each_layer(self._prefix, lambda layer: self._remove_all(layer, expected), "removed")
                return
        needed = dict(_first_needed_pieces(search, needs)) or {
            "it has no backup to replay on, so only its last day is kept": _piece_at(search, self._stale_before)
        }
        self._result.reason = min(needed, key=needed.__getitem__)
        archive.bucket.each_layer(self._prefix, self._abort_uploads, "removed")
        with self._bucket.tolerating_denial(archive.bucket.holder(self._prefix + HISTORY), "removed"):
            self._truncate(search, needed[self._result.reason])

    def _truncate(self, search: PieceSearch, needed: int) -> None:
        """Delete the archived binlog pieces (segments) that are older than piece `needed - 1`.

        The newest piece is never deleted, because the archiver resumes from it.
        """
        archive, (start, deleted_before) = search.archive, search.start
        kept = search.at_or_before(needed - 1).number
        if kept > search.first.number or (search.damage and needed > kept):
            start = kept
        if start <= deleted_before:
            return
        self._result.first_kept = start
        is_recorded = self._record(lambda: archive.save_start(start, deleted_before))
        expected = 2 * ((start - search.start.piece) or (start - deleted_before))

        def delete_pieces(layer: Bucket) -> None:
            # Outside the bucket's key prefix, start at the first binlog piece, as S3 may have denied earlier deletions.
            numbers = range(0 if layer is self._bucket.unprefixed else deleted_before, start)
            objects = objects_of_pieces(replace(archive, bucket=layer), numbers)
            self._delete(layer, objects if is_recorded else self._without_manifests(objects), expected)

        archive.bucket.each_layer(self._prefix, delete_pieces, "removed")
        if is_recorded:
            self._record(lambda: archive.save_start(start, start))

    def _record(self, write: Callable[[], None]) -> bool:
        """Call `write` unless this is a dry run. Return False if the bucket is full."""
        with optional_write("The archive may list deleted binlogs until it is pruned again.", (StorageFull,)):
            if not self._dry_run:
                write()
            return True
        return False

    def _without_manifests(self, objects: Iterable[StoredObject]) -> Iterator[StoredObject]:
        return (stored for stored in objects if not stored.key.startswith(f"{self._prefix}pieces/"))

    def _is_silent(self, search: PieceSearch) -> bool:
        keys = (self._prefix + STATUS, search.archive.manifest_key(search.last_number))
        bucket = search.archive.bucket
        return all(stored.modified < self._stale_before for key in keys for stored in list_objects(bucket, key))

    def _resume_removal(self, layer: Bucket) -> None:
        if layer.keys(self._prefix + TOMBSTONE):
            self._remove_all(layer)

    def _remove_all(self, layer: Bucket, expected: int = 0) -> None:
        self._result.reason = "no cluster writes this history any more, and it has no backup to replay on"
        if not self._record(lambda: layer.put(self._prefix + TOMBSTONE, b"")):
            self._delete(layer, self._without_manifests(objects_of_history(layer, self._prefix)), expected)
            return
        for name in (HISTORY, STATUS, START):
            self._delete_counted(layer, list_objects(layer, self._prefix + name))
        self._abort_uploads(layer)
        self._delete(layer, objects_of_history(layer, self._prefix), expected)
        if not self._dry_run:
            layer.delete(self._prefix + TOMBSTONE)

    def _delete(self, layer: Bucket, objects: Iterable[StoredObject], expected: int) -> None:
        with progress("binlog objects", expected, "objects") as bar:
            self._delete_counted(layer, objects, bar)

    def _delete_counted(self, layer: Bucket, objects: Iterable[StoredObject], bar: Progress | None = None) -> None:
        before = self._result.objects, self._result.bytes
        try:
            delete_objects(layer, self._counted(objects, bar))
        except ObjectUnreadable:
            self._result.objects, self._result.bytes = before
            raise

    def _counted(self, objects: Iterable[StoredObject], bar: Progress | None = None) -> Iterator[str]:
        """Yield the keys of the objects to delete, and add the objects to the totals. A dry run yields nothing."""
        for stored in objects:
            self._result.objects += 1
            self._result.bytes += stored.size
            if bar:
                bar.advance(1)
            if not self._dry_run:
                yield stored.key

    def _abort_uploads(self, layer: Bucket) -> None:
        for upload in list_uploads(layer, self._prefix):
            if upload.begun < self._stale_before:
                if not self._dry_run:
                    abort_upload(layer, upload)
                self._result.uploads += 1


def _first_needed_pieces(search: PieceSearch, needs: _Needs) -> Iterator[tuple[str, int]]:
    """Yield each reason to keep archived binlogs, with the number of the oldest piece (segment) that it requires."""
    history = search.archive.history
    gtids_by_backup = {backup.name: gtids_of(backup) for backup in needs.backups if belongs_to(backup, history)}
    if continued := {name: gtids for name, gtids in gtids_by_backup.items() if gtids.contains(search.first.before)}:
        oldest = min(continued, key=lambda name: len(continued[name]))
        first = search.find(lambda piece: not all(gtids.contains(piece.known) for gtids in continued.values()))
        yield f"backup {oldest} needs the rest", first
    if search.damage and (older := gtids_by_backup.keys() - continued.keys()):
        yield f"backup {min(older)} may need pieces that cannot be read: {search.damage}", 0
    for name, started in needs.pending.items():
        if history.created <= started and (continued or started - GRACE <= search.complete_until):
            yield f"the unfinished or unreadable backup {name} may need the rest", _piece_at(search, started - GRACE)


def _piece_at(search: PieceSearch, time: datetime) -> int:
    return search.find(lambda piece: piece.newest >= time)
