"""The `like` parameter, which selects the cluster or backup whose spec a new cluster copies."""

from dataclasses import replace

from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.source import S3Source, Source, read_all
from steps.backups.dump_format.source_settings import SourceSettings
from steps.backups.loading.settings_plan import unapplied_settings
from steps.backups.restore_role import RestoreRole
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import ENVIRONMENT_LABEL
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.copy import without_production, without_selected_labels
from steps.cluster.model.spec.innodbcluster import DEFAULT_REQUEST, ClusterRequest
from steps.cluster.model.spec.references import excessive_access
from steps.cluster.model.spec.source import SourceSpec, invalid_paths
from steps.core.declare import option
from steps.core.documents import lookup
from steps.core.errors import BadParameters, Refused
from steps.core.log import log
from steps.core.parameters import CLUSTER_NAME

BACKUP = "backup"
LIKE_ANNOTATION = "tiphys.dev/like"
"""Annotation that names the cluster whose spec was copied."""
SERVERS_ANNOTATION = "tiphys.dev/restore-servers"
"""Annotation with the number of servers that the cluster will have at the end of the restore.

The spec may have a lower number, because a restore can start with one server and clone the others after the load.
"""

like = option(
    "--like",
    type=CLUSTER_NAME,
    default=None,
    help="Name of a cluster whose settings the new cluster copies, or `backup` to copy the settings that are stored in "
    "the backup. The settings are storage, resources, mycnf, TLS, placement, service account and size, and the "
    "backup's persisted variables. Other parameters override them. If empty, it is `backup` for a successor.",
)


def source_for(cluster: ClusterHandle, like: str, dump: Source, backup: str, *, role: RestoreRole) -> SourceSpec:
    """Return the part of `read_source` that a new cluster in this role may take."""
    source = read_source(cluster.kube, like, dump, backup)
    if role is RestoreRole.COPY:
        source = without_production(source)
    elif role is RestoreRole.SUCCESSOR:
        source = _with_present_environment(cluster.kube, source)
    takes_clients = role is not RestoreRole.COPY and cluster.kube.find_cluster(source.name) is None
    if takes_clients:
        return source
    selectors = [lookup(service, "spec", "selector") or {} for service in cluster.kube.all("services")]
    return without_selected_labels(source, cluster.name, selectors)


def _with_present_environment(kube: Kube, source: SourceSpec) -> SourceSpec:
    """A source may have become production after its backup."""
    environment = present_state(kube, source.name).labels.get(ENVIRONMENT_LABEL, "")
    return replace(source, environment=environment) if is_production({ENVIRONMENT_LABEL: environment}) else source


def present_state(kube: Kube, name: str) -> Cluster:
    """Return a cluster with its declared settings. If it is gone, the result has only those."""
    return with_declared(kube, kube.find_cluster(name) or Cluster(metadata={"name": name}))


def read_manifest(bucket: Bucket, backup: str) -> Manifest:
    return Manifest.parse(read_all(S3Source(bucket, backup_prefix(backup)), MANIFEST), physical=True)


def stored_spec(bucket: Bucket, backup: str) -> SourceSpec | None:
    """Return the InnoDBCluster that a backup of Tiphys records, or None if it has no valid one."""
    document = read_manifest(bucket, backup).cluster_spec
    return None if any(invalid_paths(document)) else SourceSpec.parse(document, backup)


def read_source(kube: Kube, like: str, dump: Source, backup: str) -> SourceSpec:
    """Return the InnoDBCluster spec to copy, from the cluster named by `like` or from the backup if `like=backup`.

    Raises:
        BadParameters: The cluster does not exist, or the backup has no valid spec.
        Refused: The backup is not authenticated, and its spec grants more access than a database needs.
    """
    if like != BACKUP:
        if (cluster := kube.find_cluster(like)) is None:
            raise BadParameters(
                f"like={like}: there is no InnoDBCluster {like} in namespace {kube.namespace}. Name an existing "
                "cluster, or set like=backup to use the spec that is stored in the backup."
            )
        return SourceSpec.of(with_declared(kube, cluster, strict=True))
    manifest = Manifest.parse(read_all(dump, MANIFEST), physical=True) if MANIFEST in dump.files() else None
    if manifest is None or manifest.cluster_spec is None:
        raise BadParameters(
            f"like=backup: {backup} does not contain an InnoDBCluster spec, because an older version of Tiphys or "
            "another tool created it. Set like to the name of an existing cluster, or omit like and set storage and "
            "mycnf."
        )
    source = SourceSpec.parse(manifest.cluster_spec, backup)
    if not manifest.encryption and (access := excessive_access(source.spec)):
        raise Refused(
            f"The InnoDBCluster spec in {backup} has {', '.join(access)}, which could give its pods privileged access. "
            "Such a spec is accepted only from an encrypted backup, because anyone who can write to the bucket can "
            "change an unencrypted backup. Nothing was created. Create the InnoDBCluster yourself and restore into it "
            "without create, or set like to an existing cluster."
        )
    return source


def report_unapplied(cluster: str, source: SourceSettings, given: str, copied: str = "") -> list[str]:
    """Warn about the source's persisted variables that a new cluster will lack, and return them for `not-copied`."""
    lacks = unapplied_settings(source, given, copied)
    if lacks:
        settings = "; ".join(name if value is None else f"{name}={value}" for name, value in lacks.items())
        log(
            "warning-given",
            message=f"{cluster} will lack these settings, which its source had from SET PERSIST: {settings}. Apply "
            "those that you need with set-config before clients connect, or set like=backup.",
        )
    return [f"persisted[{name}]" for name in lacks]


def sized_like(source: SourceSpec, request: ClusterRequest) -> ClusterRequest:
    """Return `request` with the server count, Router count and volume size of the source cluster.

    A given count or size is kept. With a profile, `build_cluster` decides the size.
    """
    copies_storage = not request.overrides_storage and not request.profile
    return replace(
        request,
        servers=request.servers if request.overrides_servers else source.servers,
        routers=request.routers if request.overrides_routers else min(source.routers, 9),
        storage=(source.storage or DEFAULT_REQUEST.storage) if copies_storage else request.storage,
    )


def earlier_copy(existing: Cluster) -> SourceSpec:
    """Return the spec of a cluster that an interrupted restore created.

    The spec's `instances` is raised to the number of servers that the cluster should have after the restore.

    Raises:
        Refused: The cluster was not created with `like`.
    """
    source = SourceSpec.of(existing)
    if not (servers := planned_servers(existing)):
        raise Refused(
            f"InnoDBCluster {source.name} already exists, and like applies only to a new cluster. Nothing was "
            "changed. Choose a new name, or omit like to restore into the cluster as it is."
        )
    return replace(source, spec={**source.spec, "instances": max(servers, source.servers)}, omitted=())


def planned_servers(cluster: Cluster) -> int:
    """Return the number of servers that a cluster will have after its restore, or 0 if `like` did not create it."""
    text = str(cluster.annotations.get(SERVERS_ANNOTATION))
    return int(text) if text in set("123456789") else 0
