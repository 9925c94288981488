"""The check-cluster and check-all-clusters steps, which report problems, their impact and what to do about them."""

from __future__ import annotations

import json
import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path

import click

from steps import polling
from steps.alerts.new_primary import notice_new_primary
from steps.check_cluster import metrics, report, triggers
from steps.check_cluster.cluster_metrics import cluster_metrics
from steps.check_cluster.critical_findings import critical_findings
from steps.check_cluster.examine import CheckedCluster, examine
from steps.declare import artifact, option, outputs_folder, parameter, step, target_options
from steps.errors import FoundCritical, FoundWarning, Refused, StepError
from steps.health.backup_limit import read_backup_limit
from steps.health.backup_status import BackupStatus, backup_status, read_backups
from steps.health.declared import judge_missing, suggest_protection
from steps.health.finding import CRITICAL, OK, UNKNOWN, WARNING, Finding, first, health
from steps.kube import client
from steps.kube.client import Kube
from steps.kube.declared import read_declarations, with_declared
from steps.kube.pods import name_of
from steps.log import log
from steps.mysql.innodbcluster import SCRATCH_LABEL
from steps.parameters import NAMESPACE_NAME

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


@step("check-cluster")
@target_options
@option(
    "--fail-on",
    type=click.Choice([CRITICAL, WARNING, NEVER]),
    default=CRITICAL,
    help="Lowest severity that makes the run fail. The exit code is 30 for warnings and 31 for critical findings.",
)
@option("--print-json", type=click.BOOL, default=False, help="Also print the report to the log, as JSON.")
def check_cluster(namespace: str, cluster: str, fail_on: str, print_json: bool) -> CheckClusterOutputs:
    """Check a cluster's group, operator, Routers, data, settings, disks, certificates, nodes, locks and backups.

    This step is read-only. By default, it exits with code 31 if there is a critical finding.
    """
    started = polling.now()
    kube = client.connect(namespace)
    return write_reports([check_one(kube, cluster)], fail_on, print_json, started=started)


@step("check-all-clusters")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace whose clusters are checked.")
def check_all_clusters(namespace: str) -> CheckClusterOutputs:
    """Check the health of every InnoDBCluster in the namespace. The scheduled check runs this step.

    It exits with code 31 if any cluster has a critical finding, if a cluster is declared in the ConfigMap
    tiphys-clusters but does not exist, or if a test event does not reach the Sensors. For a cluster labelled
    tiphys.dev/incidents: "on", it records the primary and starts an incident report if the primary has changed
    unexpectedly. It changes nothing else.
    """
    started = polling.now()
    kube = client.connect(namespace)
    listed_at = int(time.time())
    declarations, existing = read_declarations(kube), kube.all("innodbclusters")
    resources = [declarations.apply(item) for item in existing if not item["metadata"].get("deletionTimestamp")]
    # Skip the scratch clusters of backup verifications, which exist for only a few minutes.
    by_name = {name_of(item): item for item in resources if SCRATCH_LABEL not in (item["metadata"].get("labels") or {})}
    if not by_name:
        log("clusters-not-found", namespace=namespace)
    backups = read_backups(resources)
    missing = [*judge_missing(declarations, existing), *triggers.check(kube, os.environ.get("TIPHYS_WORKFLOW", ""))]
    for name, finding in missing:
        _log_finding(name, finding)
    checked, refusals, errors, unchecked = [], list[str](), list[StepError](), dict[str, BackupStatus]()
    for name, resource in by_name.items():
        try:
            checked.append(log_findings(examine(kube, name, backups)))
            notice_new_primary(kube, checked[-1].inspection.facts.topology)
        except StepError as error:  # An error such as a missing Secret must not prevent checking the other clusters.
            log("warning-given", message=f"{name} was not checked: {error}")
            unchecked[name] = backup_status(resource, backups, read_backup_limit(kube))
            if isinstance(error, Refused):
                refusals.append(str(error))
            else:
                errors.append(error)
    outputs = write_reports(checked, NEVER if errors else CRITICAL, False, missing, unchecked, listed_at, started)
    if errors:
        errors[0].outputs = outputs
        raise errors[0]
    if refusals:
        raise Refused(" ".join(refusals), outputs)
    return outputs


def check_one(kube: Kube, cluster: str) -> CheckedCluster:
    resource = with_declared(kube, kube.cluster(cluster))
    for suggestion in suggest_protection(resource):
        log("warning-given", message=f"{cluster}: {suggestion.seen}")
    return log_findings(examine(kube, cluster, read_backups([resource])))


def log_findings(one: CheckedCluster) -> CheckedCluster:
    for finding in one.findings:
        _log_finding(one.name, finding)
    return one


def _log_finding(cluster: str, finding: Finding) -> None:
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
