"""Deletes the backups and other objects that a prune plan lists.

The order of deletion ensures that an interruption never leaves a partial backup visible. The step copies
``tiphys.json`` to ``removing/NAME``, deletes ``tiphys.json``, checks again for readers, and then deletes the remaining
objects. The next run finishes any interrupted deletion, also if it belongs to an earlier release. A base therefore
keeps its ``tiphys.json`` until it is certain that no differential needs it.

A full bucket has no room for the copy. An interrupted deletion then leaves an unfinished backup, which a later run
deletes like any other.
"""

from contextlib import suppress
from dataclasses import dataclass, field

from steps.backups.catalog.bases import dependents_of
from steps.backups.catalog.json_head import head_of
from steps.backups.catalog.keep import keep_key, read_keeps
from steps.backups.catalog.leases import REMOVING, active_leases
from steps.backups.catalog.listing import HEAD_BYTES, read_catalog
from steps.backups.catalog.model import UnfinishedBackup
from steps.backups.catalog.origin import OPERATOR_REQUESTS, cluster_of
from steps.backups.catalog.retention import Decision, RetentionRules
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import DONE, INSTANCE, backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.owner import parse_owner
from steps.backups.pruning.ownership import Ownership
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import OpenUpload, abort_upload, delete_objects, server_time
from steps.clients.s3.refusals import optional_write
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable, StorageFull
from steps.core.log import log
from steps.core.timestamps import require_time


@dataclass(frozen=True)
class PrunePlan:
    """The deletions that a prune run will perform.

    Attributes:
        decisions: The decision for each finished backup, newest first.
        sizes: The size of each finished backup, in bytes.
        leftovers: Unfinished backups that were abandoned.
        uploads: Abandoned multipart uploads that do not belong to a backup in `leftovers`.
        objects: Keys of obsolete objects, such as old verification records and expired leases.
        notes: The items that are skipped, each with the reason.
        unprefixed: Names of the finished backups that are stored outside the bucket's prefix.
        unprefixed_objects: Keys of obsolete objects outside the bucket's prefix.
        foreign: The reason why each finished backup that is not ours is kept, by name. These have no decision.
        records: Objects to write before anything is deleted, by key.
        bases: Names of the finished backups that differentials can refer to.
    """

    rules: RetentionRules
    decisions: list[Decision]
    sizes: dict[str, int]
    leftovers: list[UnfinishedBackup] = field(default_factory=list)
    uploads: list[OpenUpload] = field(default_factory=list)
    objects: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    unprefixed: set[str] = field(default_factory=set)
    unprefixed_objects: list[str] = field(default_factory=list)
    foreign: dict[str, str] = field(default_factory=dict)
    records: dict[str, bytes] = field(default_factory=dict)
    bases: set[str] = field(default_factory=set)

    @property
    def removed(self) -> list[str]:
        """Names of the backups to delete, oldest first, so that an interrupted run leaves the newer ones."""
        return [decision.name for decision in reversed(self.decisions) if not decision.keep]

    @property
    def without_binlogs(self) -> list[str]:
        """Names of the backups that stay, but do not hold the binlogs after them."""
        return [decision.name for decision in self.decisions if decision.is_only_requested]


def apply(bucket: Bucket, plan: PrunePlan) -> list[str]:
    """Carry out a prune plan, and return the backups that could not be deleted.

    A backup is kept if it is being read. A backup outside the bucket's key prefix is also kept if S3 denies the
    deletion.

    Raises:
        Temporary: S3 is unavailable. Call this function again to resume.
    """
    for key, content in plan.records.items():
        with optional_write("This run's retention rules and adoptions were not recorded.", (StorageFull,)):
            bucket.put(key, content)
    bases_last = sorted(plan.removed, key=lambda name: name in plan.bases)
    kept = [name for name in bases_last if not remove(bucket, name, unprefixed=name in plan.unprefixed)]
    kept += [leftover.name for leftover in plan.leftovers if not _remove_leftover(bucket, leftover)]
    for upload in plan.uploads:
        abort_upload(bucket, upload)
        log("upload-removed", key=upload.key, begun=upload.begun.isoformat())
    delete_objects(bucket, plan.objects)
    if older := bucket.unprefixed:
        with bucket.tolerating_denial(older, "removed"):
            delete_objects(older, plan.unprefixed_objects)
    return kept


def _layer(bucket: Bucket, unprefixed: bool) -> Bucket:
    return bucket.unprefixed if unprefixed and bucket.unprefixed else bucket.own


def _remove_leftover(bucket: Bucket, leftover: UnfinishedBackup) -> bool:
    layer = _layer(bucket, leftover.unprefixed)
    with bucket.tolerating_denial(layer, "removed"):
        for upload in leftover.uploads:
            abort_upload(layer, upload)
        # Delete `@.json` last. It records the backup's namespace, which is needed to resume an interrupted deletion.
        instance = backup_prefix(leftover.name) + INSTANCE
        delete_objects(layer, (key for key in leftover.keys if key != instance))
        layer.delete(instance)
        layer.delete(f"{OPERATOR_REQUESTS}/{leftover.name}")
        log("leftover-backup-removed", backup=leftover.name, objects=len(leftover.keys), uploads=len(leftover.uploads))
        return True
    return False


def remove(bucket: Bucket, name: str, *, unprefixed: bool = False) -> bool:
    """Delete one backup. Return False if it was kept because it is being read or cannot be accessed."""
    layer = _layer(bucket, unprefixed)
    with bucket.tolerating_denial(layer, "removed"):
        return _remove(bucket, layer, name)
    return False


def _remove(bucket: Bucket, layer: Bucket, name: str) -> bool:
    """Delete a backup from `layer`, which is one of the bucket's two parts: under its key prefix, or outside it.

    A reader's lease on the backup can be stored in either part, so leases are read from the whole `bucket`.
    """
    manifest, marker = backup_prefix(name) + MANIFEST, f"{REMOVING}/{name}"
    if _is_being_read(bucket, name):
        return False
    try:
        content = layer.get(manifest)
    except ObjectNotFound:
        return True  # Another process has already deleted the backup.
    except ObjectUnreadable as error:
        log("removal-skipped", what=f"{name}: {error}")
        return False
    with suppress(StorageFull):
        layer.put(marker, content)
    if head_of(content[:HEAD_BYTES]).get("baseReason") and _is_needed_base(bucket, name):
        layer.delete(marker)
        return False
    layer.delete(manifest)
    if _is_wanted(bucket, name):
        _put_back(layer, name, content)
        return False
    _remove_rest(layer, name)
    return True


def _put_back(layer: Bucket, name: str, manifest: bytes) -> None:
    """Cancel the deletion of a backup that has a new reader."""
    with optional_write(f"{name} is no longer listed, but its files are kept while it is read.", (StorageFull,)):
        layer.put(backup_prefix(name) + MANIFEST, manifest)
        layer.delete(f"{REMOVING}/{name}")


def _remove_rest(bucket: Bucket, name: str) -> None:
    # First delete the files that identify a dump, so that other programs do not treat a partly deleted one as complete.
    for file in (DONE, INSTANCE):
        bucket.delete(backup_prefix(name) + file)
    keys = list(bucket.keys(backup_prefix(name)))
    delete_objects(bucket, keys)
    bucket.delete(f"{REMOVING}/{name}")
    log("backup-removed", backup=name, objects=len(keys) + 3)


def _is_needed_base(bucket: Bucket, name: str) -> bool:
    """Check a base that has its marker, so that no new differential can choose it."""
    # A running differential has a lease until its manifest exists, so read the leases first.
    if _is_being_read(bucket, name):
        return True
    catalog = read_catalog(bucket, cluster_of(name), leftovers=False)
    dependents = [each for base in catalog.backups if base.name == name for each in dependents_of(catalog, base)]
    if dependents:
        log("backup-kept", backup=name, because=[f"base of {', '.join(dependents)}"])
    # If the bucket had no room for the marker, a differential may have started while the catalog was read.
    return bool(dependents) or name in catalog.unreadable or _is_being_read(bucket, name)


def _is_being_read(bucket: Bucket, name: str) -> bool:
    alive, _ = active_leases(bucket, server_time(bucket), name)
    if alive:
        log("backup-kept", backup=name, because=[f"being read by {', '.join(alive[name])}"])
    return bool(alive)


def _is_wanted(bucket: Bucket, name: str) -> bool:
    """Return whether a backup has a reader, or a request to keep it, that the plan did not know."""
    unreadable: set[str] = set()
    keys = bucket.keys(keep_key(name))
    if keys and (read_keeps(bucket, keys, server_time(bucket), unreadable) or unreadable):
        log("backup-kept", backup=name, because=["requested during this run"])
        return True
    return _is_being_read(bucket, name)


def _is_whole(bucket: Bucket, name: str, content: bytes) -> bool:
    """Return whether all files of a backup, except `tiphys.json`, still exist.

    If they do, an interrupted deletion can still be undone for a reader that has started to use the backup.
    """
    sizes = bucket.keys(backup_prefix(name))
    try:
        files = Manifest.parse(content, physical=True).objects
    except InvalidDump:
        return False
    return all(sizes.get(backup_prefix(name) + file) == entry.size for file, entry in files.items())


def finish_removals(bucket: Bucket, cluster: str, namespace: str, dry_run: bool) -> list[str]:
    """Finish the deletions that an earlier run of this installation started, and return the names of those backups."""
    layers = bucket.each_layer(
        REMOVING, lambda layer: _finish_removals(bucket, layer, cluster, namespace, dry_run), "removed"
    )
    return [name for names in layers for name in names]


def _finish_removals(bucket: Bucket, layer: Bucket, cluster: str, namespace: str, dry_run: bool) -> list[str]:
    finished = []
    for marker in layer.keys(f"{REMOVING}/"):
        name = marker.split("/")[1]
        try:
            content = layer.get(marker)
        except ObjectNotFound:
            continue  # A concurrent prune run has already finished this deletion and removed the deletion marker.
        except ObjectUnreadable as error:
            log("removal-skipped", what=f"{name}: {error}")
            continue
        head = head_of(content)
        if (head.get("cluster"), head.get("namespace")) != (cluster, namespace):
            continue
        ownership = Ownership(bucket, read_catalog(bucket, cluster), namespace, cluster)
        begin = require_time(str(head["begin"])) if "begin" in head else None
        if reason := ownership.why_kept(namespace, layer is bucket.unprefixed, parse_owner(head), begin):
            log("removal-skipped", what=f"{name}: its deletion is unfinished, but {reason}")
        elif dry_run:
            log("removal-unfinished", backup=name)
        elif backup_prefix(name) + MANIFEST in layer.keys(backup_prefix(name) + MANIFEST):
            # The backup's manifest still exists, so the interrupted prune run deleted nothing. Cancel the deletion.
            layer.delete(marker)
        elif _is_whole(layer, name, content) and _is_wanted(bucket, name):
            _put_back(layer, name, content)
        else:
            _remove_rest(layer, name)
            finished.append(name)
    return finished
