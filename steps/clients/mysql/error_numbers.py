"""Handles the errors of MySQL by their numbers."""

from types import TracebackType

lazy import mysql.connector

TOO_MANY_CONNECTIONS = 1040
LOGIN_DENIED = 1045
ACCOUNT_REJECTIONS = (1698, 3118, 3955)
"""The account was refused without a password, is locked, or is blocked after failed logins."""
UNKNOWN_SESSION = 1094
READ_ONLY = 1290
CANNOT_CONNECT = 2003
UNKNOWN_HOST = 2005


class suppress_mysql:
    """Like `contextlib.suppress`, for the driver's errors with the given numbers."""

    def __init__(self, *numbers: int) -> None:
        self._numbers = numbers

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> bool:
        return isinstance(error, mysql.connector.Error) and error.errno in self._numbers


def cause_number(error: BaseException) -> int:
    """Return the number of the driver's error from which `session` has made a step error, or 0."""
    return getattr(error.__cause__, "errno", 0) or 0
