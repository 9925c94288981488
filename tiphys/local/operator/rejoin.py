"""Delay the next attempt to join a member after each failure."""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.sql import SqlError
from tiphys.local.operator import group
from tiphys.local.operator.member import ObservedServer

FIRST_PAUSE = 1.0
LONGEST_PAUSE = 30.0


@dataclass
class _FailedJoins:
    """The number of a member's consecutive failures, and the earliest time for its next attempt."""

    attempts: int = 0
    retry_at: float = 0.0


class RejoinAttempts:
    """Tracks the failed join attempts in one cluster. `now` is a monotonic clock that returns seconds."""

    def __init__(self, now: Callable[[], float] = time.monotonic):
        self._now = now
        self._failed: dict[str, _FailedJoins] = {}

    def may_begin(self, member: ObservedServer) -> bool:
        return self._now() >= self._failed.get(member.uid, _FailedJoins()).retry_at

    def join(
        self, member: ObservedServer, admin: Account, recovery: Account, peers: Sequence[str], clone: bool
    ) -> None:
        """Join a member to the group of `peers` with `group.join` and record the outcome. This call blocks.

        Raises:
            SqlError: The server rejected a statement, or the group did not respond.
        """
        try:
            group.join(member.address, admin, recovery, peers, clone)
        except SqlError:
            self.note_failure(member)
            raise
        self._failed.pop(member.uid, None)

    def note_failure(self, member: ObservedServer) -> None:
        failed = self._failed.setdefault(member.uid, _FailedJoins())
        failed.attempts += 1
        failed.retry_at = self._now() + min(FIRST_PAUSE * 2.0 ** (failed.attempts - 1), LONGEST_PAUSE)
