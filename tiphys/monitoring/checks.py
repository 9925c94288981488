"""PromQL queries for the results of the health checks, including which clusters exist and which backups are stale."""

from __future__ import annotations

from steps.check_cluster.cluster_metrics import NO_BACKUP
from steps.health.backup_limit import BACKUP_DUE_HOURS
from tiphys.monitoring.queries import CLUSTER, KEPT, by_namespace, latest, most, series

RECENT = "1d"
"""Time for which queries keep using a check's result after a restart of Argo's controller has erased the metric."""

_KEYS = ", ".join(CLUSTER)
_SEEN = "tiphys_cluster_seen_timestamp_seconds"
_BACKUP_RUN = "tiphys_backup_timestamp_seconds"
_IN_BUCKET = "tiphys_cluster_backup_timestamp_seconds"


def _recent(selector: str) -> str:
    return f"last_over_time({selector}[{RECENT}])"


def last_check(window: str = KEPT, **matchers: str) -> str:
    """Return a query for the start of each namespace's last hourly check."""
    return by_namespace(f"last_over_time({series('tiphys_check_timestamp_seconds', **matchers)}[{window}])")


def existing(expression: str) -> str:
    """Return `expression` without deleted clusters, which an earlier check found but the last hourly check did not.

    Argo's controller keeps the series of a deleted cluster until it restarts.
    """
    deleted = f"{latest(series(_SEEN))} < on (cluster_namespace) group_left () {last_check()}"
    return f"({expression}) unless on ({_KEYS}) ({deleted})"


def reported(selector: str, *labels: str) -> str:
    """Return a query for a gauge's value in the last health check, even across restarts of Argo's controller.

    Each controller pod has its own series. The query selects the pod that recorded the cluster's latest check.
    """
    newest = f"topk by ({_KEYS}) (1, {_recent(series(_SEEN))})"
    return most(f"{selector} or ({_recent(selector)} and ignoring (severity) {newest})", *labels)


def backup_limit(**matchers: str) -> str:
    """Return a query for the age limit of each cluster with scheduled backups, in seconds."""
    return f"({reported(series('tiphys_cluster_backup_max_age_seconds', **matchers))} > 0)"


def _backup_since_check(**matchers: str) -> str:
    """Return a query for the start time of a backup that is too new for the last health check to have seen it."""
    start = _recent(series(_BACKUP_RUN, **matchers))
    end = most(f"{start} + {_recent(series('tiphys_backup_duration_seconds'))}")
    return f"({most(start)} and {end} > {most(_recent(series(_SEEN)))})"


def backup_age(**matchers: str) -> str:
    """Return a query for the age of the newest usable backup.

    If the health check did not read the bucket, the query uses the start time of the last backup run.
    """
    in_bucket = reported(series(_IN_BUCKET, **matchers))
    last_run = f"{latest(series(_BACKUP_RUN, **matchers))} unless {in_bucket} == {NO_BACKUP}"
    return f"(time() - ({_backup_since_check(**matchers)} or {in_bucket} > {NO_BACKUP} or ({last_run})))"


def stale_backups() -> str:
    """Return a query for the age of each cluster's newest backup, if that age exceeds the cluster's limit.

    If no check reports on a cluster or its namespace, the default limit applies to its last backup run.
    """
    by_default = (
        f"time() - {latest(series(_BACKUP_RUN))} > {BACKUP_DUE_HOURS * 3600} "
        f"unless {most(_recent(series(_SEEN)))} unless on (cluster_namespace) {last_check(RECENT)}"
    )
    return existing(f"{backup_age()} > {backup_limit()} or ({by_default})")


def missing_backups() -> str:
    """Return a query for the age of each cluster that has no usable backup although one is due."""
    age = f"time() - {reported(series('tiphys_cluster_created_timestamp_seconds'))}"
    has_none = f"{reported(series(_IN_BUCKET))} == {NO_BACKUP}"
    return existing(f"{age} > {backup_limit()} and {has_none} unless {_backup_since_check()}")
