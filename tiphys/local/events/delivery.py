"""The retry and rate limit settings of a Sensor's trigger.

The behaviour follows pkg/sensors/listener.go and pkg/shared/util/retry.go in argo-events, and go.uber.org/ratelimit.
"""

import random
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from tiphys.local.events.calendar import parse_duration

UNITS = {"": 1.0, "Second": 1.0, "Minute": 60.0, "Hour": 3600.0}
"""Length in seconds of each rate limit unit."""
SLACK = 10
"""Number of extra attempts that the rate limiter allows in a burst after an idle period."""


@dataclass(frozen=True)
class Backoff:
    """A trigger's ``retryStrategy``.

    Attributes:
        steps: Total number of attempts.
        pause: Delay before the second attempt, in seconds.
        factor: Multiplier for each subsequent delay.
        jitter: Maximum random increase of each delay, as a fraction of the delay.
    """

    steps: int = 1
    pause: float = 1.0
    factor: float = 1.0
    jitter: float = 1.0

    @classmethod
    def of(cls, spec: dict[str, Any] | None) -> Backoff:
        """Parse a trigger's ``retryStrategy``. If it is None, allow a single attempt.

        Raises:
            ValueError, TypeError, CalendarError: A value is invalid.
        """
        if spec is None:
            return cls()
        duration = spec.get("duration", "1s")
        # Argo Events interprets an integer as nanoseconds.
        pause = duration / 1e9 if isinstance(duration, int) else parse_duration("duration", duration).total_seconds()
        steps = int(spec.get("steps") or 0)
        return cls(steps if steps > 0 else 5, pause, float(spec.get("factor", 1)), float(spec.get("jitter", 1)))

    def pauses(self) -> Iterator[float]:
        """Yield the delay in seconds before each retry."""
        pause = self.pause
        for _ in range(self.steps - 1):
            yield pause * (1 + random.random() * self.jitter)
            pause *= self.factor


class RateLimiter:
    """A trigger's ``rateLimit``. Attempts that exceed the limit are delayed, never dropped."""

    def __init__(self, seconds: float):
        """Allow one attempt every `seconds`."""
        self._seconds = seconds
        self._next: float | None = None

    @classmethod
    def of(cls, spec: dict[str, Any]) -> RateLimiter:
        return cls(UNITS[spec.get("unit") or ""] / spec["requestsPerUnit"])

    def wait(self, now: float) -> float:
        """Reserve an attempt, and return the seconds to wait before making it. `now` is a monotonic time in seconds."""
        earliest = now if self._next is None else self._next + self._seconds
        self._next = max(earliest, now - SLACK * self._seconds)
        return max(0.0, self._next - now)
