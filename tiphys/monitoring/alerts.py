"""Example alerts on the Tiphys metrics, rendered as a PrometheusRule."""

from dataclasses import dataclass
from typing import Any

from steps.backups.status.max_age import BACKUP_DUE_HOURS
from tiphys.monitoring.queries import (
    RETENTION,
    by_namespace,
    existing,
    last_check,
    last_verdict,
    maximum,
    missing_backups,
    reported,
    schedule_age,
    series,
    stale_backups,
    verification_age,
    with_cluster,
)

PAGE = "../examples/prometheus-rule.yaml"
"""Path of the generated PrometheusRule file, relative to manifests/base."""

_HOUR = 3600
_CRITICAL = '="critical"'
_FAILED = '!="Succeeded"'
_SCHEDULES = "tiphys_schedule_timestamp_seconds"
_TARGET = {"namespace": "{{ $labels.cluster_namespace }}", "mysql_cluster": "{{ $labels.cluster }}"}
"""Labels for routing. `mysql_cluster` keeps alerts distinct if the rule evaluator overwrites `cluster`, as on GKE."""


@dataclass(frozen=True)
class Alert:
    """A Prometheus alerting rule.

    Attributes:
        expression: PromQL expression.
        severity: "warning" or "critical".
        lasts: How long the expression must be true before the alert fires.
        when: Description of the condition, for the docs page.
        summary: One-line summary, in Prometheus's template language.
        action: What the responder should do next.
    """

    name: str
    expression: str
    severity: str
    lasts: str
    when: str
    summary: str
    action: str


def _schedules(**matchers: str) -> str:
    return by_namespace(f"last_over_time({series(_SCHEDULES, **matchers)}[{RETENTION}])")


def _until_zero(gauge: str, alert: str) -> str:
    """Return the condition of an alert that fires if `gauge` is positive, and keeps firing while it is -1 (unknown)."""
    # The range includes the previous evaluation if the rules are evaluated at least every five minutes.
    previous = f'last_over_time(ALERTS{{alertname="{alert}"}}[6m])'
    firing = f'label_replace({previous}, "cluster", "$1", "mysql_cluster", "(.+)")'
    return f"{gauge} > 0 or ({gauge} < 0 and {maximum(firing)})"


def _overdue(last: str, seconds: int, installed: str) -> str:
    """Return a query for the namespaces in which the timestamp metric `last` is more than `seconds` old.

    `installed` is a query for the namespaces that should report `last`. If one of them lacks the metric, it is included
    in the result too.
    """
    return f"time() - {last} > {seconds} or (({installed}) unless {last})"


def _failed_recently(name: str, by: str, **matchers: str) -> str:
    """Return a query for the failures in the last hour.

    The query uses a timestamp metric instead of a counter. `increase` ignores a counter's first value, so it would miss
    the first failure, including the first one after a controller restart.
    """
    failures = with_cluster(f"last_over_time({series(name, phase=_FAILED, **matchers)}[1h])")
    return f"time() - max by ({by}) ({failures}) < {_HOUR}"


ALERTS = (
    Alert(
        "TiphysBackupTooOld",
        stale_backups(),
        "critical",
        "10m",
        f"The newest usable backup is older than the [age limit](#stale-backups), {BACKUP_DUE_HOURS} hours by default.",
        "The newest usable backup of {{ $labels.cluster }} started {{ $value | humanizeDuration }} ago.",
        "Check the recent `backup` runs and `tiphys backups list`, then create a backup with `tiphys submit backup`.",
    ),
    Alert(
        "TiphysNeverBackedUp",
        missing_backups(),
        "critical",
        "10m",
        "A cluster with scheduled backups is older than the age limit and has no usable backup.",
        "{{ $labels.cluster }} was created {{ $value | humanizeDuration }} ago and has no usable backup.",
        "Create a backup with `tiphys submit backup`, and check the recent `nightly-backup` and `backup` runs.",
    ),
    Alert(
        "TiphysVerificationFailed",
        existing(f"{last_verdict('FAIL')} unless ({last_verdict('PASS')} > {last_verdict('FAIL')})"),
        "critical",
        "0m",
        "The last conclusive backup verification has the verdict FAIL.",
        "The last conclusive backup verification for {{ $labels.cluster }} has the verdict FAIL.",
        "Read the run's report.html. Then create a new backup and verify it.",
    ),
    Alert(
        "TiphysBackupNotVerified",
        existing(f"{verification_age()} > {8 * 24 * _HOUR}"),
        "warning",
        "1h",
        "No backup has passed a full verification for more than eight days.",
        "No backup of {{ $labels.cluster }} has passed a full verification for {{ $value | humanizeDuration }}.",
        "Check the recent `verify-backup` runs for this cluster, and that their schedule is not suspended.",
    ),
    Alert(
        "TiphysLostWrites",
        existing(f"{maximum(series('tiphys_lost_writes'), 'runbook', 'fault')} > 0"),
        "critical",
        "0m",
        "The last run of a runbook or fault lost acknowledged writes.",
        "{{ $labels.runbook }} ({{ $labels.fault }}) on {{ $labels.cluster }} lost {{ $value }} acknowledged writes.",
        "Read the run's report, which lists the missing rows and the affected members.",
    ),
    Alert(
        "TiphysClusterCritical",
        existing(f"{reported(series('tiphys_cluster_findings', severity=_CRITICAL))} > 0"),
        "critical",
        "0m",
        "The last check of a cluster, hourly or manual, has critical findings.",
        "check-cluster has {{ $value }} critical findings on {{ $labels.cluster }}.",
        "Read the run's report. Each finding explains the problem and how to fix it.",
    ),
    Alert(
        "TiphysClusterStalled",
        existing(_until_zero(reported(series("tiphys_cluster_stalls")), "TiphysClusterStalled")),
        "critical",
        "0m",
        "A lock or a Router stopped clients at the last check that could read the sessions.",
        "A lock or a Router stops the clients of {{ $labels.cluster }}.",
        "Run `tiphys sessions` to see who blocks whom. Then run `check-cluster`, which also updates this alert.",
    ),
    Alert(
        "TiphysClusterNotChecked",
        existing(f"{reported(series('tiphys_cluster_checked'))} == 0"),
        "warning",
        "90m",
        "Two hourly checks in a row could not examine a cluster, for example because its Secret is missing.",
        "The hourly check cannot examine {{ $labels.cluster }}, so its health is unknown.",
        "Run `check-cluster` on this cluster to see the cause.",
    ),
    Alert(
        "TiphysCheckNotReporting",
        _overdue(last_check(), _HOUR, _schedules()),
        "warning",
        "90m",
        "`check-all-clusters` has reported no results for 150 minutes, or none at all for 90.",
        "The hourly check in {{ $labels.cluster_namespace }} is not reporting, so the health metrics are stale.",
        "Read the log of the last check-all-clusters run, and check that the schedule is not suspended.",
    ),
    Alert(
        "TiphysReapFailing",
        _overdue(_schedules(runbook='="reap"', phase='="Succeeded"'), 600, f"{_schedules()} or {last_check()}"),
        "critical",
        "10m",
        "`reap` has not succeeded for 20 minutes, or not at all for 10, because it fails or does not run.",
        "reap in {{ $labels.cluster_namespace }} is not succeeding, so interrupted runs are not undone.",
        "Read the log of the last reap run, and check that the schedule is not suspended and Argo's controller is up.",
    ),
    Alert(
        "TiphysRunFailed",
        _failed_recently("tiphys_run_timestamp_seconds", "cluster_namespace, cluster, runbook"),
        "warning",
        "0m",
        "A run on a cluster ended as Failed or Error in the last hour.",
        "{{ $labels.runbook }} on {{ $labels.cluster }} failed {{ $value | humanizeDuration }} ago.",
        "Find the run with `tiphys runs`, and read its log with `tiphys logs`.",
    ),
    Alert(
        "TiphysScheduleFailed",
        _failed_recently(_SCHEDULES, "cluster_namespace, runbook", runbook='!="reap"'),
        "warning",
        "0m",
        "The schedule of backups, verifications, pruning or game days failed in the last hour.",
        "The schedule of {{ $labels.runbook }} in {{ $labels.cluster_namespace }} failed.",
        "Find the schedule's run with `tiphys runs`. Its message names the clusters and the cause.",
    ),
    Alert(
        "TiphysBinlogArchiveStale",
        f"{by_namespace(series('tiphys_binlog_stale_archives'))} > 0",
        "critical",
        "10m",
        "A binlog archive has been behind, missing or unreadable for ten minutes.",
        "{{ $value }} binlog archives in {{ $labels.cluster_namespace }} are not current.",
        "Run `check-cluster` to find the cause, and read the log of `archive-binlogs`.",
    ),
    Alert(
        "TiphysBinlogGap",
        f"{by_namespace(series('tiphys_binlog_gaps'))} > 0",
        "critical",
        "0m",
        "A binlog archive has a gap with no backup after it.",
        "Binlog archives in {{ $labels.cluster_namespace }} have {{ $value }} gaps with no later backup.",
        "Run `check-cluster` to see the gap. The schedule starts a backup; check that it succeeds.",
    ),
    Alert(
        "TiphysBinlogFork",
        f"{by_namespace(series('tiphys_binlog_forks'))} > 0",
        "critical",
        "0m",
        "A cluster lost archived transactions or reused their GTIDs in the last hour, or has had no backup since.",
        "The history of {{ $value }} clusters in {{ $labels.cluster_namespace }} has forked.",
        "`tiphys binlogs status` shows the fork. Check whether data was lost, and that the new backup succeeds.",
    ),
    Alert(
        "TiphysBinlogArchiveWithoutBackup",
        f"{by_namespace(series('tiphys_binlog_archives_without_backup'))} > 0",
        "warning",
        "1h",
        "A binlog archive has had no backup to start from for an hour.",
        "{{ $value }} binlog archives in {{ $labels.cluster_namespace }} have no backup to replay onto.",
        "Check the recent `backup` runs.",
    ),
    Alert(
        "TiphysMirrorFailing",
        f"{by_namespace(series('tiphys_mirrors_failing'))} > 0",
        "critical",
        "30m",
        "A declared mirror has been behind or stopped, or has had a damaged source, for 30 minutes.",
        "{{ $value }} mirrors in {{ $labels.cluster_namespace }} do not have a current copy of the backups.",
        "Run `tiphys clusters` to see the cause, and read the log of `mirror-backups`.",
    ),
    Alert(
        "TiphysStandbyFailing",
        f"{by_namespace(series('tiphys_standbys_failing'))} > 0",
        "critical",
        "30m",
        "A standby has been behind, stopped or diverged for 30 minutes, or a demoted cluster has followed no source.",
        "{{ $value }} standbys in {{ $labels.cluster_namespace }} are not ready for a promotion.",
        "Run `tiphys clusters`, and `check-cluster` for the cure.",
    ),
    Alert(
        "TiphysBinlogScheduleFailing",
        f"({schedule_age()} > 900 and {by_namespace(series('tiphys_binlog_clusters'))} > 0) or {schedule_age()} > 4500",
        "warning",
        "0m",
        "`schedule-binlogs` has not succeeded for 15 minutes (75 if no cluster archives), so its metrics may be stale.",
        "schedule-binlogs in {{ $labels.cluster_namespace }} last succeeded {{ $value | humanizeDuration }} ago.",
        "Read the log of the last schedule-binlogs run, and check that the schedule is not suspended.",
    ),
)


def rule() -> dict[str, Any]:
    rules = [
        {
            "alert": alert.name,
            "expr": alert.expression,
            "for": alert.lasts,
            "labels": {"severity": alert.severity, **_TARGET},
            "annotations": {"summary": alert.summary, "description": alert.action},
        }
        for alert in ALERTS
    ]
    return {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": {"name": "tiphys", "labels": {"app.kubernetes.io/part-of": "tiphys"}},
        "spec": {"groups": [{"name": "tiphys", "rules": rules}]},
    }
