"""PromQL builders that accept only the metric names and labels that the templates emit."""

from __future__ import annotations

from workflows.metrics import METRICS

CLUSTER = ("cluster_namespace", "cluster")
KEPT = "30d"
"""Lookback window for the last value of a timestamp metric, which Argo's controller loses when it restarts."""

LABELS: dict[str, frozenset[str]] = {}
"""Label names for each metric, keyed by Prometheus metric name."""
for _metric in METRICS:
    LABELS[_metric.seen_as] = LABELS.get(_metric.seen_as, frozenset()) | frozenset(_metric.all_labels)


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
        raise ValueError(f"metric {name!r} is not in workflows/metrics.py")
    if unknown := sorted(set(matchers) - LABELS[metrics[0].seen_as]):
        raise ValueError(f"metric {name} has no label {', '.join(unknown)}")
    selector = ", ".join(f"{label}{value}" for label, value in matchers.items())
    return f"{metrics[0].seen_as}{{{selector}}}" if selector else metrics[0].seen_as


def with_cluster(expression: str) -> str:
    """Return `expression` with the MySQL cluster's name in the label `cluster`.

    If the scrape target has its own label `cluster`, Prometheus renames the metric's label to `exported_cluster`.
    """
    return f'label_replace({expression}, "cluster", "$1", "exported_cluster", "(.+)")'


def most(expression: str, *labels: str) -> str:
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
    return f"time() - {by_namespace(f'last_over_time({selector}[{KEPT}])')}"


def latest(selector: str, *labels: str) -> str:
    """Return a query for the latest value of a timestamp metric, even across controller restarts."""
    return most(f"last_over_time({selector}[{KEPT}])", *labels)


def added(selector: str, lasting: str) -> str:
    """Return a query for a counter's increase over the range `lasting`, including the first value of any new series.

    Argo's controller creates a counter only when it counts the first run, and `increase` ignores the first value of a
    series. Without this correction, the query would miss the first run of each kind, and the first run after a
    controller restart.
    """
    grown = f"round(increase({selector}[{lasting}]))"
    first = f"(min_over_time({selector}[{lasting}]) unless {selector} offset {lasting})"
    return f"({grown} + {first}) or {first} or {grown}"
