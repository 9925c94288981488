"""The period to search or export, from the command's options."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import datetime, timedelta

import click

from steps.binlogs.values import parse_moment
from steps.errors import BadParameters

DEFAULT_WINDOW = "5m"
_UNITS = {"s": "seconds", "m": "minutes", "h": "hours", "d": "days"}


@dataclass(frozen=True)
class Window:
    """A period with both its ends; `focus` is its most interesting moment, in the zone that times are shown in."""

    begin: datetime
    end: datetime
    focus: datetime

    def __str__(self) -> str:
        return f"{self.format(self.begin)} to {self.format(self.end)}"

    def format(self, time: datetime, timespec: str = "seconds") -> str:
        """Return a time in the user's zone."""
        return time.astimezone(self.focus.tzinfo).isoformat(timespec=timespec).replace("+00:00", "Z")


def parse_window(
    archive_end: datetime, *, around: str | None, window: str | None, since: str | None, until: str | None
) -> Window:
    """Return the period that the options name; without any, the archive's last minutes.

    Raises:
        click.UsageError: one cannot be read, or they contradict each other.
    """
    if (around and (since or until)) or (since and window):
        raise click.UsageError("give either --around and --window, or --since and --until")
    match = re.fullmatch(r"(\d{1,5})([smhd])", DEFAULT_WINDOW if window is None else window)
    if not match:
        raise click.UsageError(f"--window={window} is no duration: write it as 30s, 10m, 2h or 1d")
    width = timedelta(**{_UNITS[match[2]]: int(match[1])})
    if around is not None:
        moment = _moment("--around", around)
        return Window(moment - width, moment + width, moment)
    end = archive_end if until is None else _moment("--until", until)
    begin = end - width if since is None else _moment("--since", since)
    if until and begin > end:
        raise click.UsageError(f"--since={since} is after --until={until}: swap them")
    return Window(begin, max(begin, end), end.astimezone(begin.tzinfo))


def _moment(option: str, text: str) -> datetime:
    try:
        moment = parse_moment(option, text)
    except BadParameters as error:
        raise click.UsageError(str(error)) from None
    if not 1970 <= moment.year < 3000:
        raise click.UsageError(f"{option}={text} is out of range: check its year")
    return moment
