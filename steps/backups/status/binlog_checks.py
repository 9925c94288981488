"""Health checks for the binlog archive and for leftovers from a point-in-time recovery."""

import os
from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from steps.backups.binlogs.archive.documents import iso
from steps.backups.catalog.model import Catalog
from steps.backups.status.backups import BackupStatus
from steps.backups.status.binlogs import GRACE, BinlogStatus, read_binlog_status
from steps.backups.status.keys import usable_keys
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, first
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.model.resource import Cluster
from steps.cluster.state.facts.values import Server
from steps.cluster.state.restores.recovery import CHANNEL
from steps.core.advice import Advice
from steps.core.errors import StepError

CRITICAL_LAG_SECONDS = 3600
"""If the binlog archive exceeds its allowed lag by this many seconds, the warning becomes a critical finding."""
_SEE_RUNS = "check the logs of archive-binlogs and schedule-binlogs"


@dataclass(frozen=True)
class Archiving:
    """Whether binlog archiving is enabled, with the state of the archive or the error from reading it."""

    enabled: bool = False
    status: BinlogStatus | None = None
    error: str = ""


def read_archiving(cluster: Cluster, catalog: Catalog | str) -> Archiving:
    """Read the state of a cluster's binlog archive. `catalog` is the backup catalog, or the error from reading it."""
    archiving = Archiving(cluster.labels.get(BINLOGS_LABEL) == "on")
    if not archiving.enabled:
        return archiving
    if isinstance(catalog, str):
        return replace(archiving, error=catalog)
    try:
        with closing(Bucket.from_environment()) as bucket:
            whole = [backup for backup in catalog.backups if backup.name not in catalog.incomplete]
            keys = usable_keys(os.environ)
            status = read_binlog_status(bucket, cluster, whole, datetime.now(UTC), check_pieces=True, keys=keys)
            return replace(archiving, status=status)
    except StepError as error:
        return replace(archiving, error=str(error))


def judge_archiving(archiving: Archiving, protection: BackupStatus) -> list[Finding]:
    """Check the binlog archive. Archiving is optional, so a cluster without it gets a hint instead of a warning."""
    if not archiving.enabled:
        hint = (
            "archiving is off, so a restore loses all writes since the backup; enable it with deploy-cluster binlogs=on"
        )
        return [Finding("binlogs", OK, hint)] if protection.backups else []
    if archiving.status:
        findings = [_judge_lag(archiving.status), _judge_backup(archiving.status, protection)]
        if warning := archiving.status.clock_warning:
            impact = "a recovery to a time between that commit and the next backup needs a GTID instead"
            cure = protection.catch_up("backup", "Once the clocks are right, a backup makes later times recoverable.")
            findings.append(Finding("binlog times", WARNING, warning, impact, advice=cure))
    elif archiving.error or protection.age > GRACE:
        summary = f"cannot be read: {archiving.error}" if archiving.error else "no archive yet"
        findings = [Finding("binlogs", WARNING, summary, "writes since the last backup can be lost", _SEE_RUNS)]
    else:
        findings = [Finding("binlogs", OK, "no archive yet: the cluster is new")]
    if not protection.backups:
        impact = "the archive is never pruned, and recovery takes longer each day"
        advice = f'label the cluster {BACKUPS_LABEL}: "on" (deploy-cluster with backups=on)'
        findings.append(
            Finding(
                "binlog retention", WARNING, "binlog archiving is on, but scheduled backups are off", impact, advice
            )
        )
    return findings


def _judge_lag(status: BinlogStatus) -> Finding:
    summary = f"archived up to {status.lag.total_seconds():.0f} s ago" + (
        f": {status.problem}" if status.problem else ""
    )
    if not (status.stale or status.problem):
        return Finding("binlogs", OK, summary)
    severity = CRITICAL if (status.lag - status.max_lag).total_seconds() > CRITICAL_LAG_SECONDS else WARNING
    impact = "later writes cannot be recovered if the cluster is lost"
    if status.problem:  # The archiver is running, so another one would have the same problem.
        return Finding("binlogs", severity, summary, impact, _SEE_RUNS)
    reason = f"The binlogs are {summary}. This replaces a missing or lost archiver. If the lag remains, {_SEE_RUNS}."
    return Finding(
        "binlogs", severity, summary, impact, advice=[Advice(reason=reason, runbook="schedule-binlogs-once")]
    )


def _judge_backup(status: BinlogStatus, protection: BackupStatus) -> Finding:
    cure = protection.catch_up("backup", "Point-in-time recovery needs a new backup.") if status.needs_backup else []
    if status.open_gaps:
        summary = f"no backup after the gap {first([str(gap) for gap in status.open_gaps], 2)}"
        return Finding("binlog gap", CRITICAL, summary, "no point in time after the gap can be restored", advice=cure)
    if status.fork and not status.backup:
        summary = f"no backup after the history forked {status.fork}"
        impact = "the cluster may have lost transactions, and no point in time after the fork can be restored"
        return Finding("binlog fork", CRITICAL, summary, impact, advice=cure)
    if not status.backup:
        summary = "there is no usable backup from which the archive can be replayed"
        return Finding("binlog backup", WARNING, summary, "point-in-time recovery is not possible", advice=cure)
    forked = f"; its history began with a fork found at {iso(status.fork.found)}" if status.fork else ""
    return Finding("binlog backup", OK, f"the archive can be replayed from {status.backup}{forked}")


def judge_recovery(servers: Sequence[Server]) -> list[Finding]:
    """Report an unfinished point-in-time recovery and any replication channel that a recovery left behind."""
    if any(server.recovering for server in servers):
        return [Finding("recovery", OK, "in progress")]
    findings = [
        Finding(
            "recovery",
            WARNING,
            f"the recovery from {backup} did not finish",
            "the data is older than the target time, and the server may still have the temporary settings for the "
            "replay",
            "run the same restore again to resume it",
        )
        for backup in sorted({server.unfinished_recovery for server in servers} - {""})
    ]
    if pods := [server.pod for server in servers if server.recovery_channel]:
        findings.append(
            Finding(
                "recovery channel",
                WARNING,
                f"replication channel {CHANNEL} still exists on {first(pods)}",
                "the operator may refuse to let that server rejoin the group",
                f"on each of these servers, run: STOP REPLICA FOR CHANNEL '{CHANNEL}'; RESET REPLICA ALL FOR CHANNEL "
                f"'{CHANNEL}'",
            )
        )
    return findings
