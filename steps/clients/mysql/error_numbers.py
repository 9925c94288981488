"""Handles the errors of MySQL by their numbers."""

from types import TracebackType

lazy import mysql.connector

TOO_MANY_CONNECTIONS = 1040
LOGIN_DENIED = 1045
ACCOUNT_REJECTIONS = (1698, 3118, 3955)
"""The account was refused without a password, is locked, or is blocked after failed logins."""
SHUTTING_DOWN = 1053
UNKNOWN_SESSION = 1094
TOO_MANY_USER_CONNECTIONS = 1203
LOCK_TIMEOUT = 1205
DEADLOCK = 1213
READ_ONLY = 1290
QUERY_INTERRUPTED = 1317
CANNOT_CONNECT = 2003
UNKNOWN_HOST = 2005
CONNECTION_LOST = (2006, 2013, 2055)
QUERY_TIMEOUT = 3024
HOOK_FAILED = 3100
"""Group Replication refused a commit, for example above `group_replication_transaction_size_limit`."""
ROLLED_BACK_BY_GROUP = 3101
LOCK_NOWAIT = 3572

TRANSIENT = (SHUTTING_DOWN, LOCK_TIMEOUT, DEADLOCK, READ_ONLY, QUERY_INTERRUPTED, HOOK_FAILED, ROLLED_BACK_BY_GROUP)
"""The errors of a transaction that a shutdown, a lock or a change of the primary has ended."""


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
