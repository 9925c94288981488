"""Refuses servers that have an unknown replication channel, as Oracle's operator does.

MySQL Shell neither reboots a group from such a server nor lets it join, even if the channel is stopped
(``validate_async_channels``). The operator's handler then fails, and runs again only when the pod changes
(``on_pod_event`` in 9.1.0-2.2.2). On a real cluster, nothing happened for 80 s after the channel was removed; after an
annotation on the pod, the server was ONLINE in 17 s.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from tiphys.local.operator.member import Member


class ChannelRefusals:
    """Remembers the pods of one cluster that were refused."""

    def __init__(self) -> None:
        self._refused: dict[str, tuple[str, str]] = {}

    def reason(self, member: Member, pod: Mapping[str, Any]) -> str:
        """Return why a server may not start or join a group now; empty if it may."""
        version = pod["metadata"]["resourceVersion"]
        refused_version, reason = self._refused.pop(member.uid, ("", ""))
        if version != refused_version:
            channels = ", ".join(map(repr, member.view.channels if member.view else ()))
            reason = channels and f"{member.name} has asynchronous replication configured: channel {channels}"
        if reason:
            self._refused[member.uid] = version, reason
        return reason
