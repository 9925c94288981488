"""Finds a CronWorkflow that has missed a run. Argo only logs an invalid schedule (workflow/cron/controller.go)."""

from __future__ import annotations

from datetime import datetime, timedelta

from steps.clients.kube.api import Object
from steps.cluster.model.policy.backup_schedule import BackupSchedule
from steps.core.timestamps import require_time
from steps.orchestration.schedules.idle import SCHEDULE

GRACE = timedelta(hours=1)
"""It exceeds the 30 minutes for which an idle schedule-binlogs skips its runs."""


def missed_run(schedule: Object, now: datetime) -> str:
    """Describe the missed run or the invalid schedule, or return an empty string."""
    spec, status = schedule["spec"], schedule.get("status") or {}
    has_own_condition = spec.get("when") and schedule["metadata"]["name"] != SCHEDULE
    since = _last_run_or_change(schedule)
    if has_own_condition or status.get("active") or since is None:
        return ""
    for expression in spec.get("schedules") or []:
        if "@every" in expression:
            continue
        zone = f"TZ={spec['timezone']} " if spec.get("timezone") else ""
        try:
            due = BackupSchedule._parse_any(zone + expression).latest(now - GRACE)
        except ValueError:
            return f"has the invalid schedule {zone + expression!r}"
        if since < due:
            return f"did not run at {due:%Y-%m-%d %H:%M} UTC (Argo was down, or it rejects {expression!r})"
    return ""


def _last_run_or_change(schedule: Object) -> datetime | None:
    metadata = schedule["metadata"]
    times = [metadata.get("creationTimestamp"), (schedule.get("status") or {}).get("lastScheduledTime")]
    times += [each.get("time") for each in metadata.get("managedFields") or [] if "f:spec" in each.get("fieldsV1", {})]
    return max(map(require_time, filter(None, times)), default=None)
