"""Parsing of calendar event sources and computation of their event times.

The syntax is that of Argo Events: five-field cron schedules (:mod:`tiphys.local.process.cron_schedule`), Go durations,
and ``EXDATE:`` lines for excluded days. See pkg/eventsources/sources/calendar/start.go and
pkg/shared/util/recurrence.go in argo-events.
"""

import re
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from steps.orchestration.schedules.exclusion_dates import excluded_days
from tiphys.local.api.timestamps import parse_go_duration
from tiphys.local.process.cron_schedule import LOOK_AHEAD, InvalidSchedule, Schedule, parse_schedule

_SECOND = timedelta(seconds=1)
_GO_TIME = re.compile(r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(\.\d+)? ([+-]\d{4}) \S+( m=\S+)?")


class CalendarError(Exception):
    """A calendar spec is invalid. The message starts with the name of the field."""


@dataclass(frozen=True)
class Calendar:
    """One calendar of an EventSource.

    Attributes:
        zone: Time zone of the schedule and of event times.
        schedule: Cron schedule, or None if the calendar uses an interval.
        interval: Time between events if there is no schedule.
        excluded: Days without events, in the calendar's time zone.
        config_map: Name of the ConfigMap that stores the time of the last event, or None.
        create_config_map: Whether to create the ConfigMap if it does not exist.
        catch_up: Whether to emit events that were missed while the gateway was down.
        catch_up_limit: Maximum age of missed events, or None for no limit.
        metadata: Metadata added to each event.
    """

    zone: ZoneInfo
    schedule: Schedule | None = None
    interval: timedelta = timedelta()
    excluded: frozenset[date] = frozenset()
    config_map: str | None = None
    create_config_map: bool = False
    catch_up: bool = False
    catch_up_limit: timedelta | None = None
    metadata: dict[str, str] = field(default_factory=dict, hash=False)

    def following(self, after: datetime) -> datetime:
        """Return the first event time after `after`, in the calendar's time zone.

        Raises:
            CalendarError: There is no event within the next five years.
        """
        end = after + LOOK_AHEAD
        while after < end:
            if self.schedule:
                try:
                    after = self.schedule.following(after, self.zone)
                except InvalidSchedule as error:
                    raise CalendarError(f"schedule: {error}") from error
            else:
                after = (after.replace(microsecond=0) + self.interval).astimezone(self.zone)
            if after.date() not in self.excluded:
                return after
        raise CalendarError("exclusionDates: all events in the next five years are excluded")

    @property
    def schedule_id(self) -> str:
        """A string that identifies the schedule and is used to detect changes to it.

        Events that were missed before a schedule change are not emitted.
        """
        excluded = ",".join(str(day) for day in sorted(self.excluded))
        return f"{self.zone.key} {self.schedule or self.interval} {excluded}"

    def begin(self, now: datetime, last: datetime | None) -> datetime:
        """Return the time from which the calendar resumes. Only events scheduled after that time are emitted.

        `now` is the startup time, and `last` is the time of the last emitted event, if any.
        """
        if not self.catch_up or last is None:
            return max(now, last or now)
        return last if self.catch_up_limit is None else max(last, now - self.catch_up_limit)

    def event(self, moment: datetime) -> dict[str, Any]:
        """Return the event payload for a scheduled time, in the format that Argo Events publishes."""
        event: dict[str, Any] = {"eventTime": go_time(moment.astimezone(self.zone))}
        return {**event, "metadata": self.metadata} if self.metadata else event


def parse(spec: dict[str, Any]) -> Calendar:
    """Parse an EventSource's ``spec.calendar.<name>``. Raise CalendarError if a value is missing or invalid."""
    if bool(spec.get("schedule")) == bool(spec.get("interval")):
        raise CalendarError("schedule: expected either a schedule or an interval")
    zone = _zone(spec.get("timezone") or "UTC")
    try:
        schedule = parse_schedule(str(spec["schedule"])) if spec.get("schedule") else None
    except InvalidSchedule as error:
        raise CalendarError(f"schedule: {error}") from error
    interval = timedelta()
    if schedule is None:
        interval = parse_duration("interval", spec["interval"])
        if interval < _SECOND or interval % _SECOND:
            raise CalendarError(f"interval: {spec['interval']!r} must be a whole number of seconds, and at least 1s")
    persistence = spec.get("persistence") or {}
    catch_up, config_map = persistence.get("catchup") or {}, persistence.get("configMap") or {}
    if persistence and not config_map.get("name"):
        # Require a ConfigMap name, because Argo Events silently disables persistence and catch-up if it is missing.
        raise CalendarError("persistence.configMap.name: missing; persistence requires a ConfigMap")
    limit = catch_up.get("maxDuration")
    calendar = Calendar(
        zone,
        schedule,
        interval,
        _excluded(spec.get("exclusionDates") or []),
        config_map.get("name"),
        bool(config_map.get("createIfNotExist")),
        bool(catch_up.get("enabled")),
        parse_duration("persistence.catchup.maxDuration", limit) if limit else None,
        dict(spec.get("metadata") or {}),
    )
    calendar.following(datetime.now(UTC))
    return calendar


def parse_duration(name: str, text: object) -> timedelta:
    """Parse a Go duration, such as ``1h30m``. `name` is the field name for error messages.

    Raises:
        CalendarError: The text is not a valid duration.
    """
    duration = parse_go_duration(text) if isinstance(text, str) else None
    if duration is None:
        raise CalendarError(f"{name}: {text!r} is not a valid duration; expected a value such as 30s, 15m or 1h30m")
    return duration


def _zone(name: str) -> ZoneInfo:
    try:
        return ZoneInfo(name)
    except (ZoneInfoNotFoundError, ValueError, OSError) as error:
        raise CalendarError(
            f"timezone: unknown time zone {name!r}; expected a name such as UTC or Europe/Berlin"
        ) from error


def _excluded(lines: list[Any]) -> frozenset[date]:
    try:
        return frozenset(day for line in lines for day in excluded_days(line))
    except ValueError as error:
        raise CalendarError(f"exclusionDates: {error}") from error


def go_time(moment: datetime) -> str:
    """Format a time like Go's ``time.Time.String()``."""
    fraction = f".{moment.microsecond:06d}".rstrip("0") if moment.microsecond else ""
    return f"{moment:%Y-%m-%d %H:%M:%S}{fraction} {moment:%z} {moment:%Z}"


def parse_go_time(text: str) -> datetime:
    """Parse a time in the format of Go's ``time.Time.String()``. Raise ValueError if the text is not in that format."""
    match = _GO_TIME.fullmatch(text)
    if not match:
        raise ValueError(f"{text!r} is not a valid time; expected a value such as 2026-11-22 06:00:00 +0000 UTC")
    parsed = datetime.strptime(f"{match[1]} {match[3]}", "%Y-%m-%d %H:%M:%S %z")
    return parsed + timedelta(seconds=float(match[2] or 0))
