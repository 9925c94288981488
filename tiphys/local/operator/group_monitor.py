"""Simulate how Oracle's operator receives, and sometimes misses, group view changes.

Oracle's operator keeps a session open to the primary and is notified of each new view through that session. If the
primary exits without leaving the group, the operator blocks in `select()` on the dead session for up to 1000 s. During
that time, pod labels and annotations are not updated, so the new primary does not get the PRIMARY label (observed on
9.1.0-2.2.2).
"""

import time
from collections.abc import Callable, Sequence

from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import IN_GROUP, ObservedServer


class GroupMonitor:
    """Tracks the view change notifications from one cluster's primary.

    Args:
        deaf_seconds: Time after the monitored server exits during which view changes are ignored.
        now: A monotonic clock that returns seconds.
    """

    def __init__(self, deaf_seconds: float, now: Callable[[], float] = time.monotonic):
        self._deaf_seconds, self._now = deaf_seconds, now
        self._deaf_until = 0.0
        self._followed_server: tuple[str, int] | None = None
        self._last_view: object = None

    def reset(self) -> None:
        """Reset the monitor so that it attaches to the next primary. Call this when bootstrapping the group."""
        self._followed_server, self._last_view, self._deaf_until = None, None, 0.0

    def has_news(self, members: Sequence[ObservedServer], diagnosis: Diagnosis) -> bool:
        """Return whether there is a new group view that Oracle's operator would have been notified of."""
        if self._followed_server and self._followed_server not in {
            (member.uid, member.restarts) for member in members if member.running
        }:
            self._followed_server, self._deaf_until = None, self._now() + self._deaf_seconds
        group = diagnosis.group
        if group is None or self._now() < self._deaf_until:
            return False
        primary = next((member for member in members if member.view and member.view.uuid == diagnosis.primary), None)
        if primary is None or any(peer.state not in IN_GROUP for peer in group.peers):
            # Report no change while a member is unreachable. The view changes only once that member is expelled.
            return False
        self._followed_server = primary.uid, primary.restarts
        previous_view, self._last_view = self._last_view, (group.view_id, frozenset(group.peers))
        return previous_view != self._last_view
