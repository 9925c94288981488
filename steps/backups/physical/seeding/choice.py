"""Decides whether `restore create=true` uses a physical backup, and builds the cluster for it."""

from dataclasses import dataclass, field, replace

from steps.backups.catalog.listing import parse_backup, read_catalog, read_head
from steps.backups.catalog.model import Backup
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import S3Source
from steps.backups.like import sized_like, source_for
from steps.backups.physical.seeding.requirements import mycnf_of, refusal, version_of
from steps.backups.physical.seeding.seed import obstacles, seeded_from
from steps.backups.physical.stored import PhysicalBackup
from steps.backups.restore_role import RestoreRole
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.build import build_cluster
from steps.cluster.model.spec.copy import spec_for
from steps.cluster.model.spec.innodbcluster import ClusterRequest
from steps.cluster.model.spec.profiles import read_profiles
from steps.cluster.model.spec.source import SourceSpec
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log

FINISHED_ANNOTATION = "tiphys.dev/restored-by"
"""InnoDBCluster annotation with the name of the run that finished restoring a physical backup into the cluster."""


def open_backup(bucket: Bucket, name: str) -> PhysicalBackup:
    return PhysicalBackup(S3Source(bucket, backup_prefix(name)))


def unfinished_backup(cluster: Cluster | None, workflow: str = "") -> str:
    """Return the name of the physical backup that is being restored into a cluster, or an empty string.

    If the restore has finished, the name is returned only if `workflow` is the run that finished it.
    """
    finished_by = cluster.annotations.get(FINISHED_ANNOTATION) if cluster else None
    return seeded_from(cluster) if not finished_by or finished_by == workflow else ""


def check_same_backup(bucket: Bucket, cluster: str, begun: str, backup: str, source: tuple[str, str]) -> None:
    """Raise Refused if the `backup` parameter does not match `begun`, the backup of the cluster's unfinished restore.

    Args:
        source: The namespace and the name of the cluster that `latest` refers to.
    """
    if backup == begun:
        return
    reason = f"{cluster} has an unfinished restore of {begun}"
    if backup == "latest":
        found = parse_backup(begun, read_head(bucket, begun))
        if (found.namespace, found.cluster) == source:
            return
        reason += f", which is a backup of {found.namespace}/{found.cluster} and not of {'/'.join(source)}"
    raise Refused.because([f"{reason}. Set backup={begun} without from-cluster, or use a new name"])


@dataclass
class NewCluster:
    """The cluster that a restore is asked to create.

    Attributes:
        needs_dump: Reasons why the request requires a dump instead of a physical backup.
    """

    kube: Kube
    bucket: Bucket
    name: str
    wanted: ClusterRequest
    like: str | None
    needs_dump: list[str] = field(default_factory=list)
    role: RestoreRole = RestoreRole.COPY

    def plan(self, backup: PhysicalBackup) -> tuple[ClusterRequest, SourceSpec | None]:
        """Return the cluster request, completed with the backup's version and settings.

        Also return the cluster spec that the `like` parameter selects, or None if `like` is not set.
        """
        manifest = backup.manifest
        source = None
        if self.like:
            source = source_for(
                ClusterHandle(self.kube, self.name), self.like, backup.source, manifest.name, role=self.role
            )
        copied = spec_for(source, self.name)[0].get("mycnf", "") if source else ""
        wanted = sized_like(source, self.wanted) if source else self.wanted
        mycnf = mycnf_of(manifest, wanted.mycnf, copied)
        return replace(wanted, version=version_of(manifest, wanted.version), mycnf=mycnf), source

    def check(self, backup: Backup) -> None:
        """Raise StepError if the requested cluster cannot be created from this physical backup."""
        reasons, existing = list(self.needs_dump), self.kube.find_cluster(self.name)
        if existing and unfinished_backup(existing) != backup.name:
            reasons.append(f"InnoDBCluster {self.name} already exists")
        if not (reasons or existing):
            opened = open_backup(self.bucket, backup.name)
            wanted, source = self.plan(opened)
            resource = build_cluster(self.name, wanted, read_profiles(self.kube, wanted.profile), source)
            reasons = obstacles(self.kube, opened, resource)
        if reasons:
            raise refusal(backup.name, reasons)

    def accepts(self, backup: Backup) -> bool:
        """Return whether `backup=latest` may choose this physical backup. If not, log the reason."""
        try:
            self.check(backup)
        except Temporary:
            raise
        except StepError as error:
            log("backup-passed-over", backup=backup.name, why=str(error))
            return False
        return True

    def candidates(self, backup: str, source_cluster: str, source_namespace: str = "") -> list[Backup]:
        """Return the backups that the parameter `backup` may refer to, newest first.

        Raises:
            StepError: Only physical backups match, and none of them can be restored into the requested cluster.
        """
        if backup == "latest":
            found = read_catalog(self.bucket, source_cluster, leftovers=False).latest(
                source_cluster, source_namespace or self.kube.namespace, physical=True
            )
        else:
            try:
                found = [parse_backup(backup, read_head(self.bucket, backup))]
            except Temporary:
                raise
            except StepError:
                # The name may refer to another tool's dump, so let the caller's search for dumps report the error.
                return []
        usable = [item for item in found if not item.physical or (backup == "latest" and self.accepts(item))]
        if found and not usable:
            self.check(found[0])
        return usable or found[:1]
