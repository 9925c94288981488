"""Computes downtime from the times at which clients received acknowledgements.

All times are on one monotonic clock. The terms are defined as follows.

- *Acknowledgements* are the end times of the acknowledged attempts of all writers, or of all readers. Responses that
  arrived after the client's timeout are excluded, because an application would already have failed the request.
- The *baseline interval* is the median time between consecutive acknowledgements before the fault. With four writers
  at 20 ms it is about 5 ms.
- A *gap* is the time between two consecutive acknowledgements. Only gaps that end after the fault count, so the first
  one starts at the last acknowledgement before the fault. The last gap ends with the observation. An outage that is
  still in progress therefore counts up to the end and is marked as open.
- The *downtime* of a gap is its length minus the baseline interval, but not less than zero. If the gap starts
  while the clients are slowed down, their longer interval is subtracted instead.
- An *outage* is a gap with a downtime of at least `OUTAGE_SECONDS`.
- *Write downtime* is the longest downtime of any gap. *Total downtime* is the sum over all outages.
"""

import statistics
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from steps.drills.workload.pace import Period

OUTAGE_SECONDS = 0.5
"""Shortest interruption that counts as an outage. Shorter ones appear only in the latency chart.

While a member rejoins, the group commits about every 250 ms. Without this threshold, the clients that wait for those
commits would register dozens of outages.
"""


@dataclass(frozen=True)
class Outage:
    """A period without acknowledgements.

    Attributes:
        start: Time of the preceding acknowledgement, or the start of the observation.
        end: Time of the next acknowledgement, or the end of the observation.
        downtime: Length in seconds, minus the baseline interval.
        open: Whether the outage was still in progress when the observation ended.
    """

    start: float
    end: float
    downtime: float
    open: bool = False


@dataclass(frozen=True)
class Downtime:
    """Downtime statistics for one kind of client. Durations are in seconds.

    Attributes:
        longest: Longest downtime of any gap. This value is compared with the budget.
        total: Sum of the downtime of all outages.
        baseline_interval: Median time between acknowledgements before the fault.
        worst: The gap with the longest downtime. None if nothing was observed.
        outages: Gaps of at least `OUTAGE_SECONDS`, in chronological order.
    """

    longest: float
    total: float
    baseline_interval: float
    worst: Outage | None = None
    outages: tuple[Outage, ...] = field(default=())

    @property
    def open(self) -> bool:
        """Whether the last outage was still in progress when the observation ended."""
        return bool(self.outages) and self.outages[-1].open


def baseline_interval(acknowledged: Iterable[float], before: float) -> float:
    """Return the median interval between acknowledgements, in seconds.

    Only acknowledgements up to the time `before` are used. Return 0 if there are fewer than two.
    """
    gaps = [later - earlier for earlier, later in pairwise(sorted(at for at in acknowledged if at <= before))]
    return statistics.median(gaps) if gaps else 0.0


def downtime(
    acknowledged: Iterable[float],
    observed_from: float,
    fault_at: float,
    observed_until: float,
    baseline_end: float | None = None,
    slowed: Sequence[Period] = (),
    slow_spacing: float = 0.0,
) -> Downtime:
    """Compute the downtime after `fault_at`, as defined in the module docstring.

    Args:
        acknowledged: End times of acknowledged attempts, in any order.
        observed_from: Time at which the clients started. It is the start of the first gap.
        observed_until: Time at which the clients were stopped.
        baseline_end: End of the period used for the baseline interval. Defaults to `fault_at`.
        slowed: Periods in which the clients ran at a lower rate.
        slow_spacing: Seconds between two attempts in those periods, across all clients.
    """
    times = sorted(at for at in acknowledged if observed_from <= at <= observed_until)
    interval = baseline_interval(times, fault_at if baseline_end is None else baseline_end)

    def expected_gap(at: float) -> float:
        is_slowed = any(start <= at <= end for start, end in slowed)
        return max(interval, slow_spacing) if is_slowed else interval

    edges = [(at, False) for at in (observed_from, *times)] + [(observed_until, True)]
    periods = [
        Outage(start, end, max(0.0, end - start - expected_gap(start)), is_open)
        for (start, _), (end, is_open) in pairwise(edges)
        if end > fault_at
    ]
    outages = tuple(period for period in periods if period.downtime >= OUTAGE_SECONDS)
    worst = max(periods, key=lambda period: period.downtime, default=None)
    return Downtime(
        longest=worst.downtime if worst else 0.0,
        total=sum(outage.downtime for outage in outages),
        baseline_interval=interval,
        worst=worst,
        outages=outages,
    )
