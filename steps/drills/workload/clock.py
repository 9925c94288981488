"""The drill's measurement clock, and a heartbeat that detects stalls of the measuring process."""

import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

BEAT_SECONDS = 0.02
"""Interval between the heartbeats that detect stalls of the measuring process."""

STALL_SECONDS = 0.25
"""Heartbeat delay above which the measuring process is considered to have stalled."""


class Clock:
    """A monotonic clock that counts seconds since the measurement started."""

    def __init__(self) -> None:
        self._zero = time.monotonic()
        self.started_at = datetime.now(UTC)

    def __call__(self) -> float:
        return time.monotonic() - self._zero

    def wall(self, at: float) -> datetime:
        """Convert a clock reading to wall-clock time. Do not use the result to compute durations."""
        return self.started_at + timedelta(seconds=at)


@dataclass(frozen=True)
class Stall:
    """A period during which the measuring process did not run."""

    start: float
    end: float

    def overlap(self, start: float, end: float) -> float:
        """Return the number of seconds by which this stall overlaps the period from `start` to `end`."""
        return max(0.0, min(self.end, end) - max(self.start, start))


class Heartbeat(threading.Thread):
    """A thread that wakes up every `BEAT_SECONDS` and records its scheduling delay.

    Attributes:
        stalls: Periods of more than `STALL_SECONDS` without a heartbeat.
        latest: Largest heartbeat delay so far, in seconds.
    """

    def __init__(self, clock: Clock) -> None:
        super().__init__(name="heartbeat", daemon=True)
        self._clock = clock
        self._stopped = threading.Event()
        self.stalls: list[Stall] = []
        self.latest = 0.0
        self.beats = 0

    def run(self) -> None:
        last = self._clock()
        while not self._stopped.wait(BEAT_SECONDS):
            now = self._clock()
            late = now - last - BEAT_SECONDS
            self.latest = max(self.latest, late)
            self.beats += 1
            if late > STALL_SECONDS:
                self.stalls.append(Stall(last, now))
            last = now

    def stop(self) -> None:
        """Stop the thread and wait for it to exit."""
        self._stopped.set()
        self.join()


@contextmanager
def short_switch_interval() -> Iterator[None]:
    """Shorten Python's thread switch interval. At the default 5 ms, the clients and samplers delay each other."""
    previous = sys.getswitchinterval()
    sys.setswitchinterval(0.001)
    try:
        yield
    finally:
        sys.setswitchinterval(previous)
