"""PromQL over the pack's metrics, which refuses names and labels that no template tells."""

from __future__ import annotations

from workflows.metrics import METRICS

CLUSTER = ("cluster_namespace", "cluster")
KEPT = "30d"
"""How far back the last value of a moment is looked for: Argo's controller forgets all metrics when it starts again."""

LABELS: dict[str, frozenset[str]] = {}
"""Labels by the name of each metric in Prometheus."""
for _each in METRICS:
    LABELS[_each.seen_as] = LABELS.get(_each.seen_as, frozenset()) | frozenset(_each.all_labels)


def series(name: str, **matchers: str) -> str:
    """Return a selector.

    Args:
        name: of the metric, as the table has it.
        matchers: operator and value by label, such as ``verdict='="FAIL"'``.

    Raises:
        ValueError: no template tells such a metric, or not with such a label.
    """
    known = [each for each in METRICS if each.name == name]
    if not known:
        raise ValueError(f"metric {name!r} is not in workflows/metrics.py")
    if strange := sorted(set(matchers) - LABELS[known[0].seen_as]):
        raise ValueError(f"metric {name} has no label {', '.join(strange)}")
    selector = ", ".join(f"{label}{value}" for label, value in matchers.items())
    return f"{known[0].seen_as}{{{selector}}}" if selector else known[0].seen_as


def most(expression: str, *labels: str) -> str:
    """Return the largest by cluster and `labels`: a controller's old and new pod both have a series for a while."""
    return f"max by ({', '.join((*CLUSTER, *labels))}) ({expression})"


def by_namespace(expression: str) -> str:
    """Return the largest by namespace, for metrics that name no cluster."""
    return f"max by (cluster_namespace) ({expression})"


def schedule_age(**matchers: str) -> str:
    """Return the seconds since schedule-binlogs last succeeded."""
    selector = series("tiphys_binlog_schedule_timestamp_seconds", **matchers)
    return f"time() - {by_namespace(f'last_over_time({selector}[{KEPT}])')}"


def latest(selector: str, *labels: str) -> str:
    """Return the latest of moments (they only grow), also where the controller was started again since."""
    return most(f"last_over_time({selector}[{KEPT}])", *labels)


def added(selector: str, lasting: str) -> str:
    """Return what counters have gone up by, each series' first value as well where it began within `lasting`.

    Argo's controller has no counter before its first run, and `increase` sees nothing in a first value: a run that is
    the only one of its kind, or the first after a start of the controller, would not be counted.
    """
    grown = f"round(increase({selector}[{lasting}]))"
    first = f"(min_over_time({selector}[{lasting}]) unless {selector} offset {lasting})"
    return f"({grown} + {first}) or {first} or {grown}"
