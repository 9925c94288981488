"""The health checks of a cluster's mirrors."""

from collections.abc import Mapping
from contextlib import closing
from datetime import UTC, datetime, timedelta

from steps.backups.catalog.model import Catalog
from steps.backups.mirror.status import MirrorStatus, mirror_name, read_statuses
from steps.backups.status.backups import format_age
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, first
from steps.cluster.model.policy.mirror import declared_mirror
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError

CHECK = "mirror"
MAX_SILENCE = timedelta(minutes=5)
CRITICAL_DELAY = timedelta(hours=6)
_AT_RISK = "later writes would be lost together with the first bucket"
_SEE_RUNS = "check the logs of mirror-backups and schedule-binlogs, and the source's backups and archiver"


def declared_name(cluster: Cluster) -> str:
    """Return the name of the mirror that must follow a cluster, or an empty string."""
    values = declared_mirror(cluster.annotations)
    return mirror_name(values.get("to-bucket"), values.get("from-bucket")) if values else ""


def check_mirrors(cluster: Cluster, catalog: Catalog | str, *, only_pulled: bool = False) -> list[Finding]:
    """Check the mirrors of a cluster, which need not exist. `catalog` is a string if the bucket was not read."""
    declared = declared_name(cluster)
    if isinstance(catalog, str):
        return [_unreadable(catalog)] if declared else []
    try:
        with closing(Bucket.from_environment()) as own:
            statuses = read_statuses(own, cluster.namespace, cluster.name)
    except StepError as error:
        return [_unreadable(str(error))] if declared else []
    statuses = {name: status for name, status in statuses.items() if status.is_pulled or not only_pulled}
    return judge_mirrors(statuses, declared, datetime.now(UTC))


def _unreadable(reason: str) -> Finding:
    action = "check the S3 server and the Secret tiphys-s3"
    return Finding(CHECK, WARNING, f"could not be checked: {reason}", "the state of the mirror is unknown", action)


def judge_mirrors(statuses: Mapping[str, MirrorStatus], declared: str, now: datetime) -> list[Finding]:
    """Return the findings. Only the mirror `declared` must be current, and the others are shown as they were left."""
    findings = []
    if declared and declared not in statuses:
        seen = "the declared mirror has not reported yet"
        findings.append(Finding(CHECK, WARNING, seen, "the backups may have no second copy", _SEE_RUNS))
    for name, status in statuses.items():
        findings += judge_source(status)
        findings += judge_losses(status)
        findings.append(_judge_lag(status, now) if name == declared else _as_left(status))
    return findings


def judge_source(status: MirrorStatus) -> list[Finding]:
    changes = [f"{key} differs from its copy" for key in status.changed]
    if not (problems := [*changes, *status.rejected]):
        return []
    seen = f"the source of {status.title} is damaged: {first(problems, 3)}"
    means = "someone may have tampered with the first bucket. The mirror keeps its own copies"
    action = "find out who wrote these objects, and follow docs/mirror.md#if-the-source-is-damaged"
    return [Finding(CHECK, CRITICAL, seen, means, action)]


def judge_losses(status: MirrorStatus) -> list[Finding]:
    if not status.lost:
        return []
    seen = f"{status.title} has lost data that it cannot copy again, at {first(status.lost, 3)}"
    means = "the backups and periods that need it cannot be restored"
    action = "take a new backup at the source and mirror it, and follow docs/mirror.md#if-the-mirror-loses-objects"
    return [Finding(CHECK, CRITICAL, seen, means, action)]


def _as_left(status: MirrorStatus) -> Finding:
    return Finding(CHECK, OK, f"{_with_gaps(status)}; it is not declared, so it does not follow")


def _with_gaps(status: MirrorStatus) -> str:
    gaps = f", except {first(status.gaps, 2)}" if status.gaps else ""
    losses = f"; it has lost data at {first(list(status.losses), 2)}" if status.losses and not status.lost else ""
    checked = f"last checked at {status.checked:%Y-%m-%dT%H:%M:%SZ}" if status.checked else "not checked yet"
    return f"{status.describe()}{gaps}{losses} (contents {checked})"


def _judge_lag(status: MirrorStatus, now: datetime) -> Finding:
    problem = status.error.rstrip(".")
    if now - status.written > MAX_SILENCE:
        problem = f"it has not reported for {format_age(now - status.written)}"
    delay = now - (status.until or now) - timedelta(seconds=status.max_lag_seconds)
    if status.until and delay > timedelta(0):
        problem = problem or f"that was {format_age(now - status.until)} ago"
    if status.until and not problem:
        return Finding(CHECK, OK, _with_gaps(status))
    seen = ": ".join(filter(None, [_with_gaps(status), problem]))
    return Finding(CHECK, CRITICAL if delay > CRITICAL_DELAY else WARNING, seen, _AT_RISK, _SEE_RUNS)
