"""Reads whether a backup, and the binlogs that continue it, are those of a masked cluster."""

from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.catalog.listing import read_catalog, read_head
from steps.backups.catalog.model import Backup
from steps.backups.dump_format.manifest import mark_in
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.policy.masked import masking_rules
from steps.cluster.model.resource import Cluster


def mark_of(bucket: Bucket, backup: Backup) -> str:
    """Return the name of the rules that had masked the backup's cluster, or "" if the backup does not record any."""
    return mark_in(read_head(bucket, backup.name))


def is_source_of(cluster: Cluster, backup: Backup) -> bool:
    """Return whether a backup is of this very cluster, and not of an earlier one with its name."""
    has_its_name = (cluster.namespace, cluster.name) == (backup.namespace, backup.cluster)
    return has_its_name and cluster.created_at <= backup.end


def was_unmasked_later(bucket: Bucket, backup: Backup, namesake: Cluster | None) -> bool:
    """Return whether a cluster has lost its mark since a backup, so that its later binlogs may have originals.

    Args:
        namesake: The InnoDBCluster that has the name of the backup's cluster.
    """
    if namesake and is_source_of(namesake, backup) and not masking_rules(namesake):
        return True
    backups = read_catalog(bucket, backup.cluster, leftovers=False).of(backup.cluster, backup.namespace)
    later = [each for each in backups if each.begin > backup.begin and gtids_of(each).contains(gtids_of(backup))]
    return not all(mark_of(bucket, each) for each in later)
