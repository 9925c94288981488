"""Check that all members have the same transactions."""

from __future__ import annotations

from steps.cluster.divergence import MemberComparison
from steps.cluster.health.finding import CRITICAL, OK, Finding, unknown

CHECK = "divergence"


def judge_divergence(comparison: MemberComparison) -> list[Finding]:
    """Report differences, skipped members and leftover test tables. The diagnosis finds the members to rebuild."""
    findings = []
    if comparison.differences:
        impact = "the members' data may differ although all are ONLINE, so a failover can lose writes"
        findings.append(Finding(CHECK, CRITICAL, comparison.summary(), impact, "correct the findings above first"))
    elif comparison.compared:
        agreed = MemberComparison(comparison.compared, comparison.transactions)
        findings.append(Finding(CHECK, OK, agreed.summary()))
    if comparison.skipped:
        advice = "run check-cluster again when all members are ONLINE and the cluster has committed a transaction"
        findings.append(unknown(CHECK, f"not compared: {'; '.join(comparison.skipped)}", advice))
    elif comparison.evidence_tables and not comparison.differences:
        tables = ", ".join(comparison.evidence_tables)
        findings.append(Finding(CHECK, OK, f"the members now agree on the test rows in {tables}, which you can drop"))
    return findings
