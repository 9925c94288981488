"""Records whether a step is working, which distinguishes a slow step from one that hangs."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

_waits: set[object] = set()
_has_worked = threading.Event()


@contextmanager
def working() -> Iterator[None]:
    """Count the block as work for as long as it takes, such as a statement or the pause of a rate limit.

    Daemon threads do not count, because they monitor locks and renew leases even if the work has stopped.
    """
    if threading.current_thread().daemon:
        yield
        return
    wait = object()
    _waits.add(wait)
    try:
        yield
    finally:
        _has_worked.set()
        _waits.discard(wait)


def take_activity() -> bool:
    """Return whether the step has worked since the last call."""
    is_active = bool(_waits) or _has_worked.is_set()
    _has_worked.clear()
    return is_active
