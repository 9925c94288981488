"""The wait for work whose duration depends on the amount of data. It ends only if the work stalls."""

import math
from collections.abc import Callable, Hashable
from dataclasses import dataclass

from steps.core.log import Progress
from steps.core.polling import Poll, now

MAX_RESTARTS = 5
"""How often work may start again from zero. After that, it must get further than before to count as progress."""


@dataclass(frozen=True, kw_only=True)
class Measure:
    """A reading of the work that `what` identifies. `total` may grow, and is None if it is unknown."""

    what: str
    done: int
    total: int | None = None
    unit: str = "bytes"

    @property
    def remaining(self) -> int:
        """The amount that is left. Without a total, it is meaningful only in comparison with another reading."""
        return (self.total or 0) - self.done


@dataclass(kw_only=True)
class _Work:
    first: Measure
    best: Measure
    latest: Measure
    bar: Progress
    restarts: int = 0

    def __str__(self) -> str:
        latest = self.latest
        total = "" if latest.total is None else f" of {latest.total:,}"
        text = f"{latest.what} is at {latest.done:,}{total} {latest.unit}"
        if self.restarts:
            return f"{text}, after {self.restarts} restarts"
        if latest.remaining > self.best.remaining:
            return f"{text}, and its backlog has grown from {self.best.remaining:,} to {latest.remaining:,}"
        return text


class ProgressWait(Poll):
    """A `Poll` that logs the progress of work. Each advance moves the deadline to at least `stall_seconds` from now.

    With a `stall_seconds` of 0, the deadline is a limit on the total time. Otherwise `renew` is called whenever the
    deadline moves, so that a lease can last as long as the wait.
    """

    def __init__(
        self, deadline: float, interval: float, stall_seconds: float = 0, renew: Callable[[], None] = lambda: None
    ) -> None:
        super().__init__(deadline, interval)
        self._stall_seconds = stall_seconds
        self._renew = renew
        self._works: dict[str, _Work] = {}
        self._stages: set[Hashable] = set()
        self.advanced_at = -math.inf

    def observe(self, measure: Measure) -> None:
        """Record a reading. Work advances if less remains than ever before, so a growing backlog is a stall."""
        work = self._works.get(measure.what)
        has_restarted = work is not None and measure.done < work.latest.done
        restarts = (work.restarts if work else 0) + has_restarted
        if work is None or (has_restarted and restarts <= MAX_RESTARTS):
            bar = Progress(measure.what, measure.remaining, measure.unit)
            work = self._works[measure.what] = _Work(first=measure, best=measure, latest=measure, bar=bar)
            self._extend()
        elif (gain := work.best.remaining - measure.remaining) > 0:
            work.best = measure
            self.advanced_at = now()
            if measure.total is not None:
                work.bar.advance(gain)
            self._extend()
        work.latest = measure
        work.restarts = restarts

    def reach(self, stages: set[Hashable]) -> None:
        """Record the stages of work that has no measure. Each counts as an advance when it is first reached."""
        if stages - self._stages:
            self._stages |= stages
            self._extend()

    def finish(self) -> None:
        """Log that the work is complete."""
        for work in self._works.values():
            if work.first.remaining > 0:
                work.bar.finish()

    def describe(self) -> str:
        """Return a sentence with the last readings of unfinished work, or an empty string."""
        unfinished = [str(work) for work in self._works.values() if work.latest.remaining > 0]
        return f"Last readings: {'; '.join(unfinished)}." if unfinished else ""

    def _extend(self) -> None:
        if self._stall_seconds:
            self.deadline = max(self.deadline, now() + self._stall_seconds)
            self._renew()
