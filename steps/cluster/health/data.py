"""Health checks for replication lag, errant transactions, tables without a primary key and unfinished restores."""

from __future__ import annotations

from steps.cluster.health.facts import Facts
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, first, unknown
from steps.core.report.text import counted

QUEUE_LIMIT = 1000
"""Queue length above which a member is lagging. A busy cluster commits this many transactions in about a second."""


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
    from steps.cluster.restores.state import REPLACE_PHASES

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
