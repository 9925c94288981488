"""Reject servers that have an unknown replication channel, as Oracle's operator does.

MySQL Shell does not reboot a group from such a server or let the server join, even if the channel is stopped
(``validate_async_channels``). The operator's handler then fails, and runs again a minute later.
"""

import time
from collections.abc import Callable

from tiphys.local.operator.member import ObservedServer

RETRY_SECONDS = 60.0


class ChannelRefusals:
    """Tracks the pods of one cluster that were rejected because of a replication channel."""

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self._now = now
        self._refused: dict[str, tuple[float, str]] = {}

    def reason(self, member: ObservedServer) -> str:
        """Return the reason why a server cannot bootstrap or join a group now, or an empty string if it can."""
        retry_at, reason = self._refused.get(member.uid, (0.0, ""))
        if self._now() < retry_at:
            return reason
        channels = ", ".join(map(repr, member.view.channels if member.view else ()))
        reason = channels and f"{member.name} has asynchronous replication configured: channel {channels}"
        if reason:
            self._refused[member.uid] = self._now() + RETRY_SECONDS, reason
        return reason
