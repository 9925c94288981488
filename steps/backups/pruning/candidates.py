"""Describes a cluster's backups for the retention rules."""

from collections.abc import Mapping, Sequence

from steps.backups.catalog.bases import dependents_of
from steps.backups.catalog.earlier_clusters import earlier_series
from steps.backups.catalog.idle_groups import covers, successors
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.retention import Candidate


def candidates_of(catalog: Catalog, backups: Sequence[Backup], leases: Mapping[str, Sequence[str]]) -> list[Candidate]:
    """Describe those of a catalog's backups to which the retention rules apply."""
    names = {backup.name for backup in backups}
    with_same_name = catalog.of(backups[0].cluster, backups[0].namespace) if backups else []
    earlier = {each.name: number for number, series in enumerate(earlier_series(with_same_name), 1) for each in series}
    newer = {each.name: successors(each, backups) for each in backups if each.is_released}

    def other_dependents(backup: Backup) -> tuple[str, ...]:
        return tuple(name for name in dependents_of(catalog, backup) if name not in names) if backup.is_base else ()

    return [
        Candidate(
            backup.name,
            backup.begin,
            backup.verdict,
            backup.name in leases,
            backup.selection,
            backup.verification_unreadable,
            backup.physical,
            backup.diverged,
            backup.pod,
            is_base=backup.is_base,
            base=backup.base.name if backup.base else "",
            needed_by=other_dependents(backup),
            request=str(backup.keep or ""),
            earlier_cluster=earlier.get(backup.name, 0),
            successors=frozenset(each.name for each in newer.get(backup.name, ())),
            is_refused=catalog.is_refused(backup),
            covered_by=frozenset(each.name for each in newer.get(backup.name, ()) if covers(each, backup)),
        )
        for backup in backups
    ]
