"""Removes the parts of a cluster's binlog archive that no backup needs. It runs after the backups were pruned.

A backup needs all that follows it, so a history is only ever cut at its start. Restores are protected by the lease on
their backup, which keeps that backup. Each removal is recorded in one object before anything is deleted: readers never
meet a half-removed history, and the next run finishes what a killed one began.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta

from steps.binlogs.archive import HISTORY, START, STATUS, Archive, Extent, is_piece_key, piece_number, read_archive
from steps.binlogs.documents import FOLDER, DamagedArchive
from steps.binlogs.spans import belongs_to, gtids_of
from steps.dumps import layout
from steps.dumps.catalog import BACKUP_NAME, Backup, read_catalog
from steps.log import log
from steps.s3.bucket import Bucket, ObjectNotFound
from steps.s3.inventory import StoredObject, abort_upload, delete_objects, list_objects, list_uploads

GRACE = timedelta(days=1)
"""How long an upload may take, an archiver may be silent, and the member that a backup reads may lag."""
TOMBSTONE = "removing"
"""In a history's folder while all of it is being removed."""


@dataclass
class PrunedHistory:
    """What was removed of one history, or would be in a dry run, and why not more."""

    history: str
    reason: str = ""
    objects: int = 0
    uploads: int = 0
    bytes: int = 0


@dataclass
class _Needs:
    """The backups that stay; `pending` has the start times of those whose GTID set is not known."""

    backups: Sequence[Backup]
    pending: dict[str, datetime] = field(default_factory=dict)


def prune_binlogs(
    bucket: Bucket, namespace: str, cluster: str, *, created: datetime | None, dry_run: bool, gone: Collection[str] = ()
) -> list[PrunedHistory]:
    """Prune all histories of a cluster's name.

    Args:
        bucket: the bucket.
        namespace: of the cluster.
        cluster: its name.
        created: when the cluster that has this name now was created; None if there is none.
        dry_run: only count.
        gone: backups that a dry run takes as removed.
    """
    folders = sorted(bucket.folders(f"{FOLDER}/{namespace}/{cluster}/"))
    if not folders:
        return []
    needs, now = _read_needs(bucket, namespace, cluster, gone)
    results = [_Pruner(bucket, f"{namespace}/{cluster}/{one}", now, dry_run).run(needs, created) for one in folders]
    for result in results:
        log("binlogs-pruned", dry_run=dry_run, **vars(result))
    return results


def _read_needs(bucket: Bucket, namespace: str, cluster: str, gone: Collection[str]) -> tuple[_Needs, datetime]:
    catalog = read_catalog(bucket)
    needs = _Needs([one for one in catalog.of(cluster, namespace) if one.name not in gone])
    unfinished = {one.name for one in catalog.unfinished}
    settled = {*gone, *(one.name for one in catalog.backups), *(one.name for one in catalog.unfinished if not one.ours)}
    # By folder, since a backup that finishes while the catalog is read is in none of its lists.
    for name in {*unfinished, *bucket.folders(f"{layout.FOLDER}/")} - settled:
        match = BACKUP_NAME.fullmatch(name)
        if match and match["cluster"] == cluster and (name in unfinished or bucket.keys(layout.backup_prefix(name))):
            with suppress(ValueError):  # digits that are no date: not a name of ours
                needs.pending[name] = datetime.strptime(name, f"{cluster}-%Y%m%d-%H%M%S").replace(tzinfo=UTC)
    return needs, catalog.at


class _Pruner:
    """Prunes one history, a folder of pieces at a time: it may have millions of objects."""

    def __init__(self, bucket: Bucket, name: str, now: datetime, dry_run: bool) -> None:
        self._bucket, self._prefix, self._dry_run = bucket, f"{FOLDER}/{name}/", dry_run
        self._stale_before = now - GRACE
        self._result = PrunedHistory(name)

    def run(self, needs: _Needs, created: datetime | None) -> PrunedHistory:
        try:
            if self._bucket.keys(self._prefix + TOMBSTONE):
                self._remove_all()
            else:
                self._prune(read_archive(self._bucket, self._prefix), needs, created)
        except ObjectNotFound:
            self._result.reason = f"left alone: it has no {HISTORY}"
        except DamagedArchive as error:
            self._result.reason = f"left alone: {error}"
        return self._result

    def _prune(self, archive: Archive, needs: _Needs, created: datetime | None) -> None:
        if archive.prefix != self._prefix:
            raise DamagedArchive(f"it is a copy of {archive.history.name}")
        extent = archive.extent()
        needed = dict(_first_needed_pieces(extent, needs))
        if not needed:
            if (archive.history.ended_by or not archive.history.is_of_cluster(created)) and self._is_silent(extent):
                self._remove_all()
                return
            needed = {"it continues no backup, so only its last day stays": _piece_at(extent, self._stale_before)}
        self._result.reason = min(needed, key=needed.__getitem__)
        start = _readable_predecessor(extent, needed[self._result.reason])
        if start > extent.first.number and not self._dry_run:
            archive.save_start(start)
        self._abort_uploads()
        for objects in self._folders("pieces"):
            self._delete(old := [one for one in objects if piece_number(one.key) < start])
            if len(old) < len(objects):
                break
        for objects in self._folders("files"):
            self._delete(list(self._unused_files(extent, start, objects)))

    def _is_silent(self, extent: Extent) -> bool:
        keys = (self._prefix + STATUS, extent.archive.manifest_key(extent.last.number))
        return all(one.modified < self._stale_before for key in keys for one in list_objects(self._bucket, key))

    def _unused_files(self, extent: Extent, start: int, files: Sequence[StoredObject]) -> Iterator[StoredObject]:
        """Yield the files before `start`, and those whose archiver was killed before it wrote their manifest."""
        files_per_piece = Counter(piece_number(one.key) for one in files)
        for one in files:
            number, stale = piece_number(one.key), one.modified < self._stale_before
            if number < start or (stale and number > extent.last.number):
                yield one
            elif stale and files_per_piece[number] > 1:
                with suppress(DamagedArchive):
                    if extent.archive.piece(number).file != one.key:
                        yield one

    def _remove_all(self) -> None:
        self._result.reason = "its cluster is gone, and it continues no backup"
        if not self._dry_run:
            self._bucket.put(self._prefix + TOMBSTONE, b"")
        for name in (HISTORY, STATUS, START):
            self._delete(list_objects(self._bucket, self._prefix + name))
        self._abort_uploads()
        for kind in ("pieces", "files"):
            for objects in self._folders(kind):
                self._delete(objects)
        if not self._dry_run:
            self._bucket.delete(self._prefix + TOMBSTONE)

    def _folders(self, kind: str) -> Iterator[list[StoredObject]]:
        for folder in sorted(self._bucket.folders(prefix := f"{self._prefix}{kind}/")):
            yield [one for one in list_objects(self._bucket, f"{prefix}{folder}/") if is_piece_key(one.key)]

    def _delete(self, objects: Sequence[StoredObject]) -> None:
        self._result.objects += len(objects)
        self._result.bytes += sum(one.size for one in objects)
        if not self._dry_run:
            delete_objects(self._bucket, (one.key for one in objects))

    def _abort_uploads(self) -> None:
        for upload in list_uploads(self._bucket, self._prefix):
            if upload.begun < self._stale_before:
                self._result.uploads += 1
                if not self._dry_run:
                    abort_upload(self._bucket, upload)


def _first_needed_pieces(extent: Extent, needs: _Needs) -> Iterator[tuple[str, int]]:
    """Yield who needs a history, and from which piece on."""
    history = extent.archive.history
    held = {one.name: gtids_of(one) for one in needs.backups if belongs_to(one, history)}
    if continued := {name: gtids for name, gtids in held.items() if gtids.contains(extent.first.before)}:
        oldest = min(continued, key=lambda name: len(continued[name]))
        first = extent.find(lambda piece: not all(gtids.contains(piece.known) for gtids in continued.values()))
        yield f"backup {oldest} needs the rest", first
    for name, started in needs.pending.items():
        if history.created <= started and (continued or started - GRACE <= extent.complete_until):
            yield f"the unfinished or unreadable backup {name} may need the rest", _piece_at(extent, started - GRACE)


def _piece_at(extent: Extent, time: datetime) -> int:
    return extent.find(lambda piece: piece.newest >= time)


def _readable_predecessor(extent: Extent, number: int) -> int:
    """Return the piece to start with so that `number` follows. Thus the last one stays, which the archiver needs."""
    for candidate in range(number - 1, extent.first.number, -1):
        with suppress(DamagedArchive):
            return extent.archive.piece(candidate).number
    return extent.first.number
