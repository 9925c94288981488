"""Prunes a mirror by its own rules. Nothing here reads the source, so no deletion is copied."""

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta

from steps.backups.binlogs.archive.documents import DamagedArchive
from steps.backups.binlogs.archive.layout import Archive, archives_of
from steps.backups.catalog.leases import REMOVING, active_leases
from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.model import Backup
from steps.backups.catalog.origin import cluster_of
from steps.backups.catalog.retention import RetentionRules, decide
from steps.backups.catalog.verifications import FAIL, VERIFICATIONS
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.mirror.record import MirrorRecord
from steps.backups.pruning.binlogs import GRACE, PrunedHistory, prune_binlogs
from steps.backups.pruning.candidates import candidates_of
from steps.backups.pruning.ownership import Ownership
from steps.backups.pruning.pieces import objects_of_pieces
from steps.backups.pruning.record import UNKNOWN
from steps.backups.pruning.removal import PrunePlan, apply
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER
from steps.clients.s3.inventory import delete_objects, list_objects, list_uploads
from steps.clients.s3.retry import ObjectNotFound, StorageFull
from steps.runbooks.mirror_backups.buckets import Sides
from steps.runbooks.mirror_backups.history import original_id

MIN_AGE_DAYS = 14
"""Long enough for two weekly verifications, and for a person to notice that the source writes bad backups."""


class Retention:
    """One round of pruning.

    Args:
        verified: The backups whose verdict has not reached the mirror yet.
        damaged: The backups that have lost files, and so must not displace intact ones.
    """

    def __init__(
        self, sides: Sides, record: MirrorRecord, verified: Sequence[str] = (), damaged: Collection[str] = ()
    ) -> None:
        rules = dict(record.retention)
        self._min_age = timedelta(days=rules.pop("min-age-days", MIN_AGE_DAYS))
        self._rules = RetentionRules().with_text(
            " ".join(f"{name}={n}" for name, n in rules.items()), sides.records.key
        )
        self._sides = sides
        self._record = record
        self._verified = verified
        self._damaged = damaged
        self._without_binlogs: list[str] = []
        self._catalog = read_catalog(sides.mirror, sides.cluster, installation="")

    def plan(self) -> PrunePlan:
        sides, catalog = self._sides, self._catalog
        backups = [each for each in catalog.of(sides.cluster, sides.namespace) if self._is_mirrored(each.owner)]
        leases, expired = active_leases(sides.mirror, catalog.at)
        candidates = []
        for backup, candidate in zip(backups, candidates_of(catalog, backups, leases), strict=True):
            arrived = self._arrival(backup)
            is_protected = candidate.read or catalog.at - arrived < self._min_age or backup.name in self._verified
            verdict = FAIL if backup.name in self._damaged else candidate.verdict
            # A backup that claims a time in the future would otherwise stay the newest.
            candidates.append(replace(candidate, moment=min(backup.begin, arrived), read=is_protected, verdict=verdict))
        plan = PrunePlan(self._rules, decide(candidates, self._rules, catalog.at), {})
        plan.bases.update(each.name for each in backups if each.is_base)
        plan.objects.extend(key for key in expired if cluster_of(key.split("/")[1]) == sides.cluster)
        self._add_leftovers(plan)
        return plan

    def _is_mirrored(self, owner: str) -> bool:
        return owner in ("", *self._record.owners)

    def _arrival(self, backup: Backup) -> datetime:
        listed = list_objects(self._sides.mirror, backup_prefix(backup.name) + MANIFEST)
        return min(self._catalog.at, listed[0].modified) if listed else self._catalog.at

    def _add_leftovers(self, plan: PrunePlan) -> None:
        """Add what remains of interrupted copies and deletions."""
        sides, stale_before = self._sides, self._catalog.at - GRACE
        for each in self._catalog.unfinished:
            is_ours = cluster_of(each.name) == sides.cluster and each.namespace in ("", sides.namespace)
            if is_ours and each.ours and self._is_mirrored(each.owner) and each.newest < stale_before:
                plan.leftovers.append(each)
                plan.objects.append(f"{REMOVING}/{each.name}")
        uploads = list_uploads(sides.mirror, f"{FOLDER}/{sides.cluster}-")
        names = {each.name for each in plan.decisions}
        plan.uploads.extend(each for each in uploads if each.begun < stale_before and each.key.split("/")[1] in names)

    def prune_backups(self) -> list[str]:
        """Delete the expired backups, and return their names."""
        plan = self.plan()
        self._without_binlogs = plan.without_binlogs
        unmarked = plan.removed
        with suppress(StorageFull):
            while unmarked:
                self._sides.records.mark_pruned(unmarked[-1])
                unmarked.pop()
        kept = apply(self._sides.mirror, plan)
        for name in unmarked:
            self._sides.records.mark_pruned(name)
        return [name for name in plan.removed if name not in kept]

    def prune_binlogs(self) -> list[PrunedHistory]:
        """Delete the pieces before the oldest backup. They arrived before that backup, or in the first copy."""
        mirror, namespace, cluster = self._sides.mirror, self._sides.namespace, self._sides.cluster
        try:
            before = archives_of(mirror, namespace, cluster)
        except DamagedArchive:
            return []  # The audit reports a history.json that it cannot restore.
        is_new = self._min_age and self._catalog.at - self._record.created < self._min_age
        if is_new or not before:
            return []
        newest = before[0].history
        ownership = Ownership(mirror, self._catalog, namespace, cluster, [UNKNOWN, *self._record.owners])
        created = newest.cluster_created or newest.created
        results = prune_binlogs(
            mirror, namespace, cluster, created=created, dry_run=False, gone=self._without_binlogs, ownership=ownership
        )
        after = archives_of(mirror, namespace, cluster)
        for name in {original_id(each.history) for each in before} - {original_id(each.history) for each in after}:
            self._sides.records.mark_pruned(name)
        for archive in after:
            _prune_files_of_continuation(archive)
        return results


def _prune_files_of_continuation(archive: Archive) -> None:
    original, _, first = archive.history.id.partition(".")
    if first and (numbers := range(int(first), archive.start().piece)):
        holder = Archive(archive.bucket, replace(archive.history, id=original))
        keys = (each.key for each in objects_of_pieces(holder, numbers))
        delete_objects(archive.bucket, (key for key in keys if key.startswith(f"{holder.prefix}files/")))


def deliver_verdicts(pending: Bucket, sides: Sides) -> list[str]:
    """Move the results of `verify-backup from-bucket` into the mirror. Return the backups of those that do not fit."""
    undelivered = []
    for key in pending.keys(f"{VERIFICATIONS}/{sides.cluster}-"):
        try:
            with suppress(ObjectNotFound):  # A concurrent run has moved it.
                sides.mirror.put(key, pending.get(key))
            pending.delete(key)
        except StorageFull:
            undelivered.append(key.split("/")[1])
    return undelivered
