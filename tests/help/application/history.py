"""The observations of the test application. All times are values of `time.monotonic`."""

import math
from collections import Counter
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple


@dataclass
class Period:
    began: float
    ended: float

    @property
    def seconds(self):
        return self.ended - self.began

    def __contains__(self, at):
        return self.began <= at <= self.ended

    def overlap(self, other):
        return max(0, min(self.ended, other.ended) - max(self.began, other.began))


class EndedSession(NamedTuple):
    """A session that a server or a Router has closed. `at` is the time at which the client noticed it."""

    habit: str
    connection_id: int
    at: float


class ClientError(NamedTuple):
    habit: str
    number: int
    at: float
    text: str


@dataclass
class History:
    """The record that all clients add to.

    Attributes:
        acknowledged: The time of the acknowledgement for each ID in the table `ledger`.
        stalls: The periods in which the application's own table lock or DDL statement held or awaited `stock`.
            A stall that is still in progress ends at infinity.
    """

    acknowledged: dict[int, float] = field(default_factory=dict)
    stalls: list[Period] = field(default_factory=list)
    ended_sessions: list[EndedSession] = field(default_factory=list)
    errors: list[ClientError] = field(default_factory=list)
    of_idle_transactions: set[int] = field(default_factory=set)

    def is_stalled(self):
        return any(math.isinf(stall.ended) for stall in self.stalls)

    def outages(self, period, shortest=0.5):
        """Return the parts of a period in which no client's write was acknowledged.

        A stall is never an outage, because a part of the pool does not use the table that the application locks.
        The commit of an idle transaction does not end an outage, because a pending switch blocks only new ones.
        """
        writes = (at for number, at in self.acknowledged.copy().items() if number not in self.of_idle_transactions)
        times = sorted(at for at in writes if period.began < at < period.ended)
        gaps = [Period(*pair) for pair in pairwise([period.began, *times, period.ended])]
        return [gap for gap in gaps if gap.seconds >= shortest]

    def outages_with(self, number):
        """Return the outages during which a client got the error with this number."""
        times = [error.at for error in self.errors if error.number == number]
        outages = self.outages(Period(0, math.inf), shortest=0)
        return [outage for outage in outages if any(at in outage for at in times)]

    def downtime(self, period):
        """Return the longest time without an acknowledged write, in seconds."""
        return max(gap.seconds for gap in self.outages(period, shortest=0))

    def summary(self, period):
        writes = sum(period.began < at < period.ended for at in self.acknowledged.copy().values())
        stalls = [stall.overlap(period) for stall in self.stalls if stall.overlap(period)]
        ended = Counter(each.habit for each in self.ended_sessions if period.began < each.at < period.ended)
        return (
            f"{writes} writes, downtime {self.downtime(period):.2f} s, {len(self.outages(period))} outages, "
            f"{len(stalls)} own stalls of up to {max(stalls, default=0):.1f} s, ended sessions {dict(ended)}"
        )
