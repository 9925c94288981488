"""Retries for update conflicts and for temporary errors."""

from collections.abc import Callable
from typing import Any

lazy from kubernetes import utils

from steps.clients.kube.errors import Conflict
from steps.core.errors import Temporary
from steps.core.polling import poll

TRIES = 20
"""Maximum number of attempts for an update that conflicts."""
PAUSE_SECONDS = 0.01


def retry_or_raise_conflict[T](change: Callable[[], T]) -> T:
    """Call `change`, retrying on conflicts. If every attempt conflicts, the last `Conflict` is raised.

    Args:
        change: Function that reads an object and writes it back with the resourceVersion that it read.
    """
    retry: Any = utils.retry_on_conflict  # The official client's helper has no type hints.
    result: T = retry(change, utils.Backoff(steps=TRIES, duration=PAUSE_SECONDS, factor=1.0, jitter=1.0))
    return result


def retry_on_conflict[T](change: Callable[[], T], failure: str) -> T:
    """Like `retry_or_raise_conflict`, but raise an error that explains the failure to the user.

    Args:
        failure: Start of the error message, such as "Node NAME could not be cordoned".

    Raises:
        Temporary: Every attempt conflicted with another writer.
    """
    try:
        return retry_or_raise_conflict(change)
    except Conflict as error:
        raise Temporary(f"{failure}: another client modified it during each of {TRIES} attempts. Try again.") from error


def retry_temporary[T](
    act: Callable[[], T], seconds: float, *, pause: float = 1.0, on: type[Temporary] = Temporary
) -> T:
    """Call `act`, retrying while it raises :class:`Temporary`.

    Args:
        act: Function that is safe to repeat.
        seconds: Time after which the last error is raised. Use 0 for a single attempt.
        pause: Seconds between attempts.
        on: The kind of temporary error to retry.
    """
    for _ in poll(seconds, interval=pause):
        try:
            return act()
        except on as error:
            last_error = error
    raise last_error
