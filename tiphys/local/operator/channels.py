"""Reject servers that have an unknown replication channel, as Oracle's operator does.

MySQL Shell does not reboot a group from such a server or let the server join, even if the channel is stopped
(``validate_async_channels``). The operator's handler then fails and runs again only when the pod changes
(``on_pod_event`` in 9.1.0-2.2.2). Removing the channel is therefore not enough. On a real cluster, the server had still
not joined 80 s after the channel was removed, but was ONLINE 17 s after its pod was annotated.
"""

from collections.abc import Mapping
from typing import Any

from tiphys.local.operator.member import ObservedServer


class ChannelRefusals:
    """Tracks the pods of one cluster that were rejected because of a replication channel."""

    def __init__(self) -> None:
        self._refused: dict[str, tuple[str, str]] = {}

    def reason(self, member: ObservedServer, pod: Mapping[str, Any]) -> str:
        """Return the reason why a server cannot bootstrap or join a group now, or an empty string if it can."""
        version = pod["metadata"]["resourceVersion"]
        refused_version, reason = self._refused.pop(member.uid, ("", ""))
        if version != refused_version:
            channels = ", ".join(map(repr, member.view.channels if member.view else ()))
            reason = channels and f"{member.name} has asynchronous replication configured: channel {channels}"
        if reason:
            self._refused[member.uid] = version, reason
        return reason
