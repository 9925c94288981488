"""Five-field cron schedules with the semantics of github.com/robfig/cron, which Argo Workflows and Argo Events use.

cronsim parses and evaluates the schedules. It follows Debian's cron, so this module handles the differences.
"""

import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from cronsim import CronSim, CronSimError

LOOK_AHEAD = timedelta(days=5 * 366)
"""How far to search for a schedule's next or previous run.

A rare date, such as Monday 29 February, may not be found.
"""

_FIELDS = ("minute", "hour", "day of the month", "month", "day of the week")
_WEEKDAY = 4
_CLOCK_CHANGE = timedelta(hours=2)
"""The most by which daylight saving time moves a clock."""
_EXTENSIONS = re.compile(r"#|(?<![A-Z])L", re.IGNORECASE)
"""Syntax for the nth and the last day of a month, which only cronsim accepts."""
_WILDCARD = re.compile(r"[*?](/0*1)?")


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
        if found := self._nearest(after, zone, reverse=False):
            return found
        raise InvalidSchedule("the schedule does not match any time in the next five years")

    def latest(self, until: datetime, zone: ZoneInfo) -> datetime | None:
        """Return the last scheduled time at or before `until`, or None if there was none in five years."""
        return self._nearest(until, zone, reverse=True)

    def _nearest(self, start: datetime, zone: ZoneInfo, *, reverse: bool) -> datetime | None:
        minutes, hours, days, months, weekdays = (",".join(map(str, values)) for values in self.fields)
        if not self.either_day:
            # cronsim requires both day fields to match only if one of them starts with an asterisk.
            days, weekdays = ("*", weekdays) if len(self.fields[2]) == 31 else (days, "*")
        # Give cronsim no time zone, because it would move or drop runs when daylight saving time starts or ends.
        offsets = {(start.astimezone(UTC) + sign * _CLOCK_CHANGE).astimezone(zone).utcoffset() for sign in (-1, 1)}
        margin = _CLOCK_CHANGE if len(offsets) > 1 else timedelta(minutes=1)
        clock = start.astimezone(zone).replace(tzinfo=None) + (margin if reverse else -margin)
        found = []
        for fold in (0, 1):
            try:
                matches = CronSim(f"{minutes} {hours} {days} {months} {weekdays}", clock, reverse)
            except CronSimError:  # The date does not exist, such as 30 February.
                return None
            for match in matches:
                time = match.replace(tzinfo=zone, fold=fold).astimezone(UTC)
                exists = time.astimezone(zone).replace(tzinfo=None) == match
                if exists and (time <= start if reverse else time > start):
                    found.append(time)
                    break
        nearest = min(found, key=lambda time: abs(time - start), default=None)
        return nearest.astimezone(zone) if nearest and abs(nearest - start) < LOOK_AHEAD else None


def parse_schedule(text: str) -> Schedule:
    """Parse a cron expression with the fields minute, hour, day of month, month and day of week.

    Raises:
        InvalidSchedule: The expression is invalid.
    """
    fields = text.split()
    if len(fields) != len(_FIELDS):
        raise InvalidSchedule(f"{text!r} has {len(fields)} fields; expected 5: {', '.join(_FIELDS)}")
    day_parts = f"{fields[2]},{fields[_WEEKDAY]}".split(",")
    values = tuple(_parse_field(index, field) for index, field in enumerate(fields))
    return Schedule(text, values, either_day=not any(map(_WILDCARD.fullmatch, day_parts)))


def _parse_field(index: int, text: str) -> frozenset[int]:
    """Return the values that one field of a cron expression matches."""
    invalid = InvalidSchedule(f"{text!r} is not a valid {_FIELDS[index]}; expected a value such as *, */2, 1 or 1-5")
    # In Argo, Sunday is only 0. Debian's cron also accepts 7.
    if _EXTENSIONS.search(text) or (index == _WEEKDAY and re.search(r"(^|[,-])0*7", text)):
        raise invalid
    fields = [text.replace("?", "*") if position == index else "*" for position in range(len(_FIELDS))]
    try:
        parsed = CronSim(" ".join(fields), datetime.now(UTC))
    except CronSimError as error:
        raise invalid from error
    weekdays = {day for day in range(7) if day in parsed.weekdays}
    return frozenset((parsed.minutes, parsed.hours, parsed.days, parsed.months, weekdays)[index])
