"""Decide when to check whether a new server can join the group.

Oracle's operator checks a server pod when the pod appears, and then every 30 s.
"""

from __future__ import annotations

import time
from collections.abc import Callable


class NewPodChecks:
    """Tracks when each new pod of a cluster was last checked for readiness to join the group.

    A pod is due for a check every `check_seconds`. `now` is a monotonic clock that returns seconds.
    """

    def __init__(self, check_seconds: float, now: Callable[[], float] = time.monotonic):
        self._check_seconds, self._now = check_seconds, now
        self._last_checks: dict[str, float] = {}

    def is_due(self, uid: str) -> bool:
        """Return whether it is time to check if a new pod can join the group, and record the check if so.

        Call this on every reconcile.
        """
        now = self._now()
        if uid in self._last_checks and now - self._last_checks[uid] < self._check_seconds:
            return False
        self._last_checks[uid] = now
        return True
