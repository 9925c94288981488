"""Names scheduled runs so that each scheduled time starts exactly one, whatever the schedule's zone and frequency.

The first run of a day in UTC is named after that day, and later ones also after their time. Each records its time, by
which a retry recognizes it.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from datetime import datetime
from zoneinfo import ZoneInfo

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import CRON_LABEL
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.core.timestamps import format_time, parse_time, require_time
from steps.orchestration.schedules.start import SCHEDULED_FOR, SCHEDULED_TIME, scheduled_day

_EVENT_TIME = re.compile(r"-(\d{8})-(\d{4})\b")
"""The time in UTC that the calendar's Sensor appends to the name of its run."""


def run_for_occasion(kube: Kube, scheduler: Object | None, build: Callable[[str], Object | None]) -> Object | None:
    """Return the Workflow that `scheduler` must create, or has created in an earlier attempt.

    Args:
        scheduler: The run of a schedule. If a person has submitted it, it has no time, and gets the day's run.
        build: Returns the Workflow with the given suffix in its name, or None if none is wanted.
    """
    day, due = scheduled_day(scheduler), _scheduled_time(scheduler)
    first = build(day)
    if first is None or due is None:
        return first
    later = build(f"{day}-{due:%H%M}")
    assert later
    # Look for the later run too, because the day's first run may have been deleted since the previous attempt.
    is_later = kube.find("workflows", name_of(later)) or _is_of_other_time(kube.find("workflows", name_of(first)), due)
    run = later if is_later else first
    run["metadata"]["annotations"] = {SCHEDULED_FOR: format_time(due)}
    return run


def _scheduled_time(scheduler: Object | None) -> datetime | None:
    """Return the minute, in UTC, at which the run of a CronWorkflow or of the calendar was due."""
    if scheduler is None:
        return None
    meta = Meta(scheduler)
    if meta.labels.get(TRIGGER_LABEL) == "calendar" and (match := _EVENT_TIME.search(name_of(scheduler))):
        return parse_time(f"{match[1]}T{match[2]}")
    due = parse_time(meta.annotations.get(SCHEDULED_TIME))
    return due and due.replace(second=0, microsecond=0)


def _is_of_other_time(run: Object | None, due: datetime) -> bool:
    if run is None:
        return False
    if recorded := parse_time(Meta(run).annotations.get(SCHEDULED_FOR)):
        return recorded != due
    # Releases before 0.9.0 did not record the time, but no run is created before it is due.
    return Meta(run).created_at < due


def local_day(kube: Kube, scheduler: Object | None) -> str:
    """Return the date on which a schedule's run was due in the schedule's time zone, as ``YYYYMMDD``.

    Argo writes the time in its controller's zone, which is the schedule's only if the CronWorkflow names none.
    """
    meta = Meta(scheduler or {"metadata": {}})
    if CRON_LABEL not in meta.labels or SCHEDULED_TIME not in meta.annotations:
        return scheduled_day(scheduler)
    due = require_time(meta.annotations[SCHEDULED_TIME])
    spec = (kube.find("cronworkflows", meta.labels[CRON_LABEL]) or {}).get("spec") or {}
    prefix = re.search(r"TZ=(\S+)", " ".join(spec.get("schedules") or []))
    if zone := spec.get("timezone") or (prefix and prefix[1]):
        with suppress(KeyError):  # Argo also accepts "Local", which is the controller's zone.
            due = due.astimezone(ZoneInfo(zone))
    return f"{due:%Y%m%d}"
