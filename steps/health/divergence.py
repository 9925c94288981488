"""Judging whether the members hold the same transactions."""

from __future__ import annotations

from steps.binlogs.divergence import ADVICE, MemberComparison
from steps.health.finding import CRITICAL, OK, Finding, unknown

CHECK = "divergence"


def judge_divergence(comparison: MemberComparison) -> list[Finding]:
    """Return the findings about differences, members that were not compared, and evidence that is no longer needed."""
    findings = []
    if comparison.differences:
        means = (
            "their data may differ although all are ONLINE: a failover can lose writes, an update can stop a member's "
            "applier, and a backup of one member may not fit another's binary log. Drills and backups refuse to run"
        )
        findings.append(Finding(CHECK, CRITICAL, comparison.summary(), means, ADVICE))
    elif comparison.compared:
        agreed = MemberComparison(comparison.compared, comparison.transactions)
        findings.append(Finding(CHECK, OK, agreed.summary()))
    if comparison.skipped:
        run = "run check-cluster again when all members are ONLINE and the cluster has committed a transaction"
        findings.append(unknown(CHECK, f"not compared: {'; '.join(comparison.skipped)}", run))
    elif comparison.evidence_tables and not comparison.differences:
        tables = ", ".join(comparison.evidence_tables)
        findings.append(Finding(CHECK, OK, f"the members now agree on the test rows in {tables}, which you can drop"))
    return findings
