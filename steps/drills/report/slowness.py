"""Detects periods in which writes succeed but are much slower than before the fault.

All times are on one monotonic clock. The terms are defined as follows.

- *Normal latency* is the median latency of acknowledged attempts before the fault, excluding those that reconnected.
- The time after the fault is divided into *windows* of `WINDOW_SECONDS`. An acknowledged attempt belongs to the window
  in which it ended. A window is slow if its median latency exceeds both `FACTOR` times the normal latency and
  `MIN_LATENCY_SECONDS`. A window without acknowledgements is an outage and does not count as slow.
- A *slow period* is a sequence of slow windows, in which a single fast window does not count as a break. It lasts from
  the start of its first slow attempt to the end of its last, and is reported if it exceeds `MIN_PERIOD_SECONDS`.
"""

import math
import statistics
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from steps.drills.report.timeline import Band
from steps.drills.workload.attempts import Attempt, Outcome

WINDOW_SECONDS = 0.5
FACTOR = 5.0
MIN_LATENCY_SECONDS = 0.05
MIN_PERIOD_SECONDS = 1.0

STATE_PHRASES = {
    "UNREACHABLE": "was unreachable",
    "ABSENT": "was out of the group",
    "OFFLINE": "was offline",
    "ERROR": "was in state ERROR",
    "RECOVERING": "was rejoining",
}
"""The report's wording for each state in which a member does not serve clients."""


@dataclass(frozen=True)
class DegradedPeriod:
    """A period in which writes were slow. `start` and `end` are seconds since the measurement started.

    Attributes:
        median: Median latency during the period, in seconds.
        normal: Median latency before the fault, in seconds.
        open: Whether writes were still slow when the measurement ended.
        meanwhile: Member activity during the period, such as "demo-2 was rejoining". May be empty.
    """

    start: float
    end: float
    median: float
    normal: float
    open: bool = False
    meanwhile: str = ""

    @property
    def length(self) -> float:
        """Duration in seconds."""
        return self.end - self.start


def degraded_periods(
    clients: Iterable[Sequence[Attempt]],
    fault_at: float,
    until: float,
    bands: Mapping[str, Sequence[Band]],
    pods: Mapping[str, str],
) -> tuple[DegradedPeriod, ...]:
    """Return the periods after `fault_at` in which writes were slow. The module docstring defines "slow".

    Args:
        clients: Attempts of each client.
        until: Time at which the clients were stopped.
        bands: States of each member over time, by server UUID.
        pods: Pod names by server UUID.
    """
    acknowledged = sorted(
        (a.end, a.end - a.start, a.connected is None)
        for attempts in clients
        for a in attempts
        if a.outcome is Outcome.ACKNOWLEDGED and a.end is not None and a.end <= until
    )
    baseline = [latency for end, latency, on_open_connection in acknowledged if end <= fault_at and on_open_connection]
    if not baseline:
        return ()
    normal = statistics.median(baseline)
    limit = max(FACTOR * normal, MIN_LATENCY_SECONDS)
    windows: dict[int, list[tuple[float, float]]] = {}
    for end, latency, _ in acknowledged:
        if end > fault_at:
            windows.setdefault(math.floor((end - fault_at) / WINDOW_SECONDS), []).append((end, latency))
    periods = []
    for sequence in _slow_sequences(windows, limit):
        responses = [attempt for key in sequence for attempt in windows[key]]
        slow = [(end, latency) for end, latency in responses if latency > limit]
        start, end = max(fault_at, min(e - latency for e, latency in slow)), max(e for e, _ in slow)
        if end - start > MIN_PERIOD_SECONDS:
            median = statistics.median(latency for _, latency in responses)
            still_open = until - end < WINDOW_SECONDS
            periods.append(
                DegradedPeriod(start, end, median, normal, still_open, _member_activity(start, end, bands, pods))
            )
    return tuple(periods)


def _slow_sequences(windows: Mapping[int, Sequence[tuple[float, float]]], limit: float) -> list[list[int]]:
    """Group the indexes of slow time windows into sequences.

    A single fast window does not end a sequence, but a window without any acknowledged write does.
    """
    sequences: list[list[int]] = []
    for key in sorted(windows):
        if statistics.median(latency for _, latency in windows[key]) <= limit:
            continue
        if sequences and key - sequences[-1][-1] <= 2 and all(k in windows for k in range(sequences[-1][-1], key)):
            sequences[-1] += range(sequences[-1][-1] + 1, key + 1)
        else:
            sequences.append([key])
    return sequences


def _member_activity(start: float, end: float, bands: Mapping[str, Sequence[Band]], pods: Mapping[str, str]) -> str:
    """Describe the members that were out of service for at least a tenth of the time from `start` to `end`."""
    parts = []
    for server, row in bands.items():
        phrases: list[str] = []
        for band in row:
            overlap = min(end, band.end) - max(start, band.start)
            if (
                band.state in STATE_PHRASES
                and overlap >= (end - start) / 10
                and STATE_PHRASES[band.state] not in phrases
            ):
                phrases.append(STATE_PHRASES[band.state])
        if phrases:
            parts.append(f"{pods.get(server, server)} {' and '.join(phrases)}")
    return "; ".join(parts)


def milliseconds(value: float) -> str:
    """Format a latency given in seconds, for example ``4.9 ms`` or ``204 ms``."""
    return f"{value * 1000:.0f} ms" if value >= 0.01 else f"{value * 1000:.1f} ms"


def sentence(slow: DegradedPeriod, fault_at: float) -> str:
    """Describe a slow period in one sentence, with times in seconds after the fault."""
    meanwhile = f", while {slow.meanwhile}" if slow.meanwhile else ""
    open_note = "; they were still slow when the measurement ended" if slow.open else ""
    return (
        f"Writes were slow from {slow.start - fault_at:.1f} s to {slow.end - fault_at:.1f} s after the fault: "
        f"{milliseconds(slow.median)} (median) instead of {milliseconds(slow.normal)}{meanwhile}{open_note}."
    )
