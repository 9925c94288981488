"""Helpers that wait for a condition, and a fake clock that makes timeouts expire without real waiting."""

import asyncio
import inspect
import threading
import time

from steps.core.polling import Clock

TIMEOUT_SECONDS = 120.0
"""Default timeout for a condition. It allows for a heavily loaded machine, and only a failing test waits this long."""
PAUSE_PER_CPU_SECOND, LONGEST_PAUSE_SECONDS = 10, 0.5


def eventually(check, what="the condition", seconds=TIMEOUT_SECONDS, interval=0.05):
    """Poll `check()` until it returns a truthy value, and return that value. `fast_clock` does not affect this.

    The pause after an expensive check is longer than `interval`, so that polling uses about a tenth of a core at most.
    """
    deadline = time.monotonic() + seconds
    while True:
        cpu_before = time.thread_time()
        if result := check():
            return result
        assert time.monotonic() < deadline, f"timed out after {seconds:.0f} s waiting for {what}"
        pause = (time.thread_time() - cpu_before) * PAUSE_PER_CPU_SECOND
        time.sleep(max(interval, min(pause, LONGEST_PAUSE_SECONDS)))


async def eventually_async(check, what="the condition", seconds=TIMEOUT_SECONDS, interval=0.02):
    """Like `eventually`, for an async test. `check` may be a plain function or return an awaitable."""
    deadline = time.monotonic() + seconds
    while True:
        result = check()
        if inspect.isawaitable(result):
            result = await result
        if result:
            return result
        assert time.monotonic() < deadline, f"timed out after {seconds:.0f} s waiting for {what}"
        await asyncio.sleep(interval)


class FastClock(Clock):
    """A clock for polling loops. Its `sleep` advances the time immediately instead of waiting."""

    def __init__(self):
        self.skipped = 0.0
        self._lock = threading.Lock()

    def now(self):
        return time.monotonic() + self.skipped

    def sleep(self, seconds):
        with self._lock:
            self.skipped += seconds

    async def sleep_async(self, seconds):
        self.sleep(seconds)
        await asyncio.sleep(0)
