"""PromQL for the results of the health checks, which also say which clusters exist and when their backups are stale."""

from __future__ import annotations

from steps.check_cluster.cluster_metrics import NO_BACKUP
from steps.health.backup_limit import BACKUP_DUE_HOURS
from tiphys.monitoring.queries import CLUSTER, KEPT, by_namespace, latest, most, series

RECENT = "1d"
"""How long the result of a check still counts after the controller has lost it."""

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
    """Leave out the clusters that a check once found, but the last hourly check did not.

    Argo's controller keeps the series of a deleted cluster until it restarts.
    """
    deleted = f"{latest(series(_SEEN))} < on (cluster_namespace) group_left () {last_check()}"
    return f"({expression}) unless on ({_KEYS}) ({deleted})"


def reported(selector: str, *labels: str) -> str:
    """Return a query for the value that the last check gave a gauge, even across controller restarts.

    Each controller pod has its own series. The query selects the pod that saw the cluster last.
    """
    newest = f"topk by ({_KEYS}) (1, {_recent(series(_SEEN))})"
    return most(f"{selector} or ({_recent(selector)} and ignoring (severity) {newest})", *labels)


def backup_limit(**matchers: str) -> str:
    """Return a query for the age limit of each cluster with scheduled backups, in seconds."""
    return f"({reported(series('tiphys_cluster_backup_max_age_seconds', **matchers))} > 0)"


def _backup_since_check(**matchers: str) -> str:
    """Return a query for the start of a backup that finished after the last check, which could not see it."""
    start = _recent(series(_BACKUP_RUN, **matchers))
    end = most(f"{start} + {_recent(series('tiphys_backup_duration_seconds'))}")
    return f"({most(start)} and {end} > {most(_recent(series(_SEEN)))})"


def backup_age(**matchers: str) -> str:
    """Return a query for the age of the newest usable backup. It uses the last run if the bucket was not read."""
    in_bucket = reported(series(_IN_BUCKET, **matchers))
    last_run = f"{latest(series(_BACKUP_RUN, **matchers))} unless {in_bucket} == {NO_BACKUP}"
    return f"(time() - ({_backup_since_check(**matchers)} or {in_bucket} > {NO_BACKUP} or ({last_run})))"


def stale_backups() -> str:
    """Return a query for the age of each backup that the check calls stale.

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
