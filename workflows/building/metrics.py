"""Prometheus metrics that Argo's controller emits after each run. The templates, dashboard and docs share this table.

Metrics are defined on the workflow rather than on a step. A retried step would be counted twice, and the report of a
stopped run comes from the exit handler instead of the usual step. The exception is the hourly health check. It needs
one series per cluster, so the steps of its exit handler emit its gauges.

Outputs are read with expressions that tolerate missing values. Argo substitutes variables before it evaluates `when`,
so a missing variable would cause a MetricsError even if the condition is false.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from hera.workflows import Counter, Gauge
from hera.workflows.models import MetricLabel

from workflows.building.released_help import RELEASED_HELP

PREFIX = "argo_workflows_"
"""Prefix that Argo adds to every metric name."""


def output(name: str) -> str:
    """Return an expression that evaluates to a workflow output, or to an empty string if the output is missing."""
    return f"(workflow.outputs?.parameters?.['{name}'] ?? '')"


def _at_end(expression: str) -> str:
    """Wrap `expression` so that Argo evaluates it only at the end of the run, when `status` becomes defined."""
    return f"{{{{=status == '' ? '' : {expression}}}}}"


VERDICT = output("verdict")
NOW = "string(now().Unix())"
DRILLS = ("failover-drill", "node-drain-drill")
JUDGED = (*DRILLS, "game-day", "verify-backup")
MEASURED = (*DRILLS, "rolling-restart", "switch-primary", "upgrade-cluster")
BINLOG_SCHEDULE = "schedule-binlogs"
HOURLY_CHECK = "check-all-clusters-once"
CHECKS = ("check-cluster", HOURLY_CHECK)

_STARTED_BY = {
    "reap-once": "reap",
    "start-for-clusters": "{{workflow.parameters.template}}",
    "start-game-days": "game-day",
}
"""Value of the `runbook` metric label for each template that a CronWorkflow runs."""

_FAULTS = {"failover-drill": "{{workflow.parameters.fault}}", "node-drain-drill": "drain-node"}
_LABELS = {
    "cluster_namespace": "{{workflow.namespace}}",
    "cluster": "{{workflow.parameters.cluster}}",
    "phase": "{{status}}",
    "verdict": _at_end(VERDICT),
}


@dataclass(frozen=True)
class Metric:
    """A metric and the templates that emit it.

    Attributes:
        name: Name without `PREFIX`.
        help: Description for the docs. It is also the Prometheus help text, unless `RELEASED_HELP` overrides it.
        value: Argo (expr) expression, evaluated when the run ends. It yields a number as a string, or "".
        when: Expression that decides whether the metric is emitted.
        runbooks: Template names. If empty, all templates with a `cluster` parameter emit the metric.
        labels: Labels that are filled in when the run ends, in addition to cluster_namespace and cluster.
        fixed: Labels with constant values.
        counts: True for a counter, False for a gauge that holds the latest run's value.
        per_cluster: Whether the metric has the cluster label. If not, it covers the whole namespace.
        key: JSON key from which the hourly check reads each cluster's value in its `cluster-metrics` output.
    """

    name: str
    help: str
    value: str
    when: str = "true"
    runbooks: tuple[str, ...] = ()
    labels: tuple[str, ...] = ()
    fixed: Mapping[str, str] = field(default_factory=dict)
    counts: bool = False
    per_cluster: bool = True
    key: str = ""

    @property
    def all_labels(self) -> tuple[str, ...]:
        return ("cluster_namespace", *(["cluster"] if self.per_cluster else []), *self.labels, *self.fixed)

    @property
    def emitted_help(self) -> str:
        return RELEASED_HELP.get(self.name, self.help)

    @property
    def full_name(self) -> str:
        """The metric's name in Prometheus."""
        return PREFIX + self.name


def _result_gauge(name: str, help: str, result: str, *runbooks: str, **more: object) -> Metric:
    """Return a gauge for a workflow output. It is emitted only if the run has that output."""
    value = output(result)
    return Metric(name, help, value, f"{value} != ''", runbooks, **more)  # type: ignore[arg-type]


def _health_gauge(name: str, help: str, key: str, **more: object) -> Metric:
    """Return a gauge for the `check-cluster` output `key`.

    The hourly check of all clusters emits the same gauge, but reads the value from the `cluster-metrics` output.
    """
    return _result_gauge(name, help, key, *CHECKS, key=key, **more)


def _cluster_gauge(name: str, help: str, key: str) -> Metric:
    """Return a gauge whose value is the field `key` of the JSON output `cluster-metrics`."""
    value = f"{_CLUSTERS} == '' ? '' : fromJSON({_CLUSTERS})[0]['{key}']"
    return Metric(name, help, value, f"{_CLUSTERS} != ''", CHECKS, key=key)


_CLUSTERS = output("cluster-metrics")
_RUN_LABELS = ("runbook", "fault")
_DOWNTIME = "Longest time without an acknowledged write in the last run that measured it, in seconds."
_LOST = "Number of acknowledged writes that were lost in the last run that checked for them."
_FINDINGS = "Number of findings in the last check-cluster run, by severity."
_STARTED = "Time of the data in the last successful unfiltered backup, as a Unix timestamp."
_BYTES = "Size of the last unfiltered backup in the bucket, in bytes. That of a differential excludes its base."
_SECONDS = "Duration of the last unfiltered backup, in seconds."

_IS_UNFILTERED = "workflow.parameters.include == '' && workflow.parameters.exclude == ''"
_DATA_AGE = output("data-age-seconds")
_DATA_TIME = f"{_DATA_AGE} == '' ? '' : string(now().Unix() - int(float({_DATA_AGE})))"


def _backup(name: str, help: str, value: str) -> tuple[Metric, Metric]:
    """Return two definitions of a full-backup metric, for the `backup` and `upgrade-cluster` templates."""
    has_backup = f"{output('bytes')} != '' && {output('seconds')} != '' && {_DATA_AGE} != ''"
    return (
        Metric(name, help, value, f"{has_backup} && {_IS_UNFILTERED}", ("backup",)),
        Metric(name, help, value, has_backup, ("upgrade-cluster",)),
    )


METRICS = (
    Metric("tiphys_runs_total", "Number of completed runs.", "'1'", labels=("runbook", "phase"), counts=True),
    Metric(
        "tiphys_run_timestamp_seconds",
        "End of the last run with this phase, as a Unix timestamp.",
        NOW,
        labels=("runbook", "phase"),
    ),
    Metric(
        "tiphys_schedule_timestamp_seconds",
        "End of the schedule's last run with this phase, as a Unix timestamp.",
        NOW,
        runbooks=tuple(_STARTED_BY),
        labels=("runbook", "phase"),
        per_cluster=False,
    ),
    Metric(
        "tiphys_verdicts_total",
        "Number of runs by verdict: PASS, FAIL, INVALID or ABORTED.",
        "'1'",
        f"{VERDICT} != ''",
        JUDGED,
        (*_RUN_LABELS, "verdict"),
        counts=True,
    ),
    Metric(
        "tiphys_verdict_timestamp_seconds",
        "End of the last run with this verdict, as a Unix timestamp.",
        NOW,
        f"{VERDICT} != ''",
        JUDGED,
        (*_RUN_LABELS, "verdict"),
    ),
    # Omit INVALID and ABORTED drills, because their downtime does not measure the effect of the injected fault.
    Metric(
        "tiphys_write_downtime_seconds",
        _DOWNTIME,
        output("write-downtime-seconds"),
        f"{VERDICT} in ['PASS', 'FAIL'] && {output('write-downtime-seconds')} != ''",
        DRILLS,
        _RUN_LABELS,
    ),
    _result_gauge(
        "tiphys_write_downtime_seconds",
        _DOWNTIME,
        "write-downtime-seconds",
        *MEASURED[len(DRILLS) :],
        labels=_RUN_LABELS,
    ),
    _result_gauge("tiphys_lost_writes", _LOST, "lost-writes", *MEASURED, labels=_RUN_LABELS),
    _result_gauge("tiphys_game_day_score", "Score of the last game day, 0 to 100.", "score", "game-day"),
    _result_gauge(
        "tiphys_game_day_regressions",
        "Number of drills in the last game day whose write downtime was clearly longer than before.",
        "regressions",
        "game-day",
    ),
    *_backup("tiphys_backup_timestamp_seconds", _STARTED, _DATA_TIME),
    *_backup("tiphys_backup_bytes", _BYTES, output("bytes")),
    *_backup("tiphys_backup_duration_seconds", _SECONDS, output("seconds")),
    Metric(
        "tiphys_backup_verified_timestamp_seconds",
        "Time of the last successful full verification of a backup, as a Unix timestamp.",
        NOW,
        f"{VERDICT} == 'PASS' && workflow.parameters.mode == 'full'",
        ("verify-backup",),
    ),
    _result_gauge(
        "tiphys_backup_rto_seconds",
        "Seconds from requesting a cluster until its data was usable, in the last verification that restored one.",
        "rto-seconds",
        "verify-backup",
    ),
    _result_gauge(
        "tiphys_backup_rpo_seconds",
        "Seconds of writes that a recovery would have lost at the last verification, using the binlog archive if any.",
        "rpo-seconds",
        "verify-backup",
    ),
    _health_gauge(
        "tiphys_cluster_health",
        "Worst severity in the last check-cluster run: 0 ok, 1 warning, 2 critical.",
        "health-level",
    ),
    *(
        _health_gauge("tiphys_cluster_findings", _FINDINGS, result, fixed={"severity": severity})
        for severity, result in (("critical", "critical"), ("warning", "warnings"), ("unknown", "unknown"))
    ),
    _health_gauge(
        "tiphys_cluster_members_online",
        "Number of ONLINE members in the last check-cluster run.",
        "members-online",
    ),
    _cluster_gauge("tiphys_cluster_checked", "1 if the last check examined the cluster, 0 if it could not.", "checked"),
    _cluster_gauge(
        "tiphys_cluster_backup_timestamp_seconds",
        "Time of the data in the newest usable backup, as a Unix timestamp. 0 if there is none, -1 if unknown.",
        "backup-timestamp",
    ),
    _cluster_gauge(
        "tiphys_cluster_backup_max_age_seconds",
        "Age at which the newest backup is stale, in seconds. 0 if the cluster has no scheduled backups.",
        "backup-max-age",
    ),
    _cluster_gauge(
        "tiphys_cluster_verified_timestamp_seconds",
        "Time of the last full PASS of a backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown.",
        "verified",
    ),
    _cluster_gauge(
        "tiphys_cluster_verification_failed_timestamp_seconds",
        "Time of the last FAIL of a backup in the bucket, as a Unix timestamp. 0 if there is none, -1 if unknown.",
        "verification-failed",
    ),
    _cluster_gauge(
        "tiphys_cluster_recovery_estimate_seconds",
        "Estimated duration of a recovery to the present at the last check, in seconds. -1 if unknown.",
        "recovery-estimate",
    ),
    _cluster_gauge(
        "tiphys_cluster_created_timestamp_seconds", "Creation time of the cluster, as a Unix timestamp.", "created"
    ),
    _cluster_gauge(
        "tiphys_cluster_stalls",
        "Number of locks and Routers that stopped clients at the last check. -1 if unknown.",
        "stalls",
    ),
    _cluster_gauge(
        "tiphys_cluster_blocked_sessions",
        "Number of sessions that waited in a stall at the last check. -1 if unknown.",
        "blocked-sessions",
    ),
    _cluster_gauge(
        "tiphys_cluster_oldest_transaction_seconds",
        "Age of the application's oldest open transaction at the last check, in seconds.",
        "oldest-transaction",
    ),
    _cluster_gauge(
        "tiphys_cluster_history_length", "Longest InnoDB history list of a member at the last check.", "history-length"
    ),
    # A `check-cluster` run reports its end time, not its start time, in this "last seen" metric.
    # A cluster counts as deleted if it was last seen before the latest hourly check, which may begin during the run.
    Metric(
        "tiphys_cluster_seen_timestamp_seconds",
        "Time at which a check last found the cluster or its declaration, as a Unix timestamp.",
        NOW,
        f"{_CLUSTERS} != ''",
        CHECKS,
        key="checked-at",
    ),
    Metric(
        "tiphys_check_timestamp_seconds",
        "Start of the last hourly check that reported its results, as a Unix timestamp.",
        output("checked-at"),
        f"status == 'Succeeded' && {output('checked-at')} != ''",
        (HOURLY_CHECK,),
        per_cluster=False,
    ),
    # Argo emits metrics when a run ends. Archiver runs never end, so `schedule-binlogs` emits the archive metrics.
    *(
        _result_gauge(f"tiphys_binlog_{name}", meaning, result, BINLOG_SCHEDULE, per_cluster=False)
        for name, result, meaning in (
            ("clusters", "clusters", "Clusters that archive binlogs."),
            ("lag_seconds", "lag-seconds", "Largest lag among the namespace's binlog archives, in seconds."),
            ("stale_archives", "stale", "Binlog archives that are missing, unreadable, or two minutes overdue."),
            ("gaps", "gaps", "Gaps in binlog archives that no later backup covers."),
            ("archives_without_backup", "without-backup", "Binlog archives with no usable backup to replay onto."),
            ("forks", "forks", "Binlog archives that forked in the last hour, or have had no backup since a fork."),
        )
    ),
    *(
        _result_gauge(name, meaning, result, BINLOG_SCHEDULE, per_cluster=False)
        for name, result, meaning in (
            ("tiphys_mirror_lag_seconds", "mirror-lag-seconds", "Largest age of a declared mirror's data, in seconds."),
            ("tiphys_mirrors_failing", "failing-mirrors", "Mirrors that are behind, stopped or have a damaged source."),
            ("tiphys_standby_lag_seconds", "standby-lag-seconds", "Largest age of a standby's data beyond its delay."),
            ("tiphys_standbys_failing", "failing-standbys", "Standbys that are behind, stopped or diverged."),
        )
    ),
    Metric(
        "tiphys_binlog_schedule_timestamp_seconds",
        "Time of the last successful schedule-binlogs run, as a Unix timestamp.",
        NOW,
        "status == 'Succeeded'",
        (BINLOG_SCHEDULE,),
        per_cluster=False,
    ),
)
"""All metrics. A name appears more than once if templates emit it with different conditions or labels."""


def of(runbook: str) -> list[Counter | Gauge]:
    """Return the metrics of a template that has a `cluster` parameter."""
    return [_to_hera(each, runbook) for each in METRICS if not each.runbooks or runbook in each.runbooks]


def of_schedule(name: str) -> list[Counter | Gauge]:
    """Return the namespace-wide metrics of a template that runs on a schedule.

    For the hourly health check, use `of_hourly_check` instead.
    """
    return [_to_hera(each, name) for each in METRICS if name in each.runbooks and name != HOURLY_CHECK]


def of_checked_cluster() -> list[Gauge]:
    """Return the gauges that the hourly check emits for each cluster.

    The gauges take their values from the input parameters of the template that emits them.
    """
    known = {**_LABELS, "cluster": "{{inputs.parameters.cluster}}"}
    return [
        Gauge(
            name=each.name,
            help=each.emitted_help,
            labels=[MetricLabel(key=key, value={**known, **each.fixed}[key]) for key in each.all_labels],
            # Emit a health gauge (see `_health_gauge`) only if the hourly check was able to check this cluster.
            when="{{inputs.parameters.checked}} == 1" if each.value == output(each.key) else None,
            realtime=False,
            value=f"{{{{inputs.parameters.{each.key}}}}}",
        )
        for each in METRICS
        if each.key
    ]


def of_hourly_check() -> list[Counter | Gauge]:
    """Return the metrics of the hourly check's exit handler. Argo emits them after the per-cluster gauges."""
    return [_to_hera(each, HOURLY_CHECK) for each in METRICS if each.runbooks == (HOURLY_CHECK,)]


def _to_hera(metric: Metric, runbook: str) -> Counter | Gauge:
    known = {**_LABELS, "runbook": _STARTED_BY.get(runbook, runbook), "fault": _FAULTS.get(runbook, "none")}
    known |= metric.fixed
    labels = [MetricLabel(key=key, value=known[key]) for key in metric.all_labels]
    when = None if metric.when == "true" else f"{{{{=status != '' && {metric.when}}}}}"
    if metric.counts:
        return Counter(
            name=metric.name, help=metric.emitted_help, labels=labels, when=when, value=metric.value.strip("'")
        )
    value = _at_end(metric.value)
    return Gauge(name=metric.name, help=metric.emitted_help, labels=labels, when=when, realtime=False, value=value)
