"""Reports the damaged annotations in which Tiphys keeps its own records, because they make it refuse runs."""

from steps.cluster.health.finding import WARNING, Finding
from steps.cluster.locks import past_runs
from steps.cluster.model import removed_logins
from steps.cluster.model.resource import Cluster
from steps.core.advice import manual

_CHECK = "records"


def judge_records(cluster: Cluster) -> list[Finding]:
    findings = []
    try:
        past_runs.require_readable(cluster)
    except past_runs.DamagedPastRuns as error:
        seen = f"the annotation {past_runs.ANNOTATION} is damaged"
        findings.append(Finding(_CHECK, WARNING, seen, "drills and planned changes are refused", advice=error.advice))
    if removed_logins.has_damaged_removals(cluster):
        seen = f"the annotation {removed_logins.ANNOTATION} is damaged"
        command = f"kubectl annotate innodbcluster {cluster.name} -n {cluster.namespace} {removed_logins.ANNOTATION}-"
        reason = f"{cluster.name}: {seen}. Without it, a removed login returns as an owner unless access is set."
        advice = manual(f"Remove it:\n{command}", reason)
        findings.append(Finding(_CHECK, WARNING, seen, "create-database needs access for a new login", advice=[advice]))
    return findings
