"""The charts of a game day report, which show each drill's write downtime across runs."""

from __future__ import annotations

from datetime import datetime

from steps.core.report.svg import Drawing, Scale, number, ticks
from steps.core.report.verdict import seconds
from steps.runbooks.game_day.history import BASELINE_RUNS, MOST, Record
from steps.runbooks.game_day.result import Trend

HEIGHT = 118.0


def chart(trend: Trend, width: float) -> str:
    """Return an SVG chart, `width` units wide, with a point for each run and a line at the median of earlier runs."""
    records = list(trend.records)[-MOST:]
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
