"""Short time limits for work that has a result without S3, and must not wait for an outage to end."""

import math
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple


class TimeLimits(NamedTuple):
    """The seconds to wait for one response, and the seconds after a request's start in which it may be retried."""

    response: float = math.inf
    retries: float = math.inf


SHORT = TimeLimits(response=10, retries=5)
_limits = [TimeLimits()]  # A context variable would not reach the thread pools that send the requests.


def time_limits() -> TimeLimits:
    return _limits[-1]


@contextmanager
def short_time_limits() -> Iterator[None]:
    """Apply `SHORT` to the whole process. A client must be created inside the block."""
    _limits.append(SHORT)
    try:
        yield
    finally:
        _limits.pop()
