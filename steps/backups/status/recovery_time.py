"""Compares the estimated duration of a recovery to the present with the cluster's `max-rto`."""

from contextlib import suppress
from datetime import timedelta

from steps.backups.catalog.estimate import RecoveryEstimate, estimate_recovery
from steps.backups.catalog.model import Catalog
from steps.backups.status.backups import BackupStatus
from steps.backups.status.binlog_checks import Archiving
from steps.cluster.health.finding import OK, WARNING, Finding
from steps.cluster.model.policy.annotation_values import annotation_values
from steps.cluster.model.policy.declaration import BACKUP_SCHEDULE, DOMAIN
from steps.cluster.model.resource import Cluster
from steps.core.advice import Advice, manual
from steps.core.parameters.spelling import duration_seconds, normalize
from steps.core.submission import submit
from steps.core.text import format_duration

CHECK = "recovery time"
_VERIFY_ANNOTATION = f"{DOMAIN}verify-backup"
_SCHEDULE_DELAY = timedelta(minutes=5)
"""How late `reap` can start a scheduled backup."""
_SCHEDULES = {
    **{minutes * 60: f"*/{minutes} * * * *" for minutes in (5, 10, 15, 30)},
    **{hours * 3600: f"0 */{hours} * * *" for hours in (1, 2, 3, 4, 6, 8, 12)},
}
"""The cron expressions that can be advised, by their interval in seconds."""


def estimate_to_present(
    protection: BackupStatus, archiving: Archiving, catalog: Catalog | str
) -> RecoveryEstimate | None:
    """Return None if no such recovery is possible, which other checks report, or if the cluster needs no backups."""
    if isinstance(catalog, str):
        return None
    if archiving.status and not archiving.status.needs_backup:
        name = archiving.status.backup
        transactions = archiving.status.transactions
    elif protection.backups and not archiving.enabled:
        name = protection.name
        transactions = 0
    else:
        return None
    backup = next((each for each in catalog.backups if each.name == name), None)
    return estimate_recovery(backup, transactions, catalog.backups) if backup else None


def max_rto_of(cluster: Cluster) -> int | None:
    """Return the `max-rto` of the cluster's weekly verification. The check of the schedules reports an invalid one."""
    parameters = annotation_values(cluster.annotations, _VERIFY_ANNOTATION)
    with suppress(ValueError):
        return duration_seconds(normalize("duration", parameters.get("max-rto", "")))
    return None


def judge_recovery_time(estimate: RecoveryEstimate | None, max_rto: int | None, status: BackupStatus) -> list[Finding]:
    if estimate is None:
        return []
    if max_rto is None:
        hint = "; verify-backup measures it" if estimate.seconds is None else ""
        return [Finding(CHECK, OK, f"{estimate}{hint}")]
    seen = f"{estimate}; max-rto is {format_duration(max_rto)}"
    if estimate.seconds is None:
        reason = "A verification measures how long a recovery takes."
        verify = submit("verify-backup", reason, cluster=status.cluster, backup=estimate.backup.name)
        return [Finding(CHECK, WARNING, seen, "a recovery may take longer than max-rto", advice=[verify])]
    if estimate.seconds <= max_rto:
        return [Finding(CHECK, OK, seen)]
    advice = _remedies(estimate, max_rto, status)
    return [Finding(CHECK, WARNING, seen, "a recovery would take longer than max-rto", advice=advice)]


def _remedies(estimate: RecoveryEstimate, max_rto: int, status: BackupStatus) -> list[Advice]:
    restore_seconds = estimate.start_seconds + (estimate.load_seconds or 0)
    replay_seconds = estimate.replay_seconds or 0
    is_load_largest = (estimate.load_seconds or 0) > max(replay_seconds, estimate.start_seconds)
    advice = []
    if is_load_largest and not estimate.backup.physical:
        reason = "Loading the dump takes most of the time. A physical backup restores faster, and needs the backup key."
        advice.append(submit("backup", reason, cluster=status.cluster, method="physical"))
        action = f"Set method=physical in the annotation {DOMAIN}backup of {status.cluster}."
        advice.append(manual(action, "Otherwise, the next scheduled backup is a dump again."))
    if restore_seconds < max_rto and replay_seconds:
        advice += _shorter_replay(estimate, (max_rto - restore_seconds) / replay_seconds, status)
    return advice or [_standby(f"Even without a replay, a restore takes about {format_duration(restore_seconds)}.")]


def _shorter_replay(estimate: RecoveryEstimate, fraction: float, status: BackupStatus) -> list[Advice]:
    """Return the advice that reduces the replay to `fraction` of its duration, if the write rate stays the same."""
    backup = estimate.backup
    method = "physical" if backup.physical else None
    back_up = submit(
        "backup", "A new backup leaves fewer transactions to replay.", cluster=status.cluster, method=method
    )
    max_age = (status.at - backup.data_time) * fraction
    # A backup remains the newest one until the next has started and finished.
    max_interval = max_age - _SCHEDULE_DELAY - (backup.end - backup.begin)
    interval = max((seconds for seconds in _SCHEDULES if seconds <= max_interval.total_seconds()), default=None)
    if interval is None:
        return [back_up, _standby("At the current write rate, no backup schedule keeps the replay short enough.")]
    reason = (
        f"At the current write rate, a backup every {format_duration(interval)} meets max-rto. Differentials "
        f"(method=physical differential=true in the annotation {DOMAIN}backup) keep frequent backups small."
    )
    command = (
        f"kubectl -n {status.namespace} annotate innodbcluster {status.cluster} --field-manager=tiphys-admin "
        f"--overwrite {BACKUP_SCHEDULE}='{_SCHEDULES[interval]}'"
    )
    return [back_up, manual(f"Schedule more frequent backups:\n{command}", reason)]


def _standby(reason: str) -> Advice:
    return manual(f"Keep a standby (docs/standby.md), or raise max-rto in the annotation {_VERIFY_ANNOTATION}.", reason)
