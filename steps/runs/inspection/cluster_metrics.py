"""The output `cluster-metrics`, from which Argo's controller sets each cluster's gauges (workflows/metrics.py)."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, fields

from steps.backups.status.backups import BackupStatus
from steps.cluster.health.finding import CRITICAL, UNKNOWN, WARNING
from steps.runs.inspection import triggers
from steps.runs.inspection.examine import CheckedCluster
from steps.runs.inspection.metrics import LEVELS
from steps.runs.inspection.report import Missing

NO_BACKUP, BACKUP_UNKNOWN = 0, -1
"""Special values of `backup_timestamp`: the cluster has no usable backup, or its backups could not be read.

A value must always be emitted, because Argo cannot remove a gauge and would keep exporting the previous value.
"""


@dataclass(frozen=True)
class ClusterMetrics:
    """The values of one cluster's gauges.

    Attributes:
        checked: 0 if the cluster exists but could not be checked. The health values are then not emitted.
        backup_max_age: Age limit of the newest backup in seconds, or 0 if the cluster has no scheduled backups.
        backup_timestamp: Start of the newest usable backup as a Unix timestamp, `NO_BACKUP` or `BACKUP_UNKNOWN`.
        created: Creation time of the cluster as a Unix timestamp, or 0 if it does not exist.
    """

    cluster: str
    checked: int = 1
    health_level: int = 0
    critical: int = 0
    warnings: int = 0
    unknown: int = 0
    members_online: int = 0
    backup_max_age: int = 0
    backup_timestamp: int = BACKUP_UNKNOWN
    created: int = 0


KEYS = tuple(item.name.replace("_", "-") for item in fields(ClusterMetrics))
"""The JSON keys of each cluster's entry in the output `cluster-metrics`."""


def cluster_metrics(examined: Sequence[CheckedCluster], missing: Missing, unchecked: Mapping[str, BackupStatus]) -> str:
    """Return a JSON list with one entry per cluster.

    All values are strings, as Argo parameters are.

    Args:
        unchecked: The backup status of each cluster that could not be checked, by name.
    """
    entries = [
        ClusterMetrics(
            one.name,
            health_level=LEVELS[one.health],
            critical=len(one.of(CRITICAL)),
            warnings=len(one.of(WARNING)),
            unknown=len(one.of(UNKNOWN)),
            members_online=one.inspection.facts.topology.online,
            **_backup_values(one.inspection.protection),
        )
        for one in examined
    ]
    entries += [ClusterMetrics(name, checked=0, **_backup_values(status)) for name, status in unchecked.items()]
    # Add an entry for each cluster that is declared but does not exist. Each has a critical finding in `missing`.
    # Skip warnings in `missing`, which only mean that the ConfigMap tiphys-clusters is unreadable.
    entries += [
        ClusterMetrics(name, health_level=LEVELS[CRITICAL], critical=1)
        for name, finding in missing
        if finding.severity == CRITICAL and finding.check != triggers.CHECK
    ]
    rows = [dict(zip(KEYS, map(str, asdict(entry).values()), strict=True)) for entry in entries]
    return json.dumps(rows, separators=(",", ":"))


def _backup_values(status: BackupStatus) -> dict[str, int]:
    if status.error or not status.backups:
        newest = BACKUP_UNKNOWN
    else:
        newest = NO_BACKUP if status.newest is None else int((status.at - status.newest).timestamp())
    return {
        "backup_max_age": int(status.limit.total_seconds()) if status.backups else 0,
        "backup_timestamp": newest,
        "created": int((status.at - status.age).timestamp()),
    }
