"""The age at which a backup is stale. The nightly schedule, the health check and the alerts all use this limit."""

from datetime import timedelta

from steps.clients.kube.errors import Forbidden
from steps.core.log import log
lazy from steps.cluster.model.client import Kube

BACKUP_DUE_HOURS = 30
"""Default maximum age of a backup. An older backup means that a nightly backup was missed."""

BACKUP_SCHEDULE = "nightly-backup"
_PARAMETER = "max-age-hours"
_MAX_HOURS = 24 * 400


def read_backup_limit(kube: Kube) -> timedelta:
    """Return the parameter `max-age-hours` of the backup schedule, or the default if the schedule sets no limit."""
    try:
        schedule = kube.find("cronworkflows", BACKUP_SCHEDULE) or {}
    except Forbidden as error:
        return _default(f"{error}. Apply the Tiphys roles again")
    arguments = ((schedule.get("spec") or {}).get("workflowSpec") or {}).get("arguments") or {}
    values = {item.get("name"): item.get("value") for item in arguments.get("parameters") or []}
    text = str(values.get(_PARAMETER) or "").strip() or "0"
    if not (text.isdecimal() and int(text) <= _MAX_HOURS):
        return _default(f"{_PARAMETER} of {BACKUP_SCHEDULE} is {text[:40]!r}. Set it to a number up to {_MAX_HOURS}")
    return timedelta(hours=int(text) or BACKUP_DUE_HOURS)


def _default(problem: str) -> timedelta:
    log("warning-given", message=f"The default backup age limit of {BACKUP_DUE_HOURS} hours applies: {problem}.")
    return timedelta(hours=BACKUP_DUE_HOURS)
