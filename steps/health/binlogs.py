"""Findings about point-in-time recovery: the binlog archive, and what a recovery left behind."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from steps.binlogs.documents import iso
from steps.binlogs.replay import CHANNEL
from steps.dumps.catalog import Catalog
from steps.errors import StepError
from steps.health.backup_status import BackupStatus
from steps.health.binlog_status import GRACE, BinlogStatus, read_binlog_status
from steps.health.finding import CRITICAL, OK, WARNING, Finding, first
from steps.health.servers import Server
from steps.kube.client import Object
from steps.mysql.innodbcluster import BACKUPS_LABEL, BINLOGS_LABEL
from steps.s3.bucket import Bucket

CRITICAL_LAG_SECONDS = 3600
"""Beyond the allowed lag."""
_SEE_RUNS = "read the logs of archive-binlogs and schedule-binlogs: tiphys runs"
_BACK_UP = "the schedule starts a backup; if that fails, see why (tiphys runs), then tiphys submit backup"


@dataclass(frozen=True)
class Archiving:
    """Whether a cluster has opted in to an archive, its state if there is one, or why that cannot be read."""

    enabled: bool = False
    status: BinlogStatus | None = None
    error: str = ""


def read_archiving(cluster: Object, catalog: Catalog | str) -> Archiving:
    """Look at a cluster's archive, given the backups or why they cannot be read."""
    archiving = Archiving((cluster["metadata"].get("labels") or {}).get(BINLOGS_LABEL) == "on")
    if not archiving.enabled:
        return archiving
    if isinstance(catalog, str):
        return replace(archiving, error=catalog)
    try:
        with closing(Bucket.from_environment()) as bucket:
            return replace(archiving, status=read_binlog_status(bucket, cluster, catalog.backups, datetime.now(UTC)))
    except StepError as error:
        return replace(archiving, error=str(error))


def judge_archiving(archiving: Archiving, protection: BackupStatus) -> list[Finding]:
    """Return the findings about the archive. To have none is a choice, and so only a hint."""
    if not archiving.enabled:
        hint = "off: a restore loses all writes since its backup; deploy-cluster with binlogs=on archives them"
        return [Finding("binlogs", OK, hint)] if protection.backups else []
    if archiving.status:
        findings = [_judge_lag(archiving.status), _judge_backup(archiving.status)]
    elif archiving.error or protection.age > GRACE:
        seen = f"cannot be read: {archiving.error}" if archiving.error else "no archive yet"
        findings = [Finding("binlogs", WARNING, seen, "writes since the last backup can be lost", _SEE_RUNS)]
    else:
        findings = [Finding("binlogs", OK, "no archive yet: the cluster is new")]
    if not protection.backups:
        means = "nothing prunes the archive, and a recovery takes longer each day"
        run = f'label it {BACKUPS_LABEL}: "on" (deploy-cluster with backups=on)'
        findings.append(Finding("binlog retention", WARNING, "binlogs are on, scheduled backups are off", means, run))
    return findings


def _judge_lag(status: BinlogStatus) -> Finding:
    seen = f"archived up to {status.lag.total_seconds():.0f} s ago" + (f": {status.problem}" if status.problem else "")
    if not (status.stale or status.problem):
        return Finding("binlogs", OK, seen)
    severity = CRITICAL if (status.lag - status.max_lag).total_seconds() > CRITICAL_LAG_SECONDS else WARNING
    return Finding("binlogs", severity, seen, "later writes would be lost with the cluster", _SEE_RUNS)


def _judge_backup(status: BinlogStatus) -> Finding:
    if status.open_gaps:
        seen = f"no backup after the gap {first([str(gap) for gap in status.open_gaps], 2)}"
        return Finding("binlog gap", CRITICAL, seen, "no later moment can be restored", _BACK_UP)
    if status.fork and not status.backup:
        seen = f"no backup after the history forked {status.fork}"
        means = "the cluster may have lost transactions, and no time after the fork can be restored"
        return Finding("binlog fork", CRITICAL, seen, means, _BACK_UP)
    if not status.backup:
        seen = "the archive continues no good backup"
        return Finding("binlog backup", WARNING, seen, "no moment can be restored", _BACK_UP)
    forked = f"; its history began with a fork found at {iso(status.fork.found)}" if status.fork else ""
    return Finding("binlog backup", OK, f"the archive continues {status.backup}{forked}")


def judge_recovery(servers: Sequence[Server]) -> list[Finding]:
    """Return an unfinished point-in-time recovery, and the channels that one left behind."""
    if any(server.recovering for server in servers):
        return [Finding("recovery", OK, "in progress")]
    findings = [
        Finding(
            "recovery",
            WARNING,
            f"not finished: from {backup}",
            "the data is older than was asked for, and server settings may still be those of the replay",
            "run the same restore again, which continues where it stopped",
        )
        for backup in sorted({server.unfinished_recovery for server in servers} - {""})
    ]
    if pods := [server.pod for server in servers if server.recovery_channel]:
        findings.append(
            Finding(
                "recovery channel",
                WARNING,
                f"{CHANNEL} is left on {first(pods)}",
                "the operator may refuse to let that server rejoin the group",
                f"there: STOP REPLICA FOR CHANNEL '{CHANNEL}'; RESET REPLICA ALL FOR CHANNEL '{CHANNEL}'",
            )
        )
    return findings
