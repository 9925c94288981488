"""Reads the `exclusionDates` of a calendar EventSource as Argo Events does, and finds the entries that do not work.

Argo Events silently skips an entry without the prefix ``EXDATE:``, and does not start the calendar if another entry is
invalid (`ParseExclusionDates` in pkg/shared/util/recurrence.go).
"""

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.kubectl import kubectl

CALENDAR = "calendar"
_EVENT = "weekly-game-day"
_PREFIX = "EXDATE:"
_EXAMPLE = "EXDATE:20270106T000000Z"
_ARGO_TIME = re.compile(r"(\d{8}T\d{6})(?:\.\d+)?Z", re.ASCII)
_ANY_PREFIX = re.compile(r"^\s*EXDATE(;[^:]*)?:", re.IGNORECASE)
_ANY_DATE = re.compile(r"(\d{4}-\d\d-\d\d|\d{8})(?:[T ][\d:.]+(?:Z|[+-]\d\d:?\d\d)?)?", re.ASCII)


@dataclass(frozen=True, kw_only=True)
class UnusableExclusion:
    """An entry that Argo Events ignores or fails on. `command` corrects it, or opens an editor."""

    seen: str
    effect: str
    command: str


def excluded_days(entry: object) -> set[date]:
    """Return the days that an entry excludes. Raise ValueError if Argo Events fails on it.

    The time and its ``Z`` have no effect. The date is compared with an event's date in the calendar's time zone
    (`StartListening` in pkg/eventsources/sources/calendar/start.go).
    """
    if not isinstance(entry, str):
        raise ValueError(f"{entry!r} is not a string; expected a value such as {_EXAMPLE}")
    if not entry.startswith(_PREFIX):
        return set()
    days = set()
    for text in entry.removeprefix(_PREFIX).split(","):
        if not (match := _ARGO_TIME.fullmatch(text)):
            raise ValueError(f"{entry!r} is invalid; expected a value such as {_EXAMPLE}")
        days.add(datetime.strptime(match[1], "%Y%m%dT%H%M%S").date())
    return days


def unusable_exclusions(source: Object) -> Iterator[UnusableExclusion]:
    """Yield the entries of the calendar EventSource that do not exclude a day from the game days."""
    calendar = (source["spec"].get("calendar") or {}).get(_EVENT) or {}
    entries = calendar.get("exclusionDates") or []
    target = f"eventsource {CALENDAR} -n {source['metadata']['namespace']}"
    edit = kubectl(f"edit {target}")
    fails = "the calendar starts no game days"
    if not isinstance(entries, list):
        yield UnusableExclusion(seen="the calendar's exclusionDates is not a list", effect=fails, command=edit)
        return
    for index, entry in enumerate(entries):
        try:
            if excluded_days(entry):
                continue
            verb, effect = "ignores", "a game day can start on that date"
        except ValueError:
            verb, effect = "cannot read", fails
        correction = _corrected(entry)
        expected = correction or f"single dates such as {_EXAMPLE}"
        seen = f"Argo Events {verb} {entry!r:.80} in the calendar's exclusionDates (expected {expected})"
        command = _replacement(target, index, entry, correction) if correction else edit
        yield UnusableExclusion(seen=seen, effect=effect, command=command)


def _corrected(entry: object) -> str:
    """Return an entry in the format of Argo Events, or an empty string if its dates are not clear."""
    times = []
    for text in _ANY_PREFIX.sub("", str(entry)).split(","):
        match = _ANY_DATE.fullmatch(text.strip())
        try:
            times.append(f"{date.fromisoformat(match[1] if match else ''):%Y%m%d}T000000Z")
        except ValueError:
            return ""
    return _PREFIX + ",".join(times)


def _replacement(target: str, index: int, entry: object, correction: str) -> str:
    """Return the command that replaces an entry. It fails if another entry has taken its place in the meantime."""
    path = f"/spec/calendar/{_EVENT}/exclusionDates/{index}"
    patch = [{"op": "test", "path": path, "value": entry}, {"op": "replace", "path": path, "value": correction}]
    return kubectl(f"patch {target} --type json -p {shlex.quote(json.dumps(patch, separators=(',', ':')))}")
