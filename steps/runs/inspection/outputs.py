"""Logs the findings of a health check, and writes its reports and outputs."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path

import click

from steps.backups.status.backups import BackupStatus
from steps.cluster.health.finding import CRITICAL, OK, UNKNOWN, WARNING, Finding, first, health
from steps.core import polling
from steps.core.declare import artifact, outputs_folder, parameter
from steps.core.errors import FoundCritical, FoundWarning, StepError
from steps.core.log import log
from steps.runs.inspection import metrics, report
from steps.runs.inspection.cluster_metrics import cluster_metrics
from steps.runs.inspection.critical_findings import critical_findings
from steps.runs.inspection.examine import CheckedCluster

JSON, HTML, XML, PROMETHEUS = "report.json", "report.html", "report.xml", "metrics.prom"
NEVER = "never"


@dataclass(frozen=True)
class CheckClusterOutputs:
    health: str = parameter("Highest severity found: ok, warning or critical.", is_global=True)
    health_level: int = parameter("Highest severity as a number: 0 ok, 1 warning, 2 critical.", is_global=True)
    findings: int = parameter("Number of findings that are warnings or critical.", is_global=True)
    critical: int = parameter("Number of critical findings.", is_global=True)
    warnings: int = parameter("Number of warnings.", is_global=True)
    unknown: int = parameter("Number of checks that could not run.", is_global=True)
    members_online: int = parameter("Number of ONLINE members across all checked clusters.", is_global=True)
    summary: str = parameter("One-line summary of the findings.", is_global=True)
    report: Path | None = artifact("All findings and metrics as JSON.", JSON)
    page: Path | None = artifact("Report as an HTML page.", HTML)
    junit: Path | None = artifact("Findings as JUnit XML.", XML)
    prometheus: Path | None = artifact("Metrics in the Prometheus text format.", PROMETHEUS)
    clusters: str = parameter("Health of each cluster, such as `orders=ok shop=warning`.", is_global=True, default="")
    critical_findings: str = parameter(
        "Critical findings as a JSON list with the keys cluster, check, seen, means and run. At most 32 kB.",
        is_global=True,
        default="[]",
    )
    cluster_metrics: str = parameter("Values of each cluster's metrics, as a JSON list.", is_global=True, default="[]")
    checked_at: int = parameter("Time of the check, as a Unix timestamp.", is_global=True, default=0)


def log_findings(one: CheckedCluster) -> CheckedCluster:
    for finding in one.findings:
        log_finding(one.name, finding)
    return one


def log_finding(cluster: str, finding: Finding) -> None:
    fields = {"cluster": cluster, **{key: value for key, value in asdict(finding).items() if value}}
    if finding.severity == CRITICAL:
        log("check-failed", **fields)
    elif finding.severity == WARNING:
        log("check-warned", **fields)
    else:
        log("check-passed" if finding.severity == OK else "check-skipped", **fields)


def write_reports(
    examined: Sequence[CheckedCluster],
    fail_on: str,
    as_json: bool,
    missing: report.Missing = (),
    unchecked: Mapping[str, BackupStatus] | None = None,
    listed_at: int | None = None,
    started: float | None = None,
) -> CheckClusterOutputs:
    """Write the reports and return the outputs.

    Args:
        fail_on: Lowest severity that makes the step fail, or "never".
        as_json: Whether to also print the JSON report.
        missing: Findings about triggers, and about declared clusters that could not be examined.
        unchecked: The backup status of each cluster that exists but could not be checked, by name.
        listed_at: Time at which the clusters were listed, as a Unix timestamp. The default is now.
        started: Value of `polling.now` when the check began, for the duration in the JUnit report.

    Raises:
        FoundCritical: There is a critical finding, and `fail_on` is not "never".
        FoundWarning: There are warnings but no critical findings, and `fail_on` is "warning".
    """
    checked_at, folder = datetime.now(UTC), outputs_folder()
    seconds = 0.0 if started is None else polling.now() - started
    document = report.document(examined, checked_at, missing)
    text = json.dumps(document, indent=2) + "\n"
    (folder / JSON).write_text(text)
    (folder / HTML).write_text(report.render(examined, checked_at, os.environ.get("TIPHYS_WORKFLOW", ""), missing))
    (folder / XML).write_bytes(report.to_xml(examined, checked_at, seconds, missing))
    (folder / PROMETHEUS).write_text(
        metrics.exposition([gauge for cluster in examined for gauge in metrics.gauges(cluster)])
    )
    if as_json:
        click.echo(text)
    problems = [(cluster.name, finding) for cluster in examined for finding in cluster.of(CRITICAL, WARNING)]
    problems += missing
    worst = health([finding for _, finding in problems])
    outputs = CheckClusterOutputs(
        health=worst,
        health_level=metrics.LEVELS[worst],
        findings=len(problems),
        critical=sum(finding.severity == CRITICAL for _, finding in problems),
        warnings=sum(finding.severity == WARNING for _, finding in problems),
        unknown=sum(len(cluster.of(UNKNOWN)) for cluster in examined),
        members_online=sum(cluster.inspection.facts.topology.online for cluster in examined),
        summary="; ".join(f"{name}: {finding.check}: {finding.seen}" for name, finding in problems)[:500]
        or _healthy_summary(examined, list(unchecked or ())),
        report=folder / JSON,
        page=folder / HTML,
        junit=folder / XML,
        prometheus=folder / PROMETHEUS,
        clusters=" ".join(f"{cluster.name}={cluster.health}" for cluster in examined),
        critical_findings=critical_findings(problems),
        cluster_metrics=cluster_metrics(examined, missing, unchecked or {}),
        checked_at=listed_at or int(checked_at.timestamp()),
    )
    error = failure(problems, fail_on)
    if error is not None:
        error.outputs = outputs
        raise error
    return outputs


def failure(problems: Sequence[tuple[str, Finding]], fail_on: str) -> StepError | None:
    """Return the error to raise for the findings, or None if they are below the `fail_on` severity.

    Args:
        problems: Pairs of a cluster name and a warning or critical finding.
        fail_on: Lowest severity that makes the step fail, or "never".
    """
    worst = health([finding for _, finding in problems])
    if fail_on == NEVER or worst == OK or (worst == WARNING and fail_on == CRITICAL):
        return None
    lines = [
        f"{name}: {problem.check}: {problem.seen}: {problem.means}. To do: {problem.run}"
        for name, problem in problems
        if problem.severity == worst
    ]
    error_class, label = (FoundCritical, "Critical") if worst == CRITICAL else (FoundWarning, "Warning")
    return error_class(f"{label}: {'; '.join(lines)}.")


def _healthy_summary(examined: Sequence[CheckedCluster], unchecked: Sequence[str] = ()) -> str:
    if unchecked:
        return f"not checked: {first(unchecked)}"
    return f"no problems found: {', '.join(cluster.name for cluster in examined)}" if examined else "no clusters"
