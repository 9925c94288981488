"""The catalog and its entries. Other packages import them from `listing`, which reads them from a bucket."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from steps.backups.catalog.keep import Keep
from steps.backups.catalog.verifications import FAIL, PASS, Verification
from steps.backups.dump_format import freshness
from steps.backups.dump_format.manifest import PHYSICAL, BaseReference
from steps.clients.s3.inventory import OpenUpload


@dataclass(frozen=True)
class Backup:
    """A finished backup.

    Attributes:
        name: Name of the backup's folder.
        begin: Time of the snapshot.
        rows: Total row count, or None if it was not recorded.
        size: Total size of all objects, in bytes.
        method: Backup method: tiphys, operator or physical.
        encryption: Encryption parameters, or None if the backup is not encrypted.
        gtid_executed: GTID set of the snapshot. A physical backup contains these transactions, and possibly later ones
            up to `gtid_after`.
        verification: Latest verification, or None if there is none.
        include: Include patterns, or empty if the backup was not limited.
        omitted: Broken views that were left out.
        verification_unreadable: Whether S3 refused to return a verification record, so the verdict may be wrong.
        unprefixed: Whether the backup is stored outside the bucket's prefix.
        owner: ID of the installation that made the backup, or an empty string if it is unknown.
        foreign: Whether `latest` skips the backup, because it may be another installation's and the cluster has backups
            that are more likely ours.
        diverged: Whether the backup was taken from one of several members that had different data.
        server: UUID of the source server.
        is_base: Whether differentials can refer to this backup.
        base: The base that a differential needs.
        base_problem: What is wrong with that base, such as "lacks files", or an empty string.
        complete_until: See `Manifest`.
        keep: The unexpired request to keep the backup, if there is one.
        is_released: Whether a person has ended its protection as a backup of an earlier cluster or an idle group.
    """

    name: str
    cluster: str
    namespace: str
    begin: datetime
    end: datetime
    rows: int | None
    size: int
    method: str
    encryption: Mapping[str, Any] | None
    server_version: str
    gtid_executed: str
    verification: Verification | None = None
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    omitted: tuple[str, ...] = ()
    verification_unreadable: bool = False
    unprefixed: bool = False
    gtid_after: str = ""
    owner: str = ""
    foreign: bool = False
    diverged: bool = False
    pod: str = ""
    server: str = ""
    is_base: bool = False
    base: BaseReference | None = None
    base_problem: str = ""
    complete_until: datetime | None = None
    keep: Keep | None = None
    is_released: bool = False

    @property
    def data_time(self) -> datetime:
        """The time of the data, from which the backup's age is counted."""
        return freshness.data_time(self.begin, self.complete_until)

    @property
    def physical(self) -> bool:
        return self.method == PHYSICAL

    @property
    def standalone_size(self) -> int:
        """The size, or for a differential that of its base, which estimates the size of the next base."""
        return self.base.size if self.base else self.size

    def name_in(self, namespace: str) -> str:
        """Return the name for a message in `namespace`, with the backup's own namespace if that differs."""
        return self.name if self.namespace == namespace else f"{self.name} (namespace {self.namespace})"

    def describe_base_problem(self) -> str:
        return f"{self.name} needs the base {self.base.name}, which {self.base_problem}" if self.base else ""

    @property
    def selection(self) -> str:
        """The include and exclude patterns as ``name=value`` text, or an empty string for a full backup."""
        parts = {"include": self.include, "exclude": self.exclude}
        return " ".join(f"{name}={','.join(sorted(patterns))}" for name, patterns in parts.items() if patterns)

    @property
    def verdict(self) -> str:
        """Whether the latest verification found the backup intact: PASS, FAIL, or empty if that is unknown.

        A differential whose base has a problem counts as failed.
        """
        if self.base_problem:
            return FAIL
        verification = self.verification
        if (
            verification is None
            or (verification.verdict == PASS and not verification.full)
            or (verification.verdict == FAIL and verification.sound)
        ):
            return ""
        return verification.verdict


@dataclass(frozen=True)
class UnfinishedBackup:
    """A folder without tiphys.json: a running or interrupted backup, or a dump made by another tool.

    Attributes:
        newest: Time of the most recent object or upload.
        size: Total size of the objects, in bytes.
        keys: Keys of the objects.
        uploads: Incomplete multipart uploads.
        ours: Whether Tiphys started the backup. Other dumps by MySQL Shell or the operator must not be deleted.
        namespace: Namespace that started the backup, or an empty string if it is unknown.
        unprefixed: Whether the backup is stored outside the bucket's prefix.
        owner: ID of the installation that started the backup, or an empty string if it is unknown.
    """

    name: str
    newest: datetime
    size: int
    keys: tuple[str, ...] = ()
    uploads: tuple[OpenUpload, ...] = ()
    ours: bool = True
    namespace: str = ""
    unprefixed: bool = False
    owner: str = ""


@dataclass(frozen=True)
class Catalog:
    """The backups in a bucket.

    Attributes:
        at: Time of the listing, according to the S3 server.
        backups: Finished backups, newest snapshot first.
        unfinished: Unfinished backups, newest first.
        unreadable: Error by backup name for each tiphys.json that is damaged, archived, access-denied or too new.
        installation: ID of our installation, or an empty string if it is unknown.
        incomplete: Names of the backups that a health check has found to lack files.
        refuses_plain: Whether the installation uses a key, so that an unencrypted backup does not count as a good one.
        cluster: The name of the only cluster whose backups were read, in any namespace, or empty for all clusters.
    """

    at: datetime
    backups: list[Backup]
    unfinished: list[UnfinishedBackup] = field(default_factory=list)
    unreadable: dict[str, str] = field(default_factory=dict)
    installation: str = ""
    incomplete: frozenset[str] = frozenset()
    refuses_plain: bool = False
    cluster: str = ""

    def is_refused(self, backup: Backup) -> bool:
        return self.refuses_plain and not backup.encryption

    def of(self, cluster: str, namespace: str) -> list[Backup]:
        """Return the finished backups of one cluster, newest snapshot first."""
        return [backup for backup in self.backups if (backup.cluster, backup.namespace) == (cluster, namespace)]

    def eligible(self, cluster: str, namespace: str, *, physical: bool) -> list[Backup]:
        """Return the backups of a cluster that `latest` considers, including damaged and partial ones."""
        backups = [backup for backup in self.of(cluster, namespace) if not (backup.foreign or backup.diverged)]
        return [backup for backup in backups if (physical or not backup.physical) and not self.is_refused(backup)]

    def latest(self, cluster: str, namespace: str, *, physical: bool = False) -> list[Backup]:
        """Return the backups of a cluster that `backup=latest` may choose from.

        Partial backups (made with `include`) are returned only if the cluster has no full backup. Physical backups are
        returned only if `physical` is true. Backups of other installations are returned only if ours has none.
        Refused backups, backups of diverged members, and differentials whose base has a problem, are never returned.
        """
        backups = [each for each in self.eligible(cluster, namespace, physical=physical) if not each.base_problem]
        return [backup for backup in backups if not backup.include] or backups
