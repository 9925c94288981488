"""The lower rate of the test clients while a drill only waits for redundancy.

A returning member must apply every test write, so the full rate would delay the recovery that is being measured.
"""

from collections.abc import Sequence

SLOW_INTERVAL_SECONDS = 0.25

Period = tuple[float, float]
"""A start and an end, in seconds since the measurement started."""


def next_turn(now: float, phase: float) -> float:
    """Return the time of a slowed client's next attempt. `phase` is its position in the interval, from 0 to 1.

    Fixed turns keep the clients evenly spread, even after a stall has released all of them at once.
    """
    return now + (phase * SLOW_INTERVAL_SECONDS - now) % SLOW_INTERVAL_SECONDS


def slow_spacing(clients: int) -> float:
    """Return the seconds between two attempts across a number of slowed clients."""
    return SLOW_INTERVAL_SECONDS / max(1, clients)


def merged(periods: Sequence[Period]) -> list[Period]:
    """Sort periods, and join those that are less than one slow interval apart."""
    result: list[Period] = []
    for start, end in sorted(periods):
        if result and start - result[-1][1] < SLOW_INTERVAL_SECONDS:
            result[-1] = (result[-1][0], max(end, result[-1][1]))
        else:
            result.append((start, end))
    return result
