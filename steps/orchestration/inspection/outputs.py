"""Logs the findings of a health check, and writes its reports and outputs."""

import json
import os
import textwrap
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, fields
from datetime import UTC, datetime, timedelta
from pathlib import Path

import click

from steps.backups.status.backups import BackupStatus
from steps.cluster.health.finding import CRITICAL, OK, UNKNOWN, WARNING, Finding, advice_of, first, health
from steps.cluster.health.stalls.findings import CHECKS as SESSION_CHECKS
from steps.core import advice, polling
from steps.core.declare import artifact, parameter
from steps.core.errors import FoundCritical, FoundWarning, StepError
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.orchestration.inspection import metrics, report, triggers
from steps.orchestration.inspection.examine import CheckedCluster
from steps.orchestration.inspection.metrics import LEVELS
from steps.orchestration.inspection.report import Missing
from steps.orchestration.inspection.session_values import NOT_READ, session_values

JSON, HTML, XML, PROMETHEUS = "report.json", "report.html", "report.xml", "metrics.prom"
NEVER = "never"

MAX_BYTES = 32_000
"""Size limit of the output `critical-findings`. Argo stores each output three times in the Workflow object."""

_SUMMARY_LENGTH = 500
_TEXT_LIMITS = (400, 150, 50)
_CLOCK_TOLERANCE = timedelta(minutes=15)

NO_BACKUP, BACKUP_UNKNOWN = 0, -1
"""Special values of `backup_timestamp`: the cluster has no usable backup, or its backups could not be read.

A value must always be emitted, because Argo cannot remove a gauge and would keep exporting the previous value.
"""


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
    values = {"cluster": cluster, **{key: value for key, value in finding.as_json().items() if value}}
    if finding.severity == CRITICAL:
        log("check-failed", **values)
    elif finding.severity == WARNING:
        log("check-warned", **values)
    else:
        log("check-passed" if finding.severity == OK else "check-skipped", **values)


def write_reports(
    examined: Sequence[CheckedCluster],
    fail_on: str,
    as_json: bool,
    missing: Missing = (),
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
    problems += [(name, finding) for name, finding in missing if finding.severity != OK]
    diagnosed = [finding for cluster in examined for finding in cluster.inspection.diagnosis.causes]
    # A warning about sessions is common, and does not explain a critical finding.
    causes = {each.check for each in diagnosed if each.severity == CRITICAL or each.check not in SESSION_CHECKS}
    less_urgent = {cluster.name for cluster in examined if cluster.health != CRITICAL}
    problems.sort(key=lambda pair: (pair[0] in less_urgent, pair[1].check not in causes, pair[1].severity != CRITICAL))
    worst = health([finding for _, finding in problems])
    summary = _problem_summary(problems) or _healthy_summary(examined, list(unchecked or ()), missing)
    outputs = CheckClusterOutputs(
        health=worst,
        health_level=LEVELS[worst],
        findings=len(problems),
        critical=sum(finding.severity == CRITICAL for _, finding in problems),
        warnings=sum(finding.severity == WARNING for _, finding in problems),
        unknown=sum(len(cluster.of(UNKNOWN)) for cluster in examined),
        members_online=sum(cluster.inspection.facts.topology.online for cluster in examined),
        summary=summary + _lags(examined, missing),
        report=folder / JSON,
        page=folder / HTML,
        junit=folder / XML,
        prometheus=folder / PROMETHEUS,
        clusters=" ".join(f"{cluster.name}={cluster.health}" for cluster in examined),
        critical_findings=critical_findings(problems),
        cluster_metrics=cluster_metrics(examined, missing, unchecked or {}),
        checked_at=listed_at or int(checked_at.timestamp()),
    )
    incidents_first = sorted(examined, key=lambda one: (one.name in less_urgent, not one.inspection.diagnosis.advice))
    advice.offer(*(each for one in incidents_first for each in one.next))
    advice.offer(*(each for name, finding in missing if finding.severity != OK for each in advice_of(name, [finding])))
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
    lines, actions = [], set()
    for name, problem in problems:
        if problem.severity == worst:
            action = "" if problem.run in actions else f". To do: {_in_one_line(problem.run)}"
            lines.append(f"{name}: {problem.check}: {problem.seen}: {problem.means}{action}")
            actions.add(problem.run)
    error_class, label = (FoundCritical, "Critical") if worst == CRITICAL else (FoundWarning, "Warning")
    return error_class(f"{label}: {'; '.join(lines)}.")


def _in_one_line(action: str) -> str:
    """Return an action for an error message, which has no room for commands on lines of their own."""
    return f"follow the steps in the output `{advice.NEXT}`" if "\n" in action else action


def _lags(examined: Sequence[CheckedCluster], missing: Missing) -> str:
    findings = [*(each for cluster in examined for each in cluster.findings), *(each for _, each in missing)]
    return "".join(
        f"; {each.seen}" for each in findings if each.severity == OK and each.check in ("move", "mirror", "standby")
    )


def _problem_summary(problems: Sequence[tuple[str, Finding]]) -> str:
    text = "; ".join(f"{name}: {finding.check}: {finding.seen}" for name, finding in problems)
    return textwrap.shorten(text, _SUMMARY_LENGTH, placeholder=" ...")


def _healthy_summary(examined: Sequence[CheckedCluster], unchecked: Sequence[str], missing: Missing) -> str:
    if unchecked:
        return f"not checked: {first(unchecked)}"
    names = report.checked_names(examined, missing)
    return f"no problems found: {names}" if names else "no clusters"


def critical_findings(problems: Sequence[tuple[str, Finding]]) -> str:
    """Return the critical findings as a JSON list of at most `MAX_BYTES` bytes.

    If the list is too long, the texts are shortened first. If that is not enough, findings are dropped, starting with
    the clusters that have the most findings.

    Args:
        problems: Pairs of a cluster name and a finding of any severity.
    """
    counts, ranked = Counter[str](), []
    for cluster, finding in problems:
        if finding.severity == CRITICAL:
            counts[cluster] += 1
            ranked.append((counts[cluster], cluster, finding))
    ranked.sort(key=lambda item: item[0])
    for limit in _TEXT_LIMITS:
        entries = [_entry(cluster, finding, limit) for _, cluster, finding in ranked]
        if _size(entries) <= MAX_BYTES:
            break
    while _size(entries) > MAX_BYTES:
        entries.pop()
    return f"[{','.join(entries)}]"


def _entry(cluster: str, finding: Finding, limit: int) -> str:
    texts = {"seen": finding.seen, "means": finding.means, "run": finding.run}
    shortened = {key: text if len(text) <= limit else f"{text[: limit - 3]}..." for key, text in texts.items()}
    return json.dumps({"cluster": cluster, "check": finding.check, **shortened}, separators=(",", ":"))


def _size(entries: Sequence[str]) -> int:
    return sum(len(entry) + 1 for entry in entries) + 1


@dataclass(frozen=True)
class ClusterMetrics:
    """The values of one cluster's gauges.

    Attributes:
        checked: 0 if the cluster exists but could not be checked. The health values are then not emitted.
        backup_max_age: Age limit of the newest backup in seconds, or 0 if the cluster has no scheduled backups.
        backup_timestamp: Unix time of the newest usable backup's data, `NO_BACKUP` or `BACKUP_UNKNOWN`.
        created: Creation time of the cluster as a Unix timestamp, or 0 if it does not exist.
        verified: Unix time of the last PASS of a full verification, with the special values of `backup_timestamp`.
        verification_failed: The same for the last FAIL.
        recovery_estimate: Estimated seconds for a recovery to the present, or `BACKUP_UNKNOWN`.
    """

    cluster: str
    checked: int = 1
    health_level: int = 0
    critical: int = 0
    warnings: int = 0
    unknown: int = 0
    members_online: int = 0
    backup_max_age: int = 0
    backup_timestamp: int = BACKUP_UNKNOWN
    created: int = 0
    stalls: int = NOT_READ
    blocked_sessions: int = NOT_READ
    oldest_transaction: int = NOT_READ
    history_length: int = NOT_READ
    verified: int = BACKUP_UNKNOWN
    verification_failed: int = BACKUP_UNKNOWN
    recovery_estimate: int = BACKUP_UNKNOWN


KEYS = tuple(item.name.replace("_", "-") for item in fields(ClusterMetrics))
"""The JSON keys of each cluster's entry in the output `cluster-metrics`."""


def cluster_metrics(examined: Sequence[CheckedCluster], missing: Missing, unchecked: Mapping[str, BackupStatus]) -> str:
    """Return a JSON list with one entry per cluster.

    All values are strings, as Argo parameters are.

    Args:
        unchecked: The backup status of each cluster that could not be checked, by name.
    """
    entries = [
        ClusterMetrics(
            one.name,
            health_level=LEVELS[one.health],
            critical=len(one.of(CRITICAL)),
            warnings=len(one.of(WARNING)),
            unknown=len(one.of(UNKNOWN)),
            members_online=one.inspection.facts.topology.online,
            recovery_estimate=_estimated_seconds(one),
            **_backup_values(one.inspection.protection),
            **session_values(one.inspection.diagnosis)._asdict(),
        )
        for one in examined
    ]
    entries += [ClusterMetrics(name, checked=0, **_backup_values(status)) for name, status in unchecked.items()]
    # Add an entry for each cluster that does not exist, but is declared or mirrored.
    # Skip other warnings in `missing`, which only mean that the ConfigMap tiphys-clusters is unreadable.
    absent: dict[str, list[Finding]] = {}
    for name, finding in missing:
        if finding.check == "mirror" or (finding.severity == CRITICAL and finding.check != triggers.CHECK):
            absent.setdefault(name, []).append(finding)
    for name, findings in absent.items():
        counts = Counter(each.severity for each in findings)
        level = LEVELS[health(findings)]
        entries.append(ClusterMetrics(name, health_level=level, critical=counts[CRITICAL], warnings=counts[WARNING]))
    rows = [dict(zip(KEYS, map(str, asdict(entry).values()), strict=True)) for entry in entries]
    return json.dumps(rows, separators=(",", ":"))


def _estimated_seconds(checked: CheckedCluster) -> int:
    estimate = checked.inspection.estimate
    return BACKUP_UNKNOWN if estimate is None or estimate.seconds is None else estimate.seconds


def _backup_values(status: BackupStatus) -> dict[str, int]:
    if status.error or not status.backups:
        newest = BACKUP_UNKNOWN
    else:
        newest = NO_BACKUP if status.newest is None else int((status.at - status.newest).timestamp())
    return {
        "backup_max_age": int(status.limit.total_seconds()) if status.backups else 0,
        "backup_timestamp": newest,
        "created": int((status.at - status.age).timestamp()),
        **({} if newest == BACKUP_UNKNOWN else _verification_times(status)),
    }


def _verification_times(status: BackupStatus) -> dict[str, int]:
    # A future time would hide every later verdict.
    past = [each for each in status.verifications if each.at <= status.at + _CLOCK_TOLERANCE]
    passed = [int(each.at.timestamp()) for each in past if each.verdict == "PASS" and each.full]
    failed = [int(each.at.timestamp()) for each in past if each.verdict == "FAIL"]
    return {"verified": max(passed, default=NO_BACKUP), "verification_failed": max(failed, default=NO_BACKUP)}
