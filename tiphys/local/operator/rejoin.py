"""Rejoin members one at a time, and recover a group that is stuck because it rejects every joining member.

A group counts a joining member toward its majority before the join is complete. If that member dies or gives up while
joining a one-member group, the group is left with a hidden, unresponsive second member that it cannot expel. The group
still reports ONLINE but accepts no writes. Forcing a quorum fails with error 4118. When the joining member restarts,
the group rejects it because of its "old incarnation" (error 3092 after a minute). The only remedy is to stop the group
and bootstrap it again. This was observed on MySQL 9.7.4, after a drill that killed two of three members on a busy
machine.

Oracle's operator also rejoins members one at a time, which makes the problem rare. However, that operator cannot
recover a group in this state.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.sql import Session, SqlError
from tiphys.local.operator import group
from tiphys.local.operator.decide import Join, Lost
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import IN_GROUP, ObservedServer, View

FIRST_PAUSE = 1.0
LONGEST_PAUSE = 30.0
STUCK_SECONDS = 60.0
"""How long a group may reject a member with an "old incarnation" error before it is considered stuck.

A healthy group expels the old incarnation in about 10 s.
"""
REFUSED_SECONDS = 15.0
"""How far back to search the error log for the cause of a failed join. MySQL retries a join every six seconds."""
ERROR_SECONDS = 30.0
"""How long the operator waits before acting on a server in the ERROR state.

An expelled server briefly reports ERROR before auto-rejoin starts. If the last auto-rejoin attempt fails, the server
shuts down (`exit_state_action`). The operator waits because stopping Group Replication would abort a rejoin in
progress. Oracle's operator does not intervene at all.
"""
LOST_SECONDS = 60.0
"""Timeout after which a server that is unaware of its expulsion is forced to leave the group.

A server that can reach the other members learns of its expulsion within seconds and rejoins automatically.
"""
GAP_SECONDS = 15.0
"""Maximum gap in seconds between two observations of a server.

The operator times how long each server has been in its current state. A longer gap restarts that timer.
"""
STUCK_TEXT = (
    "Restarting the group, because it rejects a member on account of its old incarnation and cannot expel any member"
)

_OLD_INCARNATION = """
SELECT COUNT(*) FROM performance_schema.error_log
WHERE data LIKE '%%Old incarnation found%%' AND logged > NOW(6) - INTERVAL %s SECOND
"""


@dataclass
class _FailedJoins:
    """The history of a member's failed join attempts.

    Attributes:
        attempts: Number of consecutive failures.
        retry_at: Earliest time for the next attempt.
        refused_since: Start time of the first attempt that the group rejected because of an old incarnation.
    """

    attempts: int = 0
    retry_at: float = 0.0
    refused_since: float | None = None


class RejoinAttempts:
    """Tracks the failed join attempts in one cluster. `now` is a monotonic clock that returns seconds."""

    def __init__(self, now: Callable[[], float] = time.monotonic):
        self._now = now
        self._failed: dict[str, _FailedJoins] = {}
        self._state_times: dict[str, tuple[float, float]] = {}

    def may_begin(self, join: Join) -> bool:
        """Return whether a member may try to join now, given its state and the back-off after its failed joins."""
        failed = self._failed.get(join.member.uid)
        if failed and self._now() < failed.retry_at:
            return False
        in_error = join.member.view is not None and join.member.view.state == "ERROR"
        return not in_error or self._has_lasted(join.member, ERROR_SECONDS)

    def may_leave(self, lost: Lost) -> bool:
        """Return whether an expelled server should be forced to leave the group.

        This is the case once the server has been unaware of its expulsion for `LOST_SECONDS`.
        """
        return self._has_lasted(lost.member, LOST_SECONDS)

    def _has_lasted(self, member: ObservedServer, seconds: float) -> bool:
        """Record the server's current state, and return whether it has been in that state for `seconds`."""
        key, now = f"{member.uid} {member.view.state if member.view else ''}", self._now()
        first, last = self._state_times.get(key, (now, now))
        if now - last > GAP_SECONDS:
            first = now
        self._state_times[key] = (first, now)
        return now - first >= seconds

    def join(
        self, member: ObservedServer, admin: Account, recovery: Account, peers: Sequence[str], clone: bool
    ) -> None:
        """Join a member to the group of `peers` with `group.join` and record the outcome. This call blocks.

        Raises:
            SqlError: The server rejected a statement, or the group did not respond.
        """
        started = self._now()
        try:
            group.join(member.address, admin, recovery, peers, clone)
        except SqlError:
            seconds = self._now() - started
            # Search the error log only for the last seconds of the failed join attempt.
            # An "old incarnation" rejection early in a join attempt does not mean that the group is stuck.
            recent_seconds = min(seconds, REFUSED_SECONDS)
            self.note_failure(
                member.uid, seconds, any(names_old_incarnation(peer, admin, recent_seconds) for peer in peers)
            )
            raise
        self._failed.pop(member.uid, None)

    def note_failure(self, uid: str, seconds: float, refused: bool) -> None:
        """Record a failed join attempt.

        Args:
            uid: The UID of the member's pod.
            seconds: Duration of the attempt.
            refused: Whether the group was still logging "Old incarnation found" at the end of the attempt.
        """
        failed = self._failed.setdefault(uid, _FailedJoins())
        failed.attempts += 1
        failed.retry_at = self._now() + min(FIRST_PAUSE * 2.0 ** (failed.attempts - 1), LONGEST_PAUSE)
        if not refused:
            failed.refused_since = None
        elif failed.refused_since is None:
            failed.refused_since = self._now() - seconds

    def is_stuck(self, members: Sequence[ObservedServer], diagnosis: Diagnosis, expected: int) -> bool:
        """Return whether the group is stuck and can be restarted without losing data.

        The group is stuck if it has been rejecting one server's join attempts for `STUCK_SECONDS`. This check applies
        only to a group that contains at most half of the cluster's servers.

        A restart is safe if every server responds and no server has transactions that the group lacks. In that case,
        the server that bootstraps the new group has every acknowledged write.
        """
        view = diagnosis.group
        if view is None or not _is_minority(diagnosis, expected):
            return False
        if sum(member.ordinal < expected and member.deleting is None for member in members) < expected:
            return False
        if not all(member.view and view.gtids.contains(member.view.gtids) for member in members):
            return False
        listed = {peer.uuid for peer in view.peers}
        unlisted = [member for member in members if member.view and member.view.uuid not in listed]
        since = [failed.refused_since for member in unlisted if (failed := self._failed.get(member.uid))]
        return any(start is not None and self._now() - start >= STUCK_SECONDS for start in since)

    def end_group(self, view: View, admin: Account) -> None:
        """Stop a stuck group so that it can be rebooted (see `reboot`). This call blocks for a minute or more.

        Pending writes fail with an error. They were never acknowledged to the client, and they are absent after the
        reboot.

        Args:
            view: The group's view. Unreachable members are skipped, because nothing responds at their addresses.

        Raises:
            SqlError: A member did not respond.
        """
        for peer in view.peers:
            if peer.state in IN_GROUP:
                group.leave(peer.address, admin, group.LONGEST_LEAVE)
        self._failed.clear()


def _is_minority(diagnosis: Diagnosis, expected: int) -> bool:
    view = diagnosis.group
    return view is not None and 2 * sum(peer.state == "ONLINE" for peer in view.peers) <= expected


def names_old_incarnation(address: str, admin: Account, seconds: float) -> bool:
    """Return whether the server logged an "Old incarnation found" rejection within the last `seconds`."""
    try:
        with Session(admin.user, admin.password, address=address) as session:
            return bool(session.rows(_OLD_INCARNATION, (seconds,))[0][0])
    except SqlError:
        return False
