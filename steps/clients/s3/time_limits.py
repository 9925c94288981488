"""Time limits for work that must not wait for an outage of S3 to end, or for a request that hangs."""

import math
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple

from steps.core import polling


class TimeLimits(NamedTuple):
    """The seconds to wait for a response, in which a request may be retried, and to wait before its first retry."""

    response: float = math.inf
    retries: float = math.inf
    first_attempt: float = math.inf


EARLY_RETRIES = TimeLimits(first_attempt=5)
"""Retries before a backup has blocked DDL for too long. An attempt may succeed late, so write each key only once."""
attempt_timeout = ContextVar("attempt_timeout", default=math.inf)
_recent_seconds: deque[float] = deque(maxlen=100)
SHORT = TimeLimits(response=10, retries=5)
_limits = [TimeLimits()]  # A context variable would not reach the thread pools that send the requests.


def time_limits() -> TimeLimits:
    return _limits[-1]


@contextmanager
def short_time_limits(limits: TimeLimits | None = None) -> Iterator[None]:
    """Apply `limits` or `SHORT` to the whole process. `response` affects only clients that are created in the block."""
    _limits.append(limits or SHORT)
    try:
        yield
    finally:
        _limits.pop()


@contextmanager
def limit_attempt(number: int) -> Iterator[None]:
    """Set `attempt_timeout`. It doubles with each attempt, and adapts to a slow link or server."""
    slowest = max(_recent_seconds.copy(), default=0)
    token = attempt_timeout.set(max(time_limits().first_attempt, 2 * slowest) * 2 ** (number - 1))
    started = polling.now()
    try:
        yield
        _recent_seconds.append(polling.now() - started)
    finally:
        attempt_timeout.reset(token)
