"""Finds the backups of earlier clusters that had the same name as the current one.

Manifests do not identify their cluster, but each new group has a new UUID in its GTIDs.
"""

from collections.abc import Iterator, Sequence

from steps.backups.catalog.keep import released_key
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import FAIL
from steps.backups.documents import dumps
from steps.clients.mysql.gtid import GtidSet, uuids_of
from steps.clients.s3.bucket import Bucket
from steps.core.advice import Advice, manual
from steps.core.caveats import add_caveat


def earlier_series(backups: Sequence[Backup]) -> list[list[Backup]]:
    """Return the unreleased backups of earlier clusters, in one list for each cluster, kind and selection.

    `backups` are those of one cluster name. They and each list are newest first.
    """
    clusters: list[GtidSet] = []
    series: dict[tuple[int, bool, str], list[Backup]] = {}
    # The first backup stands for the current cluster, so it must not be another installation's.
    for backup in sorted(backups, key=lambda each: each.foreign):
        if backup.diverged:
            continue
        try:
            gtids = GtidSet.parse(backup.gtid_executed)
        except ValueError:
            continue
        matches = (number for number, newest in enumerate(clusters) if _continues(newest, gtids))
        number = next(matches, len(clusters))
        if number == len(clusters):
            clusters.append(gtids)
        if number > 0 and not backup.is_released:
            series.setdefault((number, backup.physical, backup.selection), []).append(backup)
    return list(series.values())


def _continues(newer: GtidSet, older: GtidSet) -> bool:
    """Return whether a backup is of the same cluster as an older one, or of a cluster restored from all of that."""
    # A lagging member lacks transactions too, but has none of a new group.
    has_new_group = bool(uuids_of(newer) - uuids_of(older))
    return not has_new_group or newer.contains(older)


def unreviewed_backups(catalog: Catalog, cluster: str, namespace: str) -> list[str]:
    """Return our last good backups of earlier clusters, unless a person has kept or released them."""
    names = []
    for series in earlier_series(catalog.of(cluster, namespace)):
        last = next((each for each in series if each.verdict != FAIL), None)
        if last and not last.keep and not last.foreign:
            names.append(last.name)
    return names


def release_earlier(bucket: Bucket, catalog: Catalog, backup: Backup) -> bool:
    """End the protection of an earlier cluster's backup. Return False if it is not one, or was already released."""
    return mark_released(bucket, backup, earlier_series(catalog.of(backup.cluster, backup.namespace)))


def mark_released(bucket: Bucket, backup: Backup, protected: Sequence[Sequence[Backup]]) -> bool:
    """Release a backup and the older ones of its series. Return False if none of the series has it."""
    for series in protected:
        if backup in series:
            # Its predecessors would take its place. They come first, so that an interrupted release can be repeated.
            for each in reversed(series[series.index(backup) :]):
                bucket.put(released_key(each.name), dumps({"namespace": each.namespace}))
            return True
    return False


def release_command(backup: str, namespace: str) -> str:
    return f"tiphys backups release {backup} -n {namespace}"


def warn_of_earlier_clusters(catalog: Catalog, cluster: str, namespace: str) -> None:
    """Warn a user of `backup=latest`, who may expect the data from before the cluster was recreated."""
    for advice in earlier_cluster_advice(catalog, cluster, namespace):
        add_caveat(advice, "backup=latest")


def earlier_cluster_advice(catalog: Catalog, cluster: str, namespace: str) -> Iterator[Advice]:
    for name in unreviewed_backups(catalog, cluster, namespace):
        reason = f"An earlier cluster named {cluster} has left {name}. Newer backups may lack its data."
        action = f"To use it, set backup={name}. If you no longer need it, let pruning delete it:"
        yield manual(f"{action}\n{release_command(name, namespace)}", reason)
