"""The Grafana dashboard for verdicts, write downtime, lost writes, backups, runs and cluster health."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from tiphys.monitoring.queries import (
    RETENTION,
    added,
    backup_age,
    backup_limit,
    by_namespace,
    existing,
    last_check,
    last_verdict,
    latest,
    maximum,
    reported,
    schedule_age,
    series,
    verification_age,
    with_cluster,
)

PAGE = "../grafana/tiphys.json"
"""Path of the generated Grafana dashboard, relative to manifests/base."""

_NAMESPACE = {"cluster_namespace": '=~"$namespace"'}
_SOURCE = {"type": "prometheus", "uid": "${datasource}"}
_RUN = ("runbook", "fault")


def _series(name: str, **matchers: str) -> str:
    return series(name, **_NAMESPACE, **matchers)


def _chosen(expression: str) -> str:
    """Return the series of `expression` that belong to the clusters selected in the dashboard.

    A selector cannot do this, because the cluster's name may be in `cluster` or in `exported_cluster`.
    """
    marked = f'label_replace({expression}, "chosen", "yes", "cluster", "$cluster")'
    return f'max without (chosen) ({marked} and on (chosen) label_replace(vector(1), "chosen", "yes", "", ""))'


def _gauge(name: str, *labels: str) -> str:
    return _chosen(maximum(_series(name), *labels))


@dataclass(frozen=True)
class Panel:
    """A dashboard panel.

    Attributes:
        kind: Grafana panel type.
        queries: Pairs of PromQL expression and legend.
        unit: Grafana unit name.
        width: Width in grid columns, out of 24.
        about: Description, shown in the panel's tooltip.
        limit: Threshold at which the value turns red, or None for no threshold.
        steps: Whether to draw a step line instead of interpolating between values.
    """

    title: str
    kind: str
    queries: Sequence[tuple[str, str]]
    unit: str = "short"
    width: int = 12
    about: str = ""
    limit: float | None = None
    steps: bool = True


def _of_namespace(name: str) -> str:
    return by_namespace(_series(name))


def _added(name: str, by: str, **matchers: str) -> str:
    return f"sum by ({by}) ({_chosen(with_cluster(added(_series(name, **matchers), '$__range')))})"


def _checked(name: str, *labels: str) -> str:
    return _chosen(existing(reported(_series(name), *labels)))


_REAPED = series("tiphys_schedule_timestamp_seconds", **_NAMESPACE, runbook='="reap"', phase='="Succeeded"')
_FAILURES = _chosen(latest(_series("tiphys_run_timestamp_seconds", phase='!="Succeeded"'), "runbook"))
_NO_BACKUP = f"{reported(_series('tiphys_cluster_backup_timestamp_seconds'))} == 0"
_VERDICTS = _chosen(latest(_series("tiphys_verdict_timestamp_seconds"), *_RUN, "verdict"))

PANELS = (
    Panel(
        "Last verdicts",
        "table",
        [(f"1000 * topk by (cluster_namespace, cluster, runbook, fault) (1, {_VERDICTS})", "")],
        "dateTimeFromNow",
        16,
        "The latest verdict and its time, for each drill and fault, for game days, and for verifications.",
    ),
    Panel(
        "Lost writes",
        "stat",
        [(_gauge("tiphys_lost_writes", *_RUN), "{{cluster}} {{runbook}} {{fault}}")],
        width=8,
        about="Acknowledged writes that were lost in the last run of each runbook and fault.",
        limit=1,
    ),
    Panel(
        "Write downtime by fault",
        "timeseries",
        [(_gauge("tiphys_write_downtime_seconds", *_RUN), "{{cluster}} {{runbook}} {{fault}}")],
        "s",
        about="The longest time without an acknowledged write (RTO). INVALID and ABORTED drills are excluded.",
    ),
    Panel(
        "Verdicts in this time range",
        "bargauge",
        [(_added("tiphys_verdicts_total", "runbook, fault, verdict"), "{{runbook}} {{fault}} {{verdict}}")],
    ),
    Panel(
        "Age of the newest usable backup",
        "timeseries",
        [
            (_chosen(existing(backup_age(**_NAMESPACE))), "{{cluster}}"),
            (by_namespace(_chosen(existing(backup_limit(**_NAMESPACE)))), "{{cluster_namespace}} limit"),
        ],
        "s",
        about="The period of writes that would be lost if only the backup survived (RPO).",
        steps=False,
    ),
    Panel(
        "Age of the last backup verification",
        "timeseries",
        [
            (_chosen(existing(verification_age(**_NAMESPACE))), "{{cluster}}"),
            (_chosen(existing(f"time() - {last_verdict('FAIL', **_NAMESPACE)}")), "{{cluster}} last FAIL"),
        ],
        "s",
        about="Time since a backup last passed a full verification, or else since the cluster was created.",
        limit=8 * 24 * 3600,
        steps=False,
    ),
    Panel(
        "Verified: time to restore (RTO), writes at risk (RPO)",
        "timeseries",
        [
            (_gauge("tiphys_backup_rto_seconds"), "{{cluster}} RTO"),
            (_gauge("tiphys_backup_rpo_seconds"), "{{cluster}} RPO"),
            (f"({_checked('tiphys_cluster_recovery_estimate_seconds')}) >= 0", "{{cluster}} estimated recovery"),
        ],
        "s",
    ),
    Panel(
        "Duration of a full backup",
        "timeseries",
        [(_gauge("tiphys_backup_duration_seconds"), "{{cluster}}")],
        "s",
        6,
    ),
    Panel("Size of a full backup", "timeseries", [(_gauge("tiphys_backup_bytes"), "{{cluster}}")], "bytes", 6),
    Panel(
        "Lag of binlog archives",
        "timeseries",
        [
            (_of_namespace("tiphys_binlog_lag_seconds"), "{{cluster_namespace}} largest lag"),
            (schedule_age(**_NAMESPACE), "{{cluster_namespace}} since last check"),
        ],
        "s",
        about="Covers all clusters in the namespace. Updated every minute, or every 30 minutes if no cluster archives.",
    ),
    Panel(
        "Problems of binlog archives",
        "timeseries",
        [
            (_of_namespace("tiphys_binlog_stale_archives"), "{{cluster_namespace}} stale"),
            (_of_namespace("tiphys_binlog_gaps"), "{{cluster_namespace}} gaps with no later backup"),
            (_of_namespace("tiphys_binlog_archives_without_backup"), "{{cluster_namespace}} without a backup"),
            (_of_namespace("tiphys_binlog_forks"), "{{cluster_namespace}} forked"),
        ],
        about="Covers all clusters in the namespace. Run check-cluster for details.",
        limit=1,
    ),
    Panel(
        "Lag of mirrors",
        "timeseries",
        [(_of_namespace("tiphys_mirror_lag_seconds"), "{{cluster_namespace}}")],
        unit="s",
    ),
    Panel(
        "Failing mirrors", "timeseries", [(_of_namespace("tiphys_mirrors_failing"), "{{cluster_namespace}}")], limit=1
    ),
    Panel(
        "Lag of standbys",
        "timeseries",
        [(_of_namespace("tiphys_standby_lag_seconds"), "{{cluster_namespace}}")],
        unit="s",
    ),
    Panel(
        "Failing standbys", "timeseries", [(_of_namespace("tiphys_standbys_failing"), "{{cluster_namespace}}")], limit=1
    ),
    Panel(
        "Clusters that archive binlogs",
        "timeseries",
        [(_of_namespace("tiphys_binlog_clusters"), "{{cluster_namespace}}")],
        width=24,
    ),
    Panel(
        "Runs in this time range",
        "bargauge",
        [(_added("tiphys_runs_total", "runbook, phase"), "{{runbook}} {{phase}}")],
    ),
    Panel(
        "Failed runs in this time range",
        "bargauge",
        [(_added("tiphys_runs_total", "cluster, runbook", phase='!="Succeeded"'), "{{cluster}} {{runbook}}")],
        limit=1,
    ),
    Panel(
        "Game days",
        "timeseries",
        [
            (_gauge("tiphys_game_day_score"), "{{cluster}} score"),
            (_gauge("tiphys_game_day_regressions"), "{{cluster}} regressions"),
        ],
        width=8,
    ),
    Panel(
        "Findings of the checks",
        "timeseries",
        [(_checked("tiphys_cluster_findings", "severity"), "{{cluster}} {{severity}}")],
        width=8,
    ),
    Panel(
        "Health and members",
        "timeseries",
        [
            (_checked("tiphys_cluster_health"), "{{cluster}} health (2 is critical)"),
            (_checked("tiphys_cluster_members_online"), "{{cluster}} members ONLINE"),
        ],
        width=8,
        about="Health in the last check, hourly or manual: 0 ok, 1 warning, 2 critical.",
    ),
    Panel(
        "Clusters without a backup or a check",
        "timeseries",
        [
            (f"({_checked('tiphys_cluster_checked')}) + 1 == 1", "{{cluster}} could not be checked"),
            (
                f"({_checked('tiphys_cluster_created_timestamp_seconds')}) * 0 + 1 and {_NO_BACKUP}",
                "{{cluster}} no backup",
            ),
        ],
        width=8,
        about="Clusters that the last check could not examine, and those with scheduled backups but no usable backup.",
    ),
    Panel(
        "Time since the last check and reap",
        "timeseries",
        [
            (f"time() - {last_check(**_NAMESPACE)}", "{{cluster_namespace}} hourly check"),
            (f"time() - {by_namespace(f'last_over_time({_REAPED}[{RETENTION}])')}", "{{cluster_namespace}} reap"),
        ],
        "s",
        8,
        "The check reports every hour, and reap succeeds every five minutes.",
        steps=False,
    ),
    Panel(
        "Last failed runs",
        "table",
        [(f"1000 * {_FAILURES}", "")],
        "dateTimeFromNow",
        8,
        "The time of the last failure of each runbook on each cluster.",
    ),
    Panel(
        "Stalls",
        "timeseries",
        [
            (_checked("tiphys_cluster_stalls"), "{{cluster}} stalls"),
            (_checked("tiphys_cluster_blocked_sessions"), "{{cluster}} blocked sessions"),
        ],
        width=8,
    ),
    Panel(
        "Oldest transaction",
        "timeseries",
        [(_checked("tiphys_cluster_oldest_transaction_seconds"), "{{cluster}}")],
        "s",
        8,
    ),
    Panel("History list", "timeseries", [(_checked("tiphys_cluster_history_length"), "{{cluster}}")], width=8),
)


def dashboard(panels: Sequence[Panel] = PANELS) -> str:
    """Return the dashboard as deterministic JSON for import into Grafana 12."""
    rendered: list[dict[str, Any]] = []
    x = y = 0
    for number, panel in enumerate(panels, start=1):
        if x + panel.width > 24:
            x, y = 0, y + 8
        rendered.append({"id": number, "gridPos": {"x": x, "y": y, "w": panel.width, "h": 8}, **_panel_json(panel)})
        x += panel.width
    document = {
        "uid": "tiphys",
        "title": "Tiphys: MySQL runbooks",
        "description": "Drills, backups, backup verification and day-2 runbooks. Generated by `tiphys render`.",
        "tags": ["mysql", "tiphys", "argo-workflows"],
        "schemaVersion": 41,
        "version": 1,
        "editable": True,
        "graphTooltip": 1,
        "refresh": "1m",
        "time": {"from": "now-30d", "to": "now"},
        "timezone": "utc",
        "annotations": {"list": []},
        "links": [],
        "templating": {"list": [_source(), _choice("namespace", "cluster_namespace"), _choice("cluster", "cluster")]},
        "panels": rendered,
    }
    return json.dumps(document, indent=2) + "\n"


def _source() -> dict[str, Any]:
    return {"name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus", "current": {}}


def _choice(name: str, label: str) -> dict[str, Any]:
    # Fill the drop-down list from the health check's metric as well as from the run counter.
    # The run counter alone would miss a cluster that is checked hourly but has never been the target of a run.
    names = map(series, ("tiphys_runs_total", "tiphys_cluster_seen_timestamp_seconds"))
    query = f"query_result({maximum(' or '.join(f'last_over_time({each}[$__range])' for each in names))})"
    return {
        "name": name,
        "label": name.capitalize(),
        "type": "query",
        "datasource": _SOURCE,
        "query": {"query": query, "refId": name},
        "definition": query,
        "regex": f'/\\b{label}="([^"]+)"/',
        "refresh": 2,
        "sort": 1,
        "multi": True,
        "includeAll": True,
        "allValue": ".*",
        "current": {"text": ["All"], "value": ["$__all"]},
    }


def _panel_json(panel: Panel) -> dict[str, Any]:
    is_instant = panel.kind != "timeseries"
    targets = [
        {
            "refId": chr(ord("A") + index),
            "datasource": _SOURCE,
            "expr": expression,
            "legendFormat": legend,
            "instant": is_instant,
            "range": not is_instant,
            "format": "table" if panel.kind == "table" else "time_series",
        }
        for index, (expression, legend) in enumerate(panel.queries)
    ]
    defaults: dict[str, Any] = {"unit": panel.unit, "min": 0, "color": {"mode": "palette-classic"}}
    if panel.limit is not None:
        colours = [{"color": "green", "value": None}, {"color": "red", "value": panel.limit}]
        defaults |= {"thresholds": {"mode": "absolute", "steps": colours}, "color": {"mode": "thresholds"}}
    rendered: dict[str, Any] = {
        "type": panel.kind,
        "title": panel.title,
        "description": panel.about,
        "datasource": _SOURCE,
        "targets": targets,
        "fieldConfig": {"defaults": defaults, "overrides": []},
        "options": {},
    }
    if panel.kind == "timeseries":
        shape: dict[str, Any] = {"lineInterpolation": "stepAfter" if panel.steps else "linear", "spanNulls": True}
        if panel.limit is not None:
            shape |= {"thresholdsStyle": {"mode": "line"}}
            defaults["color"] = {"mode": "palette-classic"}
        defaults["custom"] = shape
        rendered["options"] = {"legend": {"displayMode": "list", "placement": "bottom"}, "tooltip": {"mode": "multi"}}
    elif panel.kind == "table":
        defaults.pop("min")
        order = {name: index for index, name in enumerate(("cluster_namespace", "cluster", *_RUN, "verdict", "Value"))}
        arranged = {
            "excludeByName": {"Time": True},
            "indexByName": order,
            "renameByName": {"cluster_namespace": "namespace", "Value": "time"},
        }
        rendered["transformations"] = [{"id": "organize", "options": arranged}]
        defaults["mappings"] = []
        rendered["fieldConfig"]["overrides"] = [_verdict_colours()]
    else:
        defaults["decimals"] = 0
        rendered["options"] = {"reduceOptions": {"calcs": ["lastNotNull"], "fields": "", "values": False}}
        if panel.kind == "bargauge":
            rendered["options"] |= {"orientation": "horizontal", "displayMode": "basic"}
    return rendered


def _verdict_colours() -> dict[str, Any]:
    colours = {"PASS": "green", "FAIL": "red", "INVALID": "orange", "ABORTED": "orange"}
    mapped = {verdict: {"color": colour, "index": index} for index, (verdict, colour) in enumerate(colours.items())}
    return {
        "matcher": {"id": "byName", "options": "verdict"},
        "properties": [
            {"id": "mappings", "value": [{"type": "value", "options": mapped}]},
            {"id": "custom.cellOptions", "value": {"type": "color-text"}},
        ],
    }
