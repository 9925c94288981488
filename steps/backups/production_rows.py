"""Decides whether a load from the bucket would copy the rows of a production cluster into another cluster."""

from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.model import Backup
from steps.backups.catalog.origin import cluster_of
from steps.backups.documents import InvalidDump
from steps.backups.like import stored_spec
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable
from steps.cluster.model.client import CLUSTERS, Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import ENVIRONMENT_LABEL, PRODUCTION_ROWS_ANNOTATION
from steps.cluster.model.policy.declared import read_declarations, with_declared
from steps.cluster.model.policy.production import is_production
from steps.cluster.model.resource import Cluster


def unmasked_copy(kube: Kube, bucket: Bucket, backup: str, origin: str, destination: str) -> str:
    """The hazard of loading a backup without masks (see :mod:`steps.cluster.model.policy.event_hazards`).

    Every backup of the source counts, and not only the one that is loaded. One from before the cluster was labelled has
    the same rows, and a replay of binlogs adds later ones.

    Args:
        backup: The name of a backup, or `latest`.
        origin: The cluster that `latest` refers to.
    """
    catalog = read_catalog(bucket, origin if backup == "latest" else cluster_of(backup), leftovers=False)
    if backup == "latest":
        namespace, source = kube.namespace, origin
    elif named := next((each for each in catalog.backups if each.name == backup), None):
        namespace, source = named.namespace, named.cluster
    else:
        return f"copy unmasked rows of an unknown cluster from {backup} into {destination}"
    backups = catalog.of(source, namespace)
    if namespace == kube.namespace:
        is_disclosed = _discloses_local_cluster(kube, bucket, backups, source, destination)
    else:
        is_disclosed = any(_says_production(bucket, each) is not False for each in backups)
    return f"copy unmasked rows of {source}, which may be production data, into {destination}" if is_disclosed else ""


def mark_production_rows(destination: ClusterHandle, bucket: Bucket, backup: Backup) -> None:
    """Record that a cluster gets the unmasked rows of production, so that a copy of the copy needs an approval too."""
    kube = destination.kube
    live = kube.find_cluster(backup.cluster) if backup.namespace == kube.namespace else None
    if (live and _has_production_rows(with_declared(kube, live))) or _says_production(bucket, backup):
        kube.annotate(CLUSTERS, destination.name, {PRODUCTION_ROWS_ANNOTATION: backup.cluster})


def _has_production_rows(cluster: Cluster) -> bool:
    return is_production(cluster.labels) or PRODUCTION_ROWS_ANNOTATION in cluster.annotations


def _discloses_local_cluster(kube: Kube, bucket: Bucket, backups: list[Backup], source: str, destination: str) -> bool:
    live = kube.find_cluster(source)
    declarations = read_declarations(kube)
    is_labelled = _has_production_rows(declarations.apply(live or Cluster(metadata={"name": source})))
    if live and source == destination:
        if is_labelled:
            return False
        # Anyone with a token can create a cluster with the name of one that is gone.
        backups = [each for each in backups if not _is_backup_of(live, each)]
    if backups and (is_labelled or declarations.problem(source)):
        return True
    for backup in backups:
        recorded = _says_production(bucket, backup)
        is_unknown = recorded is None and not (live and _is_backup_of(live, backup))
        if recorded or is_unknown:
            return True
    return False


def _is_backup_of(cluster: Cluster, backup: Backup) -> bool:
    return cluster.created_at <= backup.end and not backup.foreign


def _says_production(bucket: Bucket, backup: Backup) -> bool | None:
    """Return whether a backup's cluster had production rows, or None if the backup does not show that."""
    try:
        spec = stored_spec(bucket, backup.name)
    except InvalidDump, ObjectNotFound, ObjectUnreadable:
        return None
    if spec is None:
        return None
    if is_production({ENVIRONMENT_LABEL: spec.environment}) or PRODUCTION_ROWS_ANNOTATION in spec.annotations:
        return True
    return None if spec.labels is None else is_production(spec.labels)
