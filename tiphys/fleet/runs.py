"""Derives a cluster's health and its last drill from Workflows and from the operator's status."""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import CRON_LABEL
from steps.cluster.health.finding import CRITICAL, OK, SEVERITIES, UNKNOWN, WARNING
from steps.core.timestamps import require_time
from tiphys.fleet.row import Result
from tiphys.runs.printed import submit_command

SELECTORS = (
    f"{CRON_LABEL}=check-all-clusters",
    f"!{CRON_LABEL},tiphys.dev/template notin (backup,verify-backup,prune-backups,archive-binlogs)",
)
"""Label selectors for the runs of health checks and drills.

Runs that were started from the Argo UI before 0.7.0 have no template label. To include them, the second selector
matches all unscheduled runs, except those of the four backup-related templates, which run often.
"""

CHECK_EXPIRES = timedelta(hours=3)
"""Age after which an hourly health check is considered stale."""

_CHECKS = ("check-cluster", "check-all-clusters-once")
_DRILLS = ("failover-drill", "node-drain-drill")


def health_of(cluster: Object, runs: Sequence[Object], now: datetime, may_read_bucket: bool) -> tuple[Result, str]:
    """Return a cluster's health and an explanatory note.

    The health is the worse of two values: the result of the last health check, and the operator's current status.
    """
    meta = cluster["metadata"]
    created = require_time(meta["creationTimestamp"])
    checks = [
        Result(health, at, name_of(run))
        for run, at, outputs in _finished(runs, _CHECKS)
        for name, _, health in (pair.partition("=") for pair in outputs.get("clusters", "").split())
        if name == meta["name"] and health in SEVERITIES and at >= created
    ]
    repairs = [
        Result(outputs["health"], at, name_of(run))
        for run, at, outputs in _finished(runs, ["auto-repair"])
        if _parameters(run["spec"].get("arguments")).get("cluster") == meta["name"]
        if outputs.get("health") in SEVERITIES and at >= created
    ]
    check = max([*checks, *repairs], key=lambda result: result.at or now, default=None)
    severity, note = _operator_status(cluster)
    if severity != OK and (check is None or SEVERITIES.index(severity) > SEVERITIES.index(check.outcome)):
        return Result(severity, now), note
    command = submit_command("check-cluster", meta["namespace"], cluster=meta["name"])
    if check is None or check.at is None:
        return Result(UNKNOWN), f"no check has finished; run `{command}`"
    if check.outcome != OK:
        show = "report" if may_read_bucket else "wait"
        report = f"see `tiphys {show} {check.name} -n {meta['namespace']}`"
        return check, f"run `{command}`" if check in repairs else report
    if now - check.at > CHECK_EXPIRES:
        return Result(UNKNOWN, check.at, check.name), "the last check is too old; inspect check-all-clusters"
    return check, ""


def _operator_status(cluster: Object) -> tuple[str, str]:
    if Meta(cluster).is_being_deleted:
        return WARNING, "it is being deleted"
    status = (cluster.get("status") or {}).get("cluster") or {}
    state, online, wanted = status.get("status"), status.get("onlineInstances", 0), cluster["spec"].get("instances", 1)
    # Treat ONLINE_PARTIAL as healthy if all members are online.
    # The operator keeps reporting ONLINE_PARTIAL after a scale-down.
    if not state or state == "ONLINE" or (state == "ONLINE_PARTIAL" and online >= wanted):
        return OK, ""
    severity = WARNING if state.startswith("ONLINE") or state in ("PENDING", "INITIALIZING") else CRITICAL
    return severity, f"the operator reports {state}, with {online} of {wanted} members online"


def last_metrics(cluster: Object, runs: Sequence[Object]) -> tuple[datetime, Object] | None:
    """Return the end of the cluster's last health check, and its entry in that check's output `cluster-metrics`."""
    meta = cluster["metadata"]
    created = require_time(meta["creationTimestamp"])
    for _, at, outputs in sorted(_finished(runs, _CHECKS), key=lambda check: check[1], reverse=True):
        with suppress(ValueError):  # The output is empty if the check crashed.
            for entry in json.loads(outputs.get("cluster-metrics", "")):
                if entry["cluster"] == meta["name"] and at >= created:
                    return at, entry
    return None


def last_drill(cluster: str, runs: Sequence[Object]) -> Result | None:
    """Return the cluster's newest drill that has a verdict. This excludes dry runs and drills that refused to start."""
    drills = [
        (at, outputs["verdict"], name_of(run))
        for run, at, outputs in _finished(runs, _DRILLS)
        if outputs.get("verdict") and _parameters(run["spec"].get("arguments")).get("cluster") == cluster
    ]
    if not drills:
        return None
    at, verdict, name = max(drills)
    return Result(verdict, at, name)


def _finished(runs: Sequence[Object], templates: Sequence[str]) -> Iterator[tuple[Object, datetime, dict[str, str]]]:
    """Yield the finished runs of the given templates, each with its end time and outputs."""
    for run in runs:
        status = run.get("status") or {}
        if (run["spec"].get("workflowTemplateRef") or {}).get("name") in templates and status.get("finishedAt"):
            yield run, require_time(status["finishedAt"]), _parameters(status.get("outputs"))


def _parameters(holder: Object | None) -> dict[str, str]:
    return {item["name"]: str(item.get("value") or "") for item in (holder or {}).get("parameters") or []}
