"""Parser for timestamps that users paste from other tools.

The result decides where a recovery stops, so the parser never guesses. General-purpose parsers such as dateutil ignore
a wrong weekday, fill in missing fields, and read `UTC+9` as nine hours behind UTC.
"""

import re
from datetime import UTC, datetime, timedelta, timezone
from zoneinfo import ZoneInfo, available_timezones

from steps.core.timestamps import EPOCH

_EXAMPLE = "2026-12-18T10:00:00+09:00"
_ZONE_ADVICE = "Use an offset such as +09:00, or a zone name such as Asia/Seoul."

_WEEKDAYS = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_MONTHS = (
    *("January", "February", "March", "April", "May", "June"),
    *("July", "August", "September", "October", "November", "December"),
)
_UTC_NAMES = ("Z", "UT", "UTC", "GMT")
_ZONE_ABBREVIATIONS = {
    "Europe/Lisbon": ("WET", "WEST"),
    "Europe/Berlin": ("CET", "CEST"),
    "Europe/Athens": ("EET", "EEST"),
    "Europe/Moscow": ("MSK",),
    "Africa/Johannesburg": ("SAST",),
    "Asia/Hong_Kong": ("HKT",),
    "Asia/Seoul": ("KST",),
    "Asia/Tokyo": ("JST",),
    "Australia/Perth": ("AWST",),
    "Australia/Sydney": ("AEST", "AEDT"),
    "Pacific/Auckland": ("NZST", "NZDT"),
    "America/New_York": ("EDT",),
    "America/Denver": ("MDT",),
    "America/Los_Angeles": ("PDT",),
}
"""The accepted time zone abbreviations, keyed by a zone that uses them.

Ambiguous abbreviations, such as CST, IST and PST, are left out.
"""


def _any_name(names: tuple[str, ...]) -> str:
    """Return a pattern that matches each name in full or by its first three letters."""
    return "|".join(f"{name}|{name[:3]}" for name in names)


_WEEKDAY = rf"(?:(?P<weekday>{_any_name(_WEEKDAYS)}),? )?"
_MONTH = rf"(?P<month>{_any_name(_MONTHS)})"
_DAY = r"(?P<day>\d\d?)"
_YEAR = r"(?P<year>\d{4})"
_CLOCK = r"(?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?(?: ?(?P<half>[AP]M)\b)?"
_ZONE = r"(?P<zone>(?:[ A-Z+-].*?)?)"
_LAYOUTS = [
    re.compile(_WEEKDAY + layout, re.IGNORECASE)
    for layout in (
        rf"{_YEAR}[-/](?P<month>\d\d?)[-/]{_DAY}(?:T|,? ){_CLOCK}{_ZONE}",  # Format of ISO 8601, Go, MySQL and systemd.
        rf"{_DAY}[ /-]{_MONTH}[ /-]{_YEAR}(?::|,? ){_CLOCK}{_ZONE}",  # Format of `date -R`, kubectl and access logs.
        rf"{_MONTH} {_DAY},? {_YEAR},? (?:at )?{_CLOCK}{_ZONE}",  # Date format of web browsers.
        rf"{_MONTH} {_DAY} {_CLOCK}{_ZONE} {_YEAR}",  # Output format of the `date` command.
        rf"{_DAY} {_MONTH} {_CLOCK}{_ZONE} {_YEAR}",  # Format of `date` in a British locale.
        rf"{_MONTH} {_DAY} {_CLOCK} {_YEAR}{_ZONE}",  # Format of `git log`.
    )
]
_OFFSET = re.compile(
    r"(?:UTC|GMT)? ?(?P<sign>[+-])(?P<hours>[01]\d|2[0-3]|\d(?!\d))"
    r"(?::?(?P<minutes>[0-5]\d)(?::?(?P<seconds>[0-5]\d))?)?"
    r"(?: (?P<label>[A-Z]{3,5}|\w+/\S+)| [+-]\d+| \(.*\))?",  # Go and browsers append a time zone name.
    re.IGNORECASE,
)
_GO_MONOTONIC_CLOCK = re.compile(r" m=[+-][\d.]+$")
_UNIX_TIME = re.compile(r"(?:@|(?!20\d\d[01]\d[0-3]\d))(?P<seconds>\d{10})(?P<fraction>(?:\d{3}){0,3}|\.\d+)")
"""Matches a Unix time in s, ms, µs or ns. A number that could also be a date (YYYYMMDDHH) must start with `@`."""


class InvalidTime(ValueError):
    """The text does not identify exactly one instant. Callers prefix the error message with the text."""


def parse_timestamp(text: str) -> datetime:
    """Parse a timestamp that includes a time zone.

    The result has a fixed offset, so arithmetic on it is not affected by daylight saving time.

    Raises:
        InvalidTime: The format is unknown, the zone is missing or ambiguous, or the fields contradict each other.
    """
    text = _GO_MONOTONIC_CLOCK.sub("", " ".join(text.split()))
    if match := _UNIX_TIME.fullmatch(text):
        return EPOCH + timedelta(seconds=int(match["seconds"]), microseconds=_microseconds(match["fraction"]))
    for layout in _LAYOUTS:
        if match := layout.fullmatch(text):
            return _with_zone(_local_time(match), match["zone"].strip())
    try:  # Try the ISO 8601 forms that `_LAYOUTS` does not cover, such as 20261218T100000Z.
        time = datetime.fromisoformat(re.sub(r" (?=[Z+-])", "", text.upper().replace("UTC", "Z")))
    except ValueError:
        raise InvalidTime(f"is not a recognized time. Use a format such as {_EXAMPLE}.") from None
    if time.tzinfo is None:
        raise _missing_zone(time)
    return time


def _microseconds(fraction: str | None) -> int:
    return int((fraction or "").lstrip(".")[:6].ljust(6, "0"))


def _local_time(match: re.Match[str]) -> datetime:
    """Return the naive date and time from a regular expression match."""
    month, hour = match["month"], int(match["hour"])
    if half := match["half"]:
        if not 1 <= hour <= 12:
            raise InvalidTime(f"combines hour {hour} with {half}. Use the 24-hour clock, as in {_EXAMPLE}.")
        hour = hour % 12 + (12 if half.upper() == "PM" else 0)
    try:
        time = datetime(
            int(match["year"]),
            int(month) if month.isdigit() else [name[:3] for name in _MONTHS].index(month[:3].title()) + 1,
            int(match["day"]),
            hour,
            int(match["minute"]),
            int(match["second"] or 0),
            _microseconds(match["fraction"]),
        )
    except ValueError as error:
        raise InvalidTime(f"is not a valid time ({error}). Use a format such as {_EXAMPLE}.") from None
    weekday = _WEEKDAYS[time.weekday()]
    if match["weekday"] and not weekday.startswith(match["weekday"].title()):
        raise InvalidTime(f"has the wrong weekday: {time.date()} is a {weekday}. Correct the date or the weekday.")
    return time


def _with_zone(local: datetime, zone: str) -> datetime:
    if not zone:
        raise _missing_zone(local)
    if match := _OFFSET.fullmatch(zone):
        offset = timedelta(**{unit: int(match[unit] or 0) for unit in ("hours", "minutes", "seconds")})
        time = local.replace(tzinfo=timezone(-offset if match["sign"] == "-" else offset))
        label = match["label"] or ""
        if (label.upper() in _UTC_NAMES or "/" in label) and time not in _candidates(local, label):
            raise InvalidTime(f"has an offset that does not match {label} at that time. Remove one of the two.")
        return time
    time, *others = _candidates(local, zone)
    if others:
        raise InvalidTime(
            f"occurs twice in {zone}, because the clocks were set back. "
            f"Use {time.isoformat()} for the first occurrence, or {others[0].isoformat()} for the second."
        )
    return time


def _candidates(local: datetime, zone: str) -> list[datetime]:
    """Return the instants that correspond to a local time in `zone`, which is a time zone name or abbreviation.

    There are two instants if the clocks were set back at that time.
    """
    abbreviation = zone.upper()
    if abbreviation in _UTC_NAMES:
        return [local.replace(tzinfo=UTC)]
    for name, abbreviations in _ZONE_ABBREVIATIONS.items():
        if abbreviation in abbreviations:
            # Users often write CET for CEST, so check that the abbreviation is in effect on the given date.
            if times := [time for time in _in_named_zone(local, name) if time.tzname() == abbreviation]:
                return times
            raise InvalidTime(f"uses {abbreviation}, which is not in effect in {name} at that time. {_ZONE_ADVICE}")
    if "/" not in zone:
        raise InvalidTime(f"has the ambiguous or unknown time zone {zone!r}. {_ZONE_ADVICE}")
    if times := _in_named_zone(local, zone):
        return times
    raise InvalidTime(f"does not exist in {zone}, because the clocks were set forward. Check the time, or use UTC.")


def _in_named_zone(local: datetime, name: str) -> list[datetime]:
    """Return the instants that correspond to the local time `local` in an IANA time zone, in order."""
    key = next((key for key in available_timezones() if key.lower() == name.lower()), None)
    if key is None:
        raise InvalidTime(
            f"needs the zone {name}, which is not in the time zone database. Use an offset such as +09:00."
        )
    folds = (local.replace(tzinfo=ZoneInfo(key), fold=fold) for fold in (0, 1))
    first, second = (
        local.replace(tzinfo=timezone(time.utcoffset() or timedelta(), time.tzname() or key)) for time in folds
    )
    # If the clocks skipped this local time, `fold=0` gives a later instant than `fold=1` (PEP 495).
    if first > second:
        return []
    return [first] if first == second else [first, second]


def _missing_zone(local: datetime) -> InvalidTime:
    written = local.isoformat()
    try:
        here = local.astimezone()
    except ValueError, OverflowError:  # `astimezone` fails for years at the limits of `datetime`.
        here = local.replace(tzinfo=UTC)
    suggestion = here.isoformat() if here.utcoffset() else f"{written}+HH:MM"
    return InvalidTime(f"has no time zone. Use {written}Z for UTC, or {suggestion} for your local time.")
