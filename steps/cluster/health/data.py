"""Health checks for replication lag, errant transactions, tables without a primary key and unfinished restores."""

from collections.abc import Sequence

from steps.clients.mysql.prepared_xa import how_to_finish
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, first, unknown
from steps.cluster.state.divergence import MemberComparison
from steps.cluster.state.facts.read_servers import LONG_PREPARED_SECONDS
from steps.cluster.state.facts.values import Facts, Server
from steps.core.text import counted
lazy from steps.cluster.state.restores.state import REPLACE_PHASES

QUEUE_LIMIT = 1000
"""Queue length above which a member is lagging. A busy cluster commits this many transactions in about a second."""

CHECK = "divergence"


def judge_replication(facts: Facts) -> list[Finding]:
    lagging = {pod: q for pod, q in facts.queues.items() if q.certifying + q.applying > QUEUE_LIMIT}
    findings = [
        Finding(
            "lag",
            WARNING,
            f"{pod}: {q.certifying} transactions are queued for certification and {q.applying} for the applier",
            "reads from this member are stale, and a failover to it would take longer",
            "find the source of the write load, and compare the disk performance of the members",
        )
        for pod, q in sorted(lagging.items())
    ]
    if facts.queues and not lagging:
        findings.append(Finding("lag", OK, f"fewer than {QUEUE_LIMIT} transactions are queued on each member"))
    for pod, gtids in sorted((facts.errant or {}).items()):
        findings.append(
            Finding(
                "errant transactions",
                CRITICAL,
                f"{pod} has {gtids[:200]}",
                "this member has transactions that the primary does not have, so its data differs and it cannot "
                "rejoin the group",
                f"back up {pod}, and then rebuild it",
            )
        )
    if facts.errant is None:
        findings.append(unknown("errant transactions", "there is no primary, or it is blocked or not responding"))
    elif not facts.errant:
        findings.append(Finding("errant transactions", OK, "none"))
    return findings


def judge_tables(facts: Facts) -> list[Finding]:
    """Warn about tables without a primary key, because Group Replication rejects writes to them."""
    if facts.keyless is None:
        return [unknown("primary keys", "there is no primary, or it is not responding")]
    if not facts.keyless:
        return [Finding("primary keys", OK, "every table has a primary key")]
    return [
        Finding(
            "primary keys",
            WARNING,
            f"{counted(len(facts.keyless), 'table')} without a primary key: {first(facts.keyless)}",
            "Group Replication refuses writes to these tables (error 3098)",
            "add a primary key to each table with ALTER TABLE ... ADD PRIMARY KEY",
        )
    ]


def judge_restores(facts: Facts) -> list[Finding]:

    findings = []
    for restore in facts.restores:
        summary = f"backup {restore.backup}, started by {restore.workflow or 'hand'}, phase {restore.phase}"
        if restore.running:
            findings.append(Finding("restore", OK, f"in progress: {summary}"))
            continue
        if restore.phase in REPLACE_PHASES:
            impact = "the live tables are complete, with either the old or the new data, but temporary objects remain"
            findings.append(
                Finding("restore", WARNING, f"not finished: {summary}", impact, "run the same restore again")
            )
            continue
        damaged = restore.phase == "damaged"
        findings.append(
            Finding(
                "restore",
                CRITICAL if damaged else WARNING,
                f"not finished: {summary}",
                "the restored rows are wrong" if damaged else "some restored tables may be empty or incomplete",
                (
                    "drop the restored schemas, which loses anything that clients wrote to them, then restore from a "
                    "different backup"
                )
                if damaged
                else (
                    "run the same restore again to resume it; or drop the restored schemas, which loses "
                    "anything that clients wrote to them"
                ),
            )
        )
    return findings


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


def judge_prepared(servers: Sequence[Server]) -> list[Finding]:
    """Return a warning if an XA transaction has been in the prepared state for more than `LONG_SECONDS`."""
    xids = sorted({xid for server in servers for xid in server.prepared_xa})
    if not xids:
        return []
    summary = f"at least one has been in the prepared state for over {LONG_PREPARED_SECONDS} s: {first(xids)}"
    return [Finding("XA transactions", WARNING, summary, "writes to their rows time out", how_to_finish(xids[:5]))]
