"""Primitives for small inline SVG charts. Elements carry class names, and the page's CSS sets the colours."""

import math
from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from html import escape


@dataclass(frozen=True)
class Scale:
    """Maps values to pixel positions.

    Attributes:
        start: Pixel position of the value `low`.
        end: Pixel position of the value `high`.
        log: Whether the scale is logarithmic. If so, `low` and `high` must be positive.
    """

    low: float
    high: float
    start: float
    end: float
    log: bool = False

    def __call__(self, value: float) -> float:
        """Return the pixel position of a value, clamped to the range of the scale."""
        low, high = self.low, self.high
        value = min(max(value, low), high)
        if self.log:
            low, high, value = math.log10(low), math.log10(high), math.log10(value)
        share = (value - low) / (high - low) if high > low else 0.0
        return self.start + share * (self.end - self.start)


def ticks(low: float, high: float, number_of_ticks: int) -> list[float]:
    """Return about `number_of_ticks` values from `low` to `high`, in steps of 1, 2 or 5 times a power of ten."""
    span = high - low
    if span <= 0 or number_of_ticks < 1:
        return [low]
    raw = span / number_of_ticks
    power = 10.0 ** math.floor(math.log10(raw))
    step = next(factor * power for factor in (1, 2, 5, 10) if factor * power >= raw * 0.999)
    first = math.ceil(low / step - 1e-9)
    last = math.floor(high / step + 1e-9)
    return [round(number * step, 10) for number in range(first, last + 1)]


def number(value: float) -> str:
    """Format a coordinate with one decimal place, omitting a trailing zero."""
    return f"{value:.1f}".removesuffix(".0")


@dataclass
class Drawing:
    """An SVG image that is built from top to bottom.

    Attributes:
        width: Width in SVG user units.
        title: Accessible description for screen readers.
        parts: Markup of the elements drawn so far.
    """

    width: float
    title: str
    parts: list[str] = field(default_factory=list)

    def text(self, x: float, y: float, content: str, css: str = "", anchor: str = "start") -> None:
        """Draw text. The content is escaped."""
        self.parts.append(
            f'<text x="{number(x)}" y="{number(y)}" class="t {css}" text-anchor="{anchor}">{escape(content)}</text>'
        )

    def line(self, x1: float, y1: float, x2: float, y2: float, css: str) -> None:
        self.parts.append(
            f'<line x1="{number(x1)}" y1="{number(y1)}" x2="{number(x2)}" y2="{number(y2)}" class="{css}"/>'
        )

    def box(self, x: float, y: float, width: float, height: float, css: str, hint: str = "", round: float = 0) -> None:
        """Draw a rectangle with `hint` as its tooltip."""
        inside = f"<title>{escape(hint)}</title>" if hint else ""
        corner = f' rx="{number(round)}"' if round else ""
        self.parts.append(
            f'<rect x="{number(x)}" y="{number(y)}" width="{max(width, 0):.1f}" height="{max(height, 0):.1f}"'
            f'{corner} class="{css}">{inside}</rect>'
        )

    def dots(self, points: Iterable[tuple[float, float]], css: str) -> None:
        """Draw many dots as a single path of zero-length strokes with round caps."""
        path = "".join(f"M{number(x)} {number(y)}h0" for x, y in points)
        if path:
            self.parts.append(f'<path d="{path}" class="{css}"/>')

    def polyline(self, points: Iterable[tuple[float, float]], css: str) -> None:
        path = "L".join(f"{number(x)} {number(y)}" for x, y in points)
        if path:
            self.parts.append(f'<path d="M{path}" class="{css}"/>')

    def point(self, x: float, y: float, radius: float, css: str, hint: str) -> None:
        """Draw a circle with `hint` as its tooltip."""
        at = f'cx="{number(x)}" cy="{number(y)}" r="{number(radius)}"'
        self.parts.append(f'<circle {at} class="{css}"><title>{escape(hint)}</title></circle>')

    def bars(self, columns: Iterable[tuple[float, float, float]], css: str) -> None:
        """Draw many thin bars (x, top, bottom) as one path."""
        path = "".join(f"M{number(x)} {number(bottom)}V{number(top)}" for x, top, bottom in columns)
        if path:
            self.parts.append(f'<path d="{path}" class="{css}"/>')

    def badge(self, x: float, y: float, content: str, css: str) -> None:
        """Draw a short label inside a circle."""
        self.parts.append(f'<circle cx="{number(x)}" cy="{number(y)}" r="8" class="{css}"/>')
        self.text(x, y + 3.6, content, "badge", "middle")

    def render(self, height: float) -> str:
        return (
            f'<svg viewBox="0 0 {number(self.width)} {number(height)}" role="img" aria-label="{escape(self.title)}" '
            f'xmlns="http://www.w3.org/2000/svg"><title>{escape(self.title)}</title>{"".join(self.parts)}</svg>'
        )


def highest(points: Sequence[tuple[float, float]], bin_width: float) -> list[tuple[float, float]]:
    """Downsample a series to the highest point in each time bin, which preserves its peaks.

    Args:
        points: (time, value) pairs in any order.
        bin_width: Bin width, in the same unit as the times.
    """
    bins: dict[int, tuple[float, float]] = {}
    for at, value in points:
        key = math.floor(at / bin_width)
        if key not in bins or value > bins[key][1]:
            bins[key] = (at, value)
    return [bins[key] for key in sorted(bins)]


def counts(times: Iterable[float], bin_width: float) -> dict[int, int]:
    """Return the number of timestamps in each bin, keyed by bin index."""
    return dict(Counter(math.floor(at / bin_width) for at in times))


def rows_without_overlap(positions: Sequence[float], distance: float, rows: int) -> list[int]:
    """Assign each of the sorted positions to a row, keeping the positions in a row at least `distance` apart.

    Positions that fit in no row go into the last one.
    """
    last_positions = [-math.inf] * rows
    rows_chosen = []
    for position in positions:
        row = next((index for index in range(rows) if position - last_positions[index] >= distance), rows - 1)
        last_positions[row] = position
        rows_chosen.append(row)
    return rows_chosen
