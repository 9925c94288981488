"""Formats the `tiphys clusters` table for an 80-column terminal."""

from collections.abc import Sequence
from datetime import datetime
from textwrap import wrap

from steps.cluster.health.finding import UNKNOWN, first
from steps.core.text import WIDTH, wrapped
from tiphys.fleet.row import Result, Row
from tiphys.runs.backups import age

HEADINGS = ("MYSQL", "HEALTH", "BACKUP", "VERIFIED", "RECOVERABLE", "DRILL")
LEGEND = "Times are ages. HEALTH is as of the last check, or as the operator reports now."


def lines(rows: Sequence[Row], notes: Sequence[str], now: datetime, *, with_namespace: bool) -> list[str]:
    """Return the table and its notes. A name that is too long for its column gets a line of its own."""
    names = [f"{row.namespace}/{row.cluster or '*'}" if with_namespace else row.cluster or "*" for row in rows]
    cells = [HEADINGS, *(_cells(row, now) for row in rows)]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    room = WIDTH - sum(width + 2 for width in widths)
    name_width = max((len(name) for name in ("CLUSTER", *names) if len(name) <= room), default=0)
    table = []
    for name, line in zip(["CLUSTER", *names], cells, strict=True):
        if len(name) > name_width:
            table += wrap(name, WIDTH)
            name = ""
        table.append("  ".join(map(str.ljust, (name, *line), (name_width, *widths), strict=True)).rstrip())
    subjects: dict[str, list[str]] = {}
    for name, row in zip(names, rows, strict=True):
        for note in dict.fromkeys([*_expiry(row, now), *row.notes]):
            subjects.setdefault(note, []).append(name)
    texts = [*notes, *(f"{first(affected)}: {note}" for note, affected in subjects.items())]
    return [*table, "", LEGEND, *([""] if texts else []), *(line for text in texts for line in wrapped(text))]


def _expiry(row: Row, now: datetime) -> list[str]:
    if row.expires is None:
        return []
    return [f"expires in {age(now, row.expires)}" if row.expires > now else "has expired, and will be deleted"]


def _cells(row: Row, now: datetime) -> tuple[str, ...]:
    span = row.recoverable
    details = {
        "backup": _result(row.backup, now),
        "verification": _result(row.verification, now),
        "recoverable": f"{age(span.begin, now)} to {age(span.end, now)}" if span else "none",
        "drill": _result(row.drill, now),
    }
    shown = (UNKNOWN if name in row.unknown else text for name, text in details.items())
    return row.version or "-", _result(row.health, now), *shown


def _result(result: Result | None, now: datetime) -> str:
    if result is None:
        return "none"
    when = "" if result.at is None else "now" if result.at == now else age(result.at, now)
    return f"{result.outcome} {when}".strip()
