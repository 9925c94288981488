"""Five-field cron schedules, parsed as in github.com/robfig/cron, which Argo Workflows and Argo Events use."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from zoneinfo import ZoneInfo

LOOK_AHEAD = timedelta(days=5 * 366)
"""How far to search for a schedule's next or previous run.

A rare date, such as Monday 29 February, may not be found.
"""

DESCRIPTORS = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}
"""Predefined schedules such as `@daily`. Argo Workflows accepts them, but Argo Events does not."""

_MINUTE = timedelta(minutes=1)
_WEEKDAYS = {"sun": 0, "mon": 1, "tue": 2, "wed": 3, "thu": 4, "fri": 5, "sat": 6}
_MONTHS = {"jan": 1, "feb": 2, "mar": 3, "apr": 4, "may": 5, "jun": 6}
_MONTHS |= {"jul": 7, "aug": 8, "sep": 9, "oct": 10, "nov": 11, "dec": 12}
_FIELDS: tuple[tuple[str, int, int, dict[str, int]], ...] = (
    ("minute", 0, 59, {}),
    ("hour", 0, 23, {}),
    ("day of the month", 1, 31, {}),
    ("month", 1, 12, _MONTHS),
    ("day of the week", 0, 6, _WEEKDAYS),
)
_PART = re.compile(r"(?P<star>[*?])?(?(star)|(?P<low>\w+)(?:-(?P<high>\w+))?)(?:/(?P<step>\d+))?")


class InvalidSchedule(Exception):
    """The cron expression is invalid or does not match any time within five years."""


@dataclass(frozen=True)
class Schedule:
    """A parsed cron schedule.

    Attributes:
        fields: The set of matching values for each of the five fields.
        either_day: Whether a date needs to match only one of the two day fields. True if both are restricted.
    """

    text: str
    fields: tuple[frozenset[int], ...]
    either_day: bool

    def __str__(self) -> str:
        return self.text

    def following(self, after: datetime, zone: ZoneInfo) -> datetime:
        """Return the first scheduled time after `after`.

        Times skipped by a daylight saving change never match, and repeated times match twice.

        Raises:
            InvalidSchedule: No time matches within the next five years.
        """
        minutes, hours = self.fields[:2]
        candidate = after.astimezone(UTC).replace(second=0, microsecond=0) + _MINUTE
        end = candidate + LOOK_AHEAD
        while candidate < end:
            local = candidate.astimezone(zone)
            if not self._has_day(local.date()):
                midnight = datetime.combine(local.date() + timedelta(days=1), time(), zone)
                candidate = max(candidate + _MINUTE, midnight.astimezone(UTC))
            elif local.hour not in hours:
                candidate += timedelta(minutes=60 - local.minute)
            elif local.minute not in minutes:
                candidate += _MINUTE
            else:
                return local
        raise InvalidSchedule("the schedule does not match any time in the next five years")

    def latest(self, until: datetime, zone: ZoneInfo) -> datetime | None:
        """Return the last scheduled time at or before `until`, or None if there was none in five years."""
        minutes, hours = self.fields[:2]
        candidate = until.astimezone(UTC).replace(second=0, microsecond=0)
        end = candidate - LOOK_AHEAD
        while candidate > end:
            local = candidate.astimezone(zone)
            if not self._has_day(local.date()):
                midnight = datetime.combine(local.date(), time(), zone)
                candidate = min(candidate, midnight.astimezone(UTC)) - _MINUTE
            elif local.hour not in hours:
                candidate -= timedelta(minutes=local.minute + 1)
            elif local.minute not in minutes:
                candidate -= _MINUTE
            else:
                return local
        return None

    def _has_day(self, day: date) -> bool:
        _, _, days, months, weekdays = self.fields
        matches = (day.day in days, day.isoweekday() % 7 in weekdays)
        return day.month in months and (any(matches) if self.either_day else all(matches))


def parse_schedule(text: str) -> Schedule:
    """Parse a cron expression with the fields minute, hour, day of month, month and day of week.

    Raises:
        InvalidSchedule: The expression is invalid.
    """
    fields = text.split()
    if len(fields) != len(_FIELDS):
        message = f"{text!r} has {len(fields)} fields"
        raise InvalidSchedule(f"{message}; expected 5: minute, hour, day of the month, month, day of the week")
    parsed = [_parse_field(field, *definition) for field, definition in zip(fields, _FIELDS, strict=True)]
    return Schedule(text, tuple(values for values, _ in parsed), not parsed[2][1] and not parsed[4][1])


def _parse_field(
    text: str, name: str, minimum: int, maximum: int, names: dict[str, int]
) -> tuple[frozenset[int], bool]:
    """Parse one cron field. Return its matching values and whether it is a wildcard."""
    values, is_any = set(), False
    for part in text.split(","):
        match = _PART.fullmatch(part)
        if not match:
            raise InvalidSchedule(
                f"{part!r} is not a valid {name}; expected a value such as *, */2, {minimum} or {minimum}-{maximum}"
            )
        step = int(match["step"] or 1)
        if match["star"]:
            low, high = minimum, maximum
            is_any = is_any or step == 1
        else:
            low = _number(match["low"], name, names)
            high = _number(match["high"], name, names) if match["high"] else maximum if match["step"] else low
        if not (minimum <= low <= high <= maximum and step):
            raise InvalidSchedule(
                f"{part!r} is not a valid {name}; expected {minimum} to {maximum}, with ranges in ascending order"
            )
        values |= set(range(low, high + 1, step))
    return frozenset(values), is_any


def _number(text: str, name: str, names: dict[str, int]) -> int:
    if text.isascii() and text.isdigit():
        return int(text)
    try:
        return names[text.lower()]
    except KeyError as error:
        raise InvalidSchedule(f"{text!r} is not a valid {name}") from error
