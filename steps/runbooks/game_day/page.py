"""Builds the HTML report of a game day, with charts of each drill's write downtime across runs."""

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime
from importlib.metadata import version
from pathlib import Path
from typing import Any

lazy from markupsafe import Markup

from steps.core.report import page
from steps.core.report.page import Tile
from steps.core.report.svg import Drawing, Scale, number, ticks
from steps.core.report.verdict import MARKS, Outcome, seconds
from steps.core.text import counted_or_no
from steps.drills.report.page import NARROW, WIDE
from steps.runbooks.game_day.history import BASELINE_RUNS, MAX_RECORDS, MIN_RUNS, Record
from steps.runbooks.game_day.result import NOT_RUN, Drill, Result, Trend

FOLDER = "drills"
"""Folder for the drills' HTML reports, relative to the game day's report.

It is an artifact of the same name, so that Argo Server also resolves the report's relative links (`GetArtifactFile` in
server/artifacts/artifact_server.go).
"""

HEIGHT = 118.0


@dataclass(frozen=True)
class TrendView:
    """The summary and charts of a drill's downtime trend, for the HTML template."""

    label: str
    summary: str
    tone: str
    wide: Any
    narrow: Any


def page_name(drill: Drill) -> str:
    """Return the path of a drill's HTML report, relative to the game day's report."""
    return f"{FOLDER}/{drill.number:02d}-{drill.entry.fault}.html"


def render(result: Result, pages: frozenset[int]) -> str:
    """Render the report as HTML. `pages` contains the numbers of the drills that have their own HTML report."""
    return page.render(Path(__file__).with_name("report.html.j2"), context(result, pages))


def context(result: Result, pages: frozenset[int]) -> dict[str, Any]:
    return {
        "result": result,
        "state": result.state,
        "verdict": result.outcome.value,
        "has_warning": bool(result.warning),
        "sentence": result.sentence,
        "program": version("tiphys"),
        "mark": MARKS[result.outcome],
        "marks": {**MARKS, NOT_RUN: "–"},
        "tiles": tiles(result),
        "links": {drill.number: page_name(drill) for drill in result.drills if drill.number in pages},
        "trends": [trend_view(trend) for trend in result.trends],
        "given": sum(line.given for drill in result.drills for line in drill.lines),
        "of": sum(line.of for drill in result.drills for line in drill.lines),
        "looks": sorted(result.state.looks.items()),
        "seconds": seconds,
        "baseline": BASELINE_RUNS,
        "fewest": MIN_RUNS,
    }


def tiles(result: Result) -> list[Tile]:
    """Return the key figures shown at the top of the report."""
    drills, criteria = result.drills, result.criteria
    passed = sum(drill.verdict == Outcome.PASS for drill in drills)
    downtimes = [
        (float(drill.numbers["write_downtime_seconds"]), drill)
        for drill in drills
        if drill.numbers.get("write_downtime_seconds") is not None
    ]
    longest = max(downtimes, key=lambda entry: entry[0], default=None)
    lost = [drill.numbers.get("lost_writes") for drill in drills]
    lost_counts = [int(lost_count) for lost_count in lost if lost_count is not None]
    steady = [check for check in result.state.looks.values() if check.steady]
    regressed = [drill for drill in drills if drill.comparison.regressed]
    compared = [drill for drill in drills if drill.comparison.limit is not None]
    note = f"minimum {criteria.min_score}" if criteria.min_score else "of 100 points"
    missing_checks = len(drills) + 1 - len(result.state.looks)
    return [
        Tile("Score", str(result.score), note, "good" if result.score == 100 else "bad" if result.score < 50 else ""),
        Tile(
            "Drills passed", f"{passed} of {len(drills)}", _verdicts(drills), "good" if passed == len(drills) else "bad"
        ),
        Tile(
            "Longest write downtime",
            seconds(longest[0]) if longest else "?",
            f"in drill {longest[1].number}: {longest[1].entry.fault}" if longest else "nothing was measured",
        ),
        Tile(
            "Lost writes",
            str(sum(lost_counts)) if lost_counts else "?",
            "in all drills"
            if len(lost_counts) == len(drills)
            else f"{len(drills) - len(lost_counts)} drills were not verified",
            "bad" if sum(lost_counts) else "good" if lost_counts and len(lost_counts) == len(drills) else "",
        ),
        Tile(
            "Steady-state checks",
            f"{len(steady)} of {len(drills) + 1}",
            f"{missing_checks} not run" if missing_checks else "before, between and after the drills",
            "good" if len(steady) == len(drills) + 1 else "bad",
        ),
        Tile(
            "Regressions",
            str(len(regressed)) if compared else "?",
            f"of {len(compared)} compared with earlier runs" if compared else f"fewer than {MIN_RUNS} earlier runs",
            "bad" if regressed else "good" if compared else "",
        ),
    ]


def _verdicts(drills: Iterable[Drill]) -> str:
    counts = Counter(str(drill.verdict) for drill in drills)
    return ", ".join(f"{number} {verdict}" for verdict, number in counts.items())


def trend_view(trend: Trend) -> TrendView:
    """Build the charts and the summary of a drill's downtime trend."""
    comparison, own = trend.comparison, [record for record in trend.records if record.run in trend.own]
    if not trend.records:
        summary, tone = "no write downtime has been measured yet", ""
    elif comparison.median is None:
        summary, tone = f"{counted_or_no(len(comparison.earlier), 'earlier run')}; a comparison requires {MIN_RUNS}", ""
    else:
        baseline_text = f"last {len(comparison.earlier)} runs: median {seconds(comparison.median)}, "
        baseline_text += f"worst {seconds(comparison.worst or 0)}, limit {seconds(comparison.limit or 0)}"
        own_text = f"this run: {seconds(float(own[-1].downtime or 0))}; " if own else "this run: not measured; "
        summary, tone = own_text + baseline_text, "bad" if comparison.regressed else "good"
    # The SVG needs no further escaping, because `Drawing` escapes all text.
    drawings = [Markup(chart(trend, width)) if trend.records else "" for width in (WIDE, NARROW)]
    return TrendView(trend.label, summary, tone, *drawings)


def chart(trend: Trend, width: float) -> str:
    """Return an SVG chart, `width` units wide, with a point for each run and a line at the median of earlier runs."""
    records = list(trend.records)[-MAX_RECORDS:]
    drawing = Drawing(width, f"Write downtime history of {trend.label}")
    left, right, top, bottom = 46.0, width - 14, 16.0, 16.0 + HEIGHT
    values = [float(record.downtime or 0) for record in records]
    limit = trend.comparison.limit
    high = max([*values, limit or 0.0, 0.1]) * 1.25
    y = Scale(0.0, high, bottom, top)
    for value in ticks(0.0, high, 4):
        drawing.line(left, y(value), right, y(value), "grid")
        drawing.text(
            left - 6, y(value) + 3.5, f"{number(value) if value >= 1 or not value else f'{value:g}'} s", "small", "end"
        )
    # Spread the runs evenly across the chart from left to right. If there is only one run, centre its point.
    x = Scale(0, max(len(records) - 1, 1), left + 14, right - 14)
    points = [(x(index) if len(records) > 1 else (left + right) / 2, y(value)) for index, value in enumerate(values)]
    median = trend.comparison.median
    if median is not None and limit is not None:
        own = [point[0] for point, record in zip(points, records, strict=True) if record.run in trend.own]
        first = next((i for i, record in enumerate(records) if record.run in trend.own), len(records))
        begin = points[max(0, first - BASELINE_RUNS)][0]
        drawing.box(begin - 8, y(limit), (max(own, default=right) - begin) + 16, bottom - y(limit), "allowed")
        drawing.line(begin - 8, y(median), max(own, default=right) + 8, y(median), "median")
    drawing.polyline(points, "course")
    for (px, py), record in zip(points, records, strict=True):
        is_own = record.run in trend.own
        css = "mine" if is_own else "earlier"
        drawing.point(px, py, 5.5 if is_own else 3.5, f"{css} v-{record.verdict}", _hint(record))
        if is_own:
            above = py - 10 > top + 4
            drawing.text(
                min(px, right - 16),
                py - 10 if above else py + 18,
                seconds(float(record.downtime or 0)),
                "strong",
                "middle",
            )
    if records:
        drawing.text(
            left + 14 if len(records) > 1 else (left + right) / 2,
            bottom + 16,
            _day(records[0]),
            "small",
            "start" if len(records) > 1 else "middle",
        )
    if len(records) > 1:
        drawing.text(right - 14, bottom + 16, _day(records[-1]), "small", "end")
    drawing.line(left, bottom, right, bottom, "axis")
    return drawing.render(bottom + 24)


def _day(record: Record) -> str:
    return f"{datetime.fromisoformat(record.at):%Y-%m-%d %H:%M}"


def _hint(record: Record) -> str:
    return f"{record.run}: {seconds(float(record.downtime or 0))}, {record.verdict}, {_day(record)} UTC"
