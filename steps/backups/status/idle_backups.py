"""Checks for backups that pruning keeps indefinitely."""

from steps.backups.catalog.idle_groups import idle_groups
from steps.backups.catalog.model import Catalog
from steps.cluster.health.finding import WARNING, Finding, first


def judge_idle_backups(catalog: Catalog, cluster: str, namespace: str) -> list[Finding]:
    ours = [each for each in catalog.of(cluster, namespace) if not each.foreign]
    groups = idle_groups(ours, catalog.at)
    if not groups:
        return []
    seen = f"a method or selection gets no new backups, so pruning keeps {first([str(each) for each in groups], 3)}"
    advice = [each.advice() for each in groups]
    return [Finding("idle-backups", WARNING, seen, "the bucket can grow without limit", advice=advice)]
