"""Decides which backups, binlog histories and verification records a prune run may delete.

Other namespaces can use the same cluster name, and other Kubernetes clusters can also use the same namespace name.
"""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property

from steps.backups.binlogs.archive.documents import FOLDER as BINLOGS
from steps.backups.binlogs.archive.documents import DamagedArchive
from steps.backups.binlogs.archive.installations import history_name_of
from steps.backups.binlogs.archive.layout import HISTORY, STATUS, Archive, read_archive
from steps.backups.catalog.listing import whole_catalog
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.shared_ca import is_ca_shared, own_backups
from steps.backups.documents import InvalidDump, loads
from steps.backups.mirror.record import MirrorRecords
from steps.backups.pruning.record import UNKNOWN, PruneRecord, read_records
from steps.clients.kube.installation import ca_part
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_objects
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable


@dataclass
class Ownership:
    """The ownership of one cluster's data.

    Attributes:
        adopt: IDs of the installations whose data this run adopts. It can include `UNKNOWN`.
        annotation: The cluster's current retention annotation, or None if the cluster does not exist.
    """

    bucket: Bucket
    catalog: Catalog
    namespace: str
    cluster: str
    adopt: Collection[str] = ()
    annotation: str | None = ""

    def owns(self, recorded_namespace: str, unprefixed: bool, owner: str = "", written: datetime | None = None) -> bool:
        """Return whether a backup or a verification record belongs to this namespace and installation."""
        return not self.why_kept(recorded_namespace, unprefixed, owner, written)

    def why_kept(
        self, recorded_namespace: str, unprefixed: bool, owner: str = "", written: datetime | None = None
    ) -> str:
        """Return why an item is not ours and how to adopt it, or an empty string if it is ours.

        Earlier versions of Tiphys did not record the namespace. An item without one belongs to this namespace only if
        it is under the bucket's key prefix, and no other namespace has data there.
        """
        if recorded_namespace != self.namespace and (recorded_namespace or unprefixed or self._is_shared):
            return "it may belong to another namespace"
        if (owner and owner in self._our_ids) or self._is_adopted(owner, written):
            return ""
        if unprefixed:
            reason = f"it is outside {self.bucket.prefix} and its owner is {owner or UNKNOWN}"
        elif owner in self._mirrored_owners:
            reason = f"it belongs to a mirror of installation {owner or UNKNOWN}, which has its own retention"
        elif owner in self._rivals:
            reason = f"its owner is {owner or UNKNOWN}, {self._rivals[owner]}"
        elif owner and owner == ca_part(self.catalog.installation):
            reason = f"its owner is {owner}, which several installations with the same CA have used as their ID"
        elif not owner and self._rivals:
            reason = f"its owner is unknown, and installation {min(self._rivals)} has used the same location"
        else:
            return ""
        return f"{reason}. If no other installation needs it, run prune-backups with adopt={owner or UNKNOWN}"

    def why_backup_kept(self, backup: Backup) -> str:
        if backup.name in self._our_backups:
            return ""
        return self.why_kept(backup.namespace, backup.unprefixed, backup.owner, backup.begin)

    def why_history_kept(self, archive: Archive, created: datetime | None) -> str:
        """Return why a binlog history is not ours, or an empty string if it is.

        A history records no owner, so its backups decide. Our archiver's history.json under the prefix also covers the
        pieces that the history had before the prefix was set.

        Args:
            created: Creation time of our cluster, or None if it does not exist.
        """
        history = archive.history
        backups = [backup for backup in self._backups if self._histories[backup.name] == history.name]
        for backup in backups:
            if reason := self.why_backup_kept(backup):
                return f"backup {backup.name} belongs to it, and is not ours: {reason}"
        unprefixed = self.bucket.holder(archive.prefix + HISTORY) is self.bucket.unprefixed
        adopted = any(history.created <= at for at in self.record.adopted.values())
        if adopted or (not unprefixed and (backups or history.is_of_cluster(created))):
            return ""
        return self.why_kept(self.namespace, unprefixed, written=history.created)

    def owns_record(self, layer: Bucket, key: str, written: datetime | None = None) -> bool:
        """Return whether a verification record belongs to this namespace and installation."""
        recorded = ""
        with suppress(ObjectNotFound, ObjectUnreadable, InvalidDump):
            recorded = str(loads(key, layer.get(key)).get("namespace") or "")
        return self.owns(recorded, layer is self.bucket.unprefixed, written=written)

    @cached_property
    def last_record(self) -> PruneRecord | None:
        """The record of our last run. It can be outside a prefix that was set since then, or have a shorter ID."""
        us = self.catalog.installation
        records = self._records
        if us and us not in records and self.bucket.unprefixed:
            records = read_records(self.bucket, self.namespace, self.cluster)
        return records.get(us or UNKNOWN) or records.get(ca_part(us))

    @cached_property
    def record(self) -> PruneRecord:
        """The record of this run."""
        now = self.catalog.at
        last = self.last_record or PruneRecord(self.annotation, now, {})
        adopted = last.adopted | dict.fromkeys(self.adopt, now)
        return PruneRecord(self.annotation or last.annotation, now, adopted, self._shares_ca)

    def _is_adopted(self, owner: str, written: datetime | None) -> bool:
        adopted = self.record.adopted.get(owner or UNKNOWN)
        return adopted is not None and (written or self.catalog.at) <= adopted

    @cached_property
    def _mirrored_owners(self) -> list[str]:
        """The installations whose backups of a cluster with this name were pushed here."""
        mirror = MirrorRecords(self.bucket.own, self.namespace, self.cluster).read() if self.cluster else None
        return ["", *mirror.owners] if mirror else []

    @cached_property
    def _records(self) -> dict[str, PruneRecord]:
        return read_records(self.bucket.own, self.namespace, self.cluster)

    @cached_property
    def _backups(self) -> list[Backup]:
        return self.catalog.of(self.cluster, self.namespace)

    @cached_property
    def _shares_ca(self) -> bool:
        """Whether another installation with our CA has used this name. The record outlives the evidence."""
        if self.last_record and self.last_record.shares_ca:
            return True
        writers = [
            *self._records,
            *(each.owner for each in self.catalog.unfinished if each.namespace == self.namespace),
        ]
        return is_ca_shared(self._backups, self.catalog.installation, writers)

    @cached_property
    def _our_ids(self) -> set[str]:
        us = self.catalog.installation
        return {us} if self._shares_ca else {us, ca_part(us)}

    @cached_property
    def _our_backups(self) -> dict[str, Backup]:
        backups = own_backups(self._backups, self.catalog.installation, shares_ca=self._shares_ca)
        return {backup.name: backup for backup in backups}

    @cached_property
    def _histories(self) -> dict[str, str]:
        """The name of each backup's binlog history, by backup name."""
        archives = []
        for folder in self.bucket.folders(prefix := f"{BINLOGS}/{self.namespace}/{self.cluster}/"):
            with suppress(ObjectNotFound, DamagedArchive):
                archives.append(read_archive(self.bucket, f"{prefix}{folder}/"))
        archives.sort(key=lambda archive: archive.history.created, reverse=True)
        return {backup.name: history_name_of(backup, archives) for backup in self._backups}

    @cached_property
    def _rivals(self) -> dict[str, str]:
        """The other installations under our prefix that are not adopted, however long they have been silent."""
        return {
            owner: f"which last wrote on {written:%Y-%m-%d}"
            for owner, written in self._last_writes().items()
            if not self._is_adopted(owner, written)
        }

    def _last_writes(self) -> dict[str, datetime]:
        """Return the time at which each other installation last wrote a backup, a binlog status or a prune record."""
        us = self.catalog.installation
        others = [backup for backup in self._backups if backup.name not in self._our_backups and not backup.unprefixed]
        # A backup without an owner that is newer than one of ours comes from an installation of an older release.
        first = min((backup.begin for backup in self._our_backups.values()), default=None)
        writes = [(backup.owner, backup.begin) for backup in others if backup.owner or (first and backup.begin > first)]
        not_rivals = (us, ca_part(us), UNKNOWN)
        writes += [(owner, record.written) for owner, record in self._records.items() if owner not in not_rivals]
        writes += [
            (backup.owner, backup.newest)
            for backup in self.catalog.unfinished
            if backup.owner not in ("", *self._our_ids) and backup.namespace == self.namespace and not backup.unprefixed
        ]
        for owner, name in {(backup.owner, self._histories[backup.name]) for backup in others if backup.owner}:
            if name and not any(self._histories[ours] == name for ours in self._our_backups):
                writes += [(owner, item.modified) for item in list_objects(self.bucket, f"{BINLOGS}/{name}/{STATUS}")]
        return dict(sorted(writes))

    @cached_property
    def _is_shared(self) -> bool:
        catalog = whole_catalog(self.bucket, self.catalog)
        namespaces = {
            *(backup.namespace for backup in catalog.backups if not backup.unprefixed),
            *(backup.namespace for backup in catalog.unfinished if not backup.unprefixed),
            *self.bucket.own.folders(f"{BINLOGS}/"),
        }
        return bool(namespaces - {"", self.namespace})
