"""Parses the command options that select the time range to search or export."""

import re
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import click

from steps.backups.binlogs.values import parse_moment
from steps.core.errors import BadParameters

DEFAULT_WINDOW = "5m"
_UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days", "w": "weeks"}
_AMOUNT = re.compile(
    r"(\d{1,5}(?:\.\d+)?) ?(s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:(?:ou)?rs?)?|d(?:ays?)?|w(?:eeks?)?) ?"
)
_CLOCK = re.compile(r"(?:(today|yesterday) )?(\d\d?:\d\d(?::\d\d(?:\.\d+)?)?(?: ?[ap]m\b)?)(.*)", re.IGNORECASE)
_MAX_DURATION = timedelta(days=99999)


@dataclass(frozen=True)
class Window:
    """A time range with inclusive bounds. `focus` is the time of interest, and its time zone is used for display."""

    begin: datetime
    end: datetime
    focus: datetime

    def __str__(self) -> str:
        return f"{self.format(self.begin)} to {self.format(self.end)}"

    def format(self, time: datetime, timespec: str = "seconds") -> str:
        """Format a time in the user's time zone."""
        return time.astimezone(self.focus.tzinfo).isoformat(timespec=timespec).replace("+00:00", "Z")


def parse_window(
    archive_end: datetime,
    *,
    around: str | None,
    window: str | None,
    since: str | None,
    until: str | None,
    now: datetime | None = None,
) -> Window:
    """Return the period that the options specify. The default is the last few minutes of the archive.

    A duration such as 10m means that long before `now`. A time of day means its latest occurrence, by default in the
    local time zone.

    Raises:
        click.UsageError: An option is invalid, or the options conflict.
    """
    if (around and (since or until)) or (since and window):
        raise click.UsageError("use either --around and --window, or --since and --until")
    now, width = now or datetime.now(UTC), _duration(DEFAULT_WINDOW if window is None else window)
    if width is None:
        raise click.UsageError(f"--window={window} is not a valid duration. Use a value such as 30s, 10m, 2h or 1d.")
    if around is not None:
        center = _parse_time_option("--around", around, now)
        return Window(center - width, center + width, center)
    end = archive_end if until is None else _parse_time_option("--until", until, now)
    begin = end - width if since is None else _parse_time_option("--since", since, now)
    # If `--until` is a time of day that falls before the start of the range, the user may mean the next day.
    if until and begin > end and _CLOCK.fullmatch(until):
        later = _parse_time_option("--until", until, now + timedelta(hours=12))
        end = later if until[0].isdigit() and later - begin <= timedelta(hours=12) else end
    if until and begin > end:
        raise click.UsageError(f"--since={since} is after --until={until}. Swap the two values.")
    return Window(begin, max(begin, end), end.astimezone(begin.tzinfo))


def _duration(text: str) -> timedelta | None:
    text = text.strip().lower()
    if not text or _AMOUNT.sub("", text):
        return None
    parts = (timedelta(**{_UNITS[unit[0]]: float(number)}) for number, unit in _AMOUNT.findall(text))
    return min(sum(parts, timedelta()), _MAX_DURATION)


def _time_of_day(option: str, match: re.Match[str], now: datetime) -> datetime:
    day, clock, zone = match.groups()

    def on(date: datetime) -> datetime:
        if zone:
            return parse_moment(option, f"{date:%Y-%m-%d} {clock}{zone}")
        return parse_moment(option, f"{date:%Y-%m-%d} {clock} Z").replace(tzinfo=None).astimezone()

    today = now.astimezone(parse_moment(option, f"{now:%Y-%m-%d} 12:00{zone}").tzinfo if zone else None)
    is_today = day.lower() == "today" if day else on(today) <= now
    return on(today if is_today else today - timedelta(days=1))


def _parse_time_option(option: str, text: str, now: datetime) -> datetime:
    words = text.strip().lower()
    ago = timedelta() if words == "now" else _duration(words.removeprefix("now").removeprefix("-").removesuffix("ago"))
    try:
        if ago is not None:
            time = now - ago
        elif match := _CLOCK.fullmatch(text.strip()):
            time = _time_of_day(option, match, now)
        else:
            time = parse_moment(option, text)
    except BadParameters as error:
        raise click.UsageError(str(error)) from None
    if not 1970 <= time.year < 3000:
        raise click.UsageError(f"{option}={text} is out of range. Check the year.")
    return time
