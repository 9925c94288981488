"""Generates docs/metrics.md, which describes the metrics, the dashboard and the alerts."""

from tiphys.monitoring.alerts import ALERTS
from workflows.building.metrics import METRICS

PAGE = "../../docs/metrics.md"
"""Path of the generated metrics reference, relative to manifests/base."""

_HEAD = """\
<!-- Rendered by `tiphys render` from workflows/building/metrics.py and tiphys/monitoring. Do not edit. -->
# Metrics, dashboard and alerts

Argo's controller updates these metrics at the end of each run. It serves them on port 9090 at `/metrics`, by default
over TLS with a self-signed certificate. Argo's install manifest has no Service for this port. To create one, run:

    kubectl -n argo expose deployment workflow-controller --name=workflow-controller-metrics --port=9090

If you installed Argo Workflows with its Helm chart, set `controller.metricsConfig.enabled` to true instead. The chart
then creates a Service on port 8080, which serves the metrics over plain HTTP.

Configure Prometheus to scrape that Service. Every metric has the label `cluster_namespace`, and none has a run's name.
A metric without the label `cluster` covers a whole namespace. The `tiphys_binlog_*` metrics are updated every minute.

If the scrape job has its own label `cluster`, as in GKE's managed Prometheus, the metrics' label becomes
`exported_cluster`. The alerts and the dashboard accept both names. They do not distinguish Kubernetes clusters, so
evaluate the rules separately for each one. On GKE, put them in a ClusterRules object.

The hourly check (`check-all-clusters-once`) sets the same `tiphys_cluster_*` series as `check-cluster`, for every
cluster and in one pod, even if it fails on critical findings. A [declared cluster](fleet.md#declared-clusters) that
does not exist has one critical finding.
"""

_TAIL = """\
| label | values |
| --- | --- |
| `runbook` | The template's name. For a schedule: `reap`, `backup`, `verify-backup`, `prune-backups` or `game-day`. |
| `fault` | The drill's fault, `drain-node` for `node-drain-drill`, or `none` for other runbooks. |
| `phase` | Succeeded, Failed or Error. |

A run emits only the values that it measured. Dry runs and INVALID or ABORTED drills emit no downtime. A backup is
unfiltered if it has neither `include` nor `exclude`. Help texts and the dashboard call it full, even a differential.

## Limitations

- **The controller loses its metrics when it restarts.** Each metric reappears after the next run that emits it. Query
  timestamps (`_timestamp_seconds`) with `last_over_time`, and counters with `increase`. The alerts keep using the last
  check's results for up to a day. `TiphysLostWrites` resolves.
- **The controller keeps the series of a deleted cluster** until it restarts. The alerts and the health and age panels
  drop it after the next hourly check, when its `tiphys_cluster_seen_timestamp_seconds` falls behind the namespace's
  `tiphys_check_timestamp_seconds`. Declare a cluster if its deletion must raise an alert.
- If the controller has `metricsTTL` set, it also drops metrics older than that. Leave it unset, or set it to more than
  a week.
- `increase` ignores a counter's first value, so it misses the first run of each kind and the first run after a
  controller restart. The dashboard's queries correct for this, and the alerts use timestamps instead.
- Only the templates in the table emit metrics. A run that Argo rejects as invalid, or that is terminated while it waits
  for a lock, emits none.
- The local platform ignores the metrics in the templates.

## Dashboard

Import `manifests/grafana/tiphys.json` into Grafana 12 (Dashboards, New, Import) and select your Prometheus data source.
The dashboard shows:

- the latest verdicts, write downtime by fault, and lost writes
- the age, size and duration of backups, their last verification, and the state of binlog archives
- runs and failures, game days, the findings of the checks, and the time since the last hourly check and `reap`

A test checks that the panels use every metric in the table, and no unknown metrics or labels. The dashboard has not
been tested in a running Grafana.

## Alerts

`manifests/examples/prometheus-rule.yaml` contains these alerts for the Prometheus Operator. Add the labels that your
Prometheus uses to select rules. The tests run every rule through `promtool`, with data that fires it and data that does
not.

For routing, every alert has the label `namespace`. An alert about one cluster has its name in `cluster` and in
`mysql_cluster`. Use the latter if your monitoring system sets `cluster` itself.
"""

_AFTER_ALERTS = """\
If you uninstall Tiphys from a namespace, silence `TiphysCheckNotReporting`, `TiphysReapFailing` and
`TiphysBinlogScheduleFailing` for it. They end 30 days after the controller's next restart.

### Verifications

Both verification alerts use the runs' metrics and the verdicts that the check finds in the bucket. If a cluster with
scheduled backups has never passed, the eight days count from its creation. `TiphysVerificationFailed` ends with the
next PASS, or 30 days after the failed backup is pruned and the controller has restarted.

### Stale backups

The parameter `max-age-hours` of the CronWorkflow `nightly-backup` is the age limit for the schedule, the checks and the
alerts in its namespace. If you back up less often, raise it along with the schedule. If it is 0, or the CronWorkflow
does not exist, the checks and alerts use the default. The alerts follow a change after the next check. A cluster with
[its own schedule](backups.md#a-schedule-for-one-cluster) has its own limit.

The alerts take the newest usable backup from the last check, which reads the bucket. `TiphysBackupTooOld` or
`TiphysNeverBackedUp` therefore fires under the same condition as the [finding](check-cluster.md) `backups`:

| case | result |
| --- | --- |
| The cluster has no scheduled backups (`tiphys.dev/backups`). | No alert. |
| The newest backup failed verification. | The one before it counts. |
| An unfiltered backup finishes between two checks. | The alert resolves at once. |
| The check cannot read the bucket. | The last successful `backup` run counts. |
| No check reports in the namespace. | The last successful `backup` run counts, with the default limit. |
"""


def metrics_page() -> str:
    lines = [_HEAD, "| metric | type | labels | meaning | emitted by |", "| --- | --- | --- | --- | --- |"]
    for name in dict.fromkeys(item.name for item in METRICS):
        rows = [item for item in METRICS if item.name == name]
        first = rows[0]
        kind = "counter" if first.counts else "gauge"
        labels = ", ".join(f"`{label}`" for label in first.all_labels[1:])
        runbooks = sorted({runbook for item in rows for runbook in item.runbooks})
        templates = ", ".join(f"`{runbook}`" for runbook in runbooks) or "every runbook with a `cluster` parameter"
        lines.append(f"| `{first.full_name}` | {kind} | {labels} | {first.help} | {templates} |")
    alerts = ["| alert | severity | condition |", "| --- | --- | --- |"]
    alerts += [f"| `{item.name}` | {item.severity} | {item.when} |" for item in ALERTS]
    return "\n".join([*lines, "", _TAIL, *alerts, "", _AFTER_ALERTS])
