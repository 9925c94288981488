"""The one connection beyond `max_connections` that MySQL reserves for administrators."""

from collections.abc import Callable

from steps.clients.mysql.error_numbers import TOO_MANY_CONNECTIONS
from steps.core.polling import poll

_WAIT_SECONDS = 2.0


def is_too_many_connections(error: BaseException) -> bool:
    """Return whether an error of the driver, or the cause of a step's error, is MySQL's error 1040."""
    return any(getattr(each, "errno", 0) == TOO_MANY_CONNECTIONS for each in (error, error.__cause__))


def wait_for_reserved[T](connect: Callable[[], T]) -> T:
    """Retry after error 1040. Every refused client holds the reserved connection until its login has been checked."""
    for _ in poll(_WAIT_SECONDS, interval=0.05):
        try:
            return connect()
        except Exception as error:
            if not is_too_many_connections(error):
                raise
    return connect()
