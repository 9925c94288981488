"""A thread-safe limit on bytes per second."""

import time
from threading import Lock

from steps.core.activity import working


class RateLimiter:
    """A rate limiter that serves callers in order of arrival.

    Args:
        rate: Bytes per second, or 0 for no limit.
        burst: Size of the burst that is allowed after an idle period, in seconds' worth of `rate`.
    """

    def __init__(self, rate: float, burst: float = 0.2) -> None:
        self.rate, self.burst = rate, burst
        self._free = 0.0
        self._lock = Lock()

    def acquire(self, amount: int) -> None:
        """Charge `amount` bytes against the rate limit, and sleep for as long as the limit requires."""
        if self.rate and (wait := self.reserve(amount, time.monotonic())) > 0:
            with working():
                time.sleep(wait)

    def reserve(self, amount: int, now: float) -> float:
        """Charge `amount` bytes against the rate limit at time `now`, and return the number of seconds to wait."""
        with self._lock:
            self._free = max(self._free, now - self.burst) + amount / self.rate
            return self._free - now
