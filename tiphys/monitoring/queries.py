"""PromQL builders that accept only the metric names and labels that the templates emit, and the shared queries."""

from steps.backups.status.max_age import BACKUP_DUE_HOURS
from steps.orchestration.inspection.outputs import NO_BACKUP
from workflows.building.metrics import METRICS

CLUSTER = ("cluster_namespace", "cluster")
RETENTION = "30d"
"""Lookback window for the last value of a timestamp metric, which Argo's controller loses when it restarts."""

LABELS: dict[str, frozenset[str]] = {}
"""Label names for each metric, keyed by Prometheus metric name."""
for _metric in METRICS:
    LABELS[_metric.full_name] = LABELS.get(_metric.full_name, frozenset()) | frozenset(_metric.all_labels)

RECENT = "1d"
"""Lookback window for the result of a health check.

Argo's controller loses its metrics when it restarts, so queries look back for the value from before the restart.
"""

_KEYS = ", ".join(CLUSTER)
_SEEN = "tiphys_cluster_seen_timestamp_seconds"
_BACKUP_RUN = "tiphys_backup_timestamp_seconds"
_IN_BUCKET = "tiphys_cluster_backup_timestamp_seconds"
_VERDICTS_IN_BUCKET = {
    "PASS": "tiphys_cluster_verified_timestamp_seconds",
    "FAIL": "tiphys_cluster_verification_failed_timestamp_seconds",
}


def series(name: str, **matchers: str) -> str:
    """Return a series selector.

    Args:
        name: Metric name without Argo's prefix.
        matchers: Operator and value for each label, such as ``verdict='="FAIL"'``.

    Raises:
        ValueError: No template emits the metric, or it lacks one of the labels.
    """
    metrics = [metric for metric in METRICS if metric.name == name]
    if not metrics:
        raise ValueError(f"metric {name!r} is not in workflows/building/metrics.py")
    if unknown := sorted(set(matchers) - LABELS[metrics[0].full_name]):
        raise ValueError(f"metric {name} has no label {', '.join(unknown)}")
    selector = ", ".join(f"{label}{value}" for label, value in matchers.items())
    return f"{metrics[0].full_name}{{{selector}}}" if selector else metrics[0].full_name


def with_cluster(expression: str) -> str:
    """Return `expression` with the MySQL cluster's name in the label `cluster`.

    If the scrape target has its own label `cluster`, Prometheus renames the metric's label to `exported_cluster`.
    """
    return f'label_replace({expression}, "cluster", "$1", "exported_cluster", "(.+)")'


def maximum(expression: str, *labels: str) -> str:
    """Aggregate an expression with `max` by cluster and `labels`.

    This merges the duplicate series that exist briefly while Argo's controller pod is being replaced.
    """
    return f"max by ({', '.join((*CLUSTER, *labels))}) ({with_cluster(expression)})"


def by_namespace(expression: str) -> str:
    """Aggregate with `max` by namespace, for metrics without a cluster label."""
    return f"max by (cluster_namespace) ({expression})"


def schedule_age(**matchers: str) -> str:
    """Return a query for the seconds since schedule-binlogs last succeeded."""
    selector = series("tiphys_binlog_schedule_timestamp_seconds", **matchers)
    return f"time() - {by_namespace(f'last_over_time({selector}[{RETENTION}])')}"


def latest(selector: str, *labels: str) -> str:
    """Return a query for the latest value of a timestamp metric, even across controller restarts."""
    return maximum(f"last_over_time({selector}[{RETENTION}])", *labels)


def added(selector: str, period: str) -> str:
    """Return a query for a counter's increase over the range `period`, including the first value of any new series.

    Argo's controller creates a counter only when it counts the first run, and `increase` ignores the first value of a
    series. Without this correction, the query would miss the first run of each kind, and the first run after a
    controller restart.
    """
    grown = f"round(increase({selector}[{period}]))"
    first = f"(min_over_time({selector}[{period}]) unless {selector} offset {period})"
    return f"({grown} + {first}) or {first} or {grown}"


def _recent(selector: str) -> str:
    return f"last_over_time({selector}[{RECENT}])"


def last_check(window: str = RETENTION, **matchers: str) -> str:
    """Return a query for the start time of the last hourly health check in each namespace."""
    return by_namespace(f"last_over_time({series('tiphys_check_timestamp_seconds', **matchers)}[{window}])")


def existing(expression: str) -> str:
    """Return `expression` without the series of deleted clusters.

    A cluster is considered deleted if an earlier check found it but the last hourly check did not. The filter is needed
    because Argo's controller keeps exporting old series until it restarts.
    """
    deleted = f"{latest(series(_SEEN))} < on (cluster_namespace) group_left () {last_check()}"
    return f"({expression}) unless on ({_KEYS}) ({deleted})"


def reported(selector: str, *labels: str) -> str:
    """Return a query for a gauge's value at the last health check. The query works across Argo controller restarts.

    Each controller pod exports its own series, so there are several series after a restart. The query uses the series
    of the pod that recorded the cluster's latest check.
    """
    newest = f"topk by ({_KEYS}) (1, {with_cluster(_recent(series(_SEEN)))})"
    earlier = f"{with_cluster(_recent(selector))} and ignoring (severity) {newest}"
    return maximum(f"{with_cluster(selector)} or ({earlier})", *labels)


def backup_limit(**matchers: str) -> str:
    """Return a query for the maximum allowed backup age, in seconds, of each cluster that has scheduled backups."""
    return f"({reported(series('tiphys_cluster_backup_max_age_seconds', **matchers))} > 0)"


def _backup_since_check(**matchers: str) -> str:
    """Return a query for the time of the last backup run's data, if that run finished after the last health check.

    Old data makes the run seem to have finished earlier, so such a backup may count only from the next check.
    """
    start = _recent(series(_BACKUP_RUN, **matchers))
    end = maximum(f"{start} + {_recent(series('tiphys_backup_duration_seconds'))}")
    return f"({maximum(start)} and {end} > {maximum(_recent(series(_SEEN)))})"


def backup_age(**matchers: str) -> str:
    """Return a query for the age of the newest usable backup.

    The age normally comes from the last health check, which reads the bucket. It comes from the data time of the last
    backup run in two cases: a backup has finished since the check, or the check did not read the bucket.
    """
    in_bucket = reported(series(_IN_BUCKET, **matchers))
    last_run = f"{latest(series(_BACKUP_RUN, **matchers))} unless {in_bucket} == {NO_BACKUP}"
    return f"(time() - ({_backup_since_check(**matchers)} or {in_bucket} > {NO_BACKUP} or ({last_run})))"


def stale_backups() -> str:
    """Return a query for the age of each cluster's newest backup, if that age exceeds the cluster's limit.

    The age and the limit normally come from health checks. A fallback applies if neither the cluster nor its namespace
    was checked recently. The query then compares the age of the last backup run with the default limit.
    """
    by_default = (
        f"time() - {latest(series(_BACKUP_RUN))} > {BACKUP_DUE_HOURS * 3600} "
        f"unless {maximum(_recent(series(_SEEN)))} unless on (cluster_namespace) {last_check(RECENT)}"
    )
    return existing(f"{backup_age()} > {backup_limit()} or ({by_default})")


def missing_backups() -> str:
    """Return a query for the clusters that should have a usable backup by now but have none.

    The value of each series is the cluster's age in seconds.
    """
    age = f"time() - {reported(series('tiphys_cluster_created_timestamp_seconds'))}"
    has_none = f"{reported(series(_IN_BUCKET))} == {NO_BACKUP}"
    return existing(f"{age} > {backup_limit()} and {has_none} unless {_backup_since_check()}")


def _run_or_bucket(selector: str, verdict: str, **matchers: str) -> str:
    """Return a query for the later of two times: that of a run, and that of the verdict in the bucket."""
    # The maximum outlasts a check that could not read the bucket.
    stored = maximum(f"max_over_time({series(_VERDICTS_IN_BUCKET[verdict], **matchers)}[{RETENTION}]) > {NO_BACKUP}")
    return f"({stored} > {latest(selector)} or {latest(selector)} or {stored})"


def last_verdict(verdict: str, **matchers: str) -> str:
    """Return a query for the time of the last verification with the verdict PASS or FAIL."""
    run = series("tiphys_verdict_timestamp_seconds", runbook='="verify-backup"', verdict=f'="{verdict}"', **matchers)
    return _run_or_bucket(run, verdict, **matchers)


def verification_age(**matchers: str) -> str:
    """Return a query for the age of the last full PASS, or else for that of a cluster with scheduled backups."""
    passed = _run_or_bucket(series("tiphys_backup_verified_timestamp_seconds", **matchers), "PASS", **matchers)
    created = reported(series("tiphys_cluster_created_timestamp_seconds", **matchers))
    return f"(time() - ({passed} or ({created} and {backup_limit(**matchers)})))"
