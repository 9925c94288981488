"""Polling with a timeout, on a clock that tests can replace."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Self
lazy import asyncio


class Clock:
    """The monotonic clock that all polling uses. Subclass it and call `use_clock` to control time in a test."""

    def now(self) -> float:
        """Return the current time in seconds, on the scale of `time.monotonic`."""
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        """Block the calling thread for `seconds`."""
        time.sleep(seconds)

    async def sleep_async(self, seconds: float) -> None:
        """Suspend the calling asyncio task for `seconds`."""
        await asyncio.sleep(seconds)


_clock = Clock()


@contextmanager
def use_clock(clock: Clock) -> Iterator[None]:
    """Replace the clock in all threads until the block ends."""
    global _clock
    previous, _clock = _clock, clock
    try:
        yield
    finally:
        _clock = previous


def now() -> float:
    """Return the current time on the polling clock. Use it to compute the deadline for `poll_until`."""
    return _clock.now()


def sleep(seconds: float) -> None:
    """Pause on the polling clock."""
    _clock.sleep(seconds)


class Poll:
    """An iterator for `for` and `async for` that yields once per attempt and sleeps between attempts.

    Each item is the number of seconds since the iterator was created. There is always at least one attempt. Iteration
    stops after the first attempt that ends at or after the deadline. If `max_interval` is greater than `interval`, the
    interval doubles after each sleep until it reaches `max_interval`.
    A loop can also set `interval` for its next sleep.
    """

    def __init__(self, deadline: float, interval: float, max_interval: float = 0.0) -> None:
        self.deadline = deadline
        self.interval = interval
        self._max_interval = max(interval, max_interval)
        self._started = now()
        self._attempted = False

    @property
    def elapsed(self) -> float:
        """Seconds since the iterator was created."""
        return now() - self._started

    @property
    def expired(self) -> bool:
        """Whether the deadline has passed. If it has, the current attempt is the last one."""
        return now() >= self.deadline

    def _next_interval(self) -> float:
        interval = self.interval
        self.interval = min(interval * 2, self._max_interval)
        return interval

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> float:
        if self._attempted:
            if self.expired:
                raise StopIteration
            _clock.sleep(self._next_interval())
        self._attempted = True
        return self.elapsed

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> float:
        if self._attempted:
            if self.expired:
                raise StopAsyncIteration
            await _clock.sleep_async(self._next_interval())
        self._attempted = True
        return self.elapsed


def poll(seconds: float, interval: float) -> Poll:
    """Repeat a loop body every `interval` seconds, for about `seconds` in total.

    Leave the loop if the condition is met, and handle the timeout after the loop::

        for _ in poll(60, interval=0.5):
            if is_ready(kube.get("pods", name)):
                return
        raise TimedOut(f"Pod {name} was not ready after 60 s.")
    """
    return Poll(now() + seconds, interval)


def poll_with_backoff(seconds: float, interval: float, max_interval: float) -> Poll:
    """Like `poll`, but double the interval after each sleep, up to `max_interval`."""
    return Poll(now() + seconds, interval, max_interval)


def poll_until(deadline: float, interval: float) -> Poll:
    """Like `poll`, but with an absolute deadline that several waits can share. Compute it as `now() + seconds`."""
    return Poll(deadline, interval)
