"""Publish a cluster's state through the API, with the same delays and omissions as Oracle's operator."""

import logging
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.innodbcluster import names
from tiphys.local.operator import quorum
from tiphys.local.operator.diagnose import Diagnosis, observed_states
from tiphys.local.operator.group_monitor import GroupMonitor
from tiphys.local.operator.member import ObservedServer
from tiphys.local.operator.publish import publish_creation, publish_member, publish_status

log = logging.getLogger(__name__)


class StatusReporter:
    def __init__(self, kube: Kube, monitor: GroupMonitor):
        self._kube, self._monitor = kube, monitor
        self._recorded: dict[str, float] = {}
        self._expected: set[str] = set()
        self._reported: dict[str, str] = {}

    async def record_event(self, obj: Mapping[str, Any], reason: str, message: str, kind: str = "Normal") -> None:
        """Record an Event for the cluster. Identical warnings and errors are recorded at most once a minute."""
        key, time_now = f"{reason} {message}", time.monotonic()
        if kind != "Normal" and time_now - self._recorded.get(key, -1e9) < 60:
            return
        self._recorded[key] = time_now
        log.info("event-recorded", extra={"cluster": obj["metadata"]["name"], "reason": reason, "text": message})
        await self._kube.event(dict(obj), reason, message, kind, names.COMPONENT)

    def expect_member(self, uid: str) -> None:
        """Record that a server is joining the group, so that its pod's labels are updated as soon as it is ONLINE."""
        self._expected.add(uid)

    async def report(
        self,
        obj: Mapping[str, Any],
        pods: Sequence[Mapping[str, Any]],
        members: Sequence[ObservedServer],
        diagnosis: Diagnosis,
    ) -> None:
        """Publish the group's state on the server pods and update the cluster's status."""
        view_changed = self._monitor.has_news(members, diagnosis)
        for pod, member in zip(pods, members, strict=True):
            joined = member.uid in self._expected and member.name in diagnosis.online
            # Ignore API errors, so that a pod that was just deleted does not prevent updates to the other pods.
            with suppress(ApiError):
                if view_changed or joined:
                    await publish_member(self._kube, pod, member, diagnosis)
                if joined:
                    self._expected.discard(member.uid)
                await publish_creation(self._kube, pod, member, diagnosis)
        await self._report_status(obj, members, diagnosis)

    async def _report_status(
        self, obj: Mapping[str, Any], members: Sequence[ObservedServer], diagnosis: Diagnosis
    ) -> None:
        """Update the cluster's status if the state of any server has changed."""
        states = observed_states(members, diagnosis)
        created = bool((obj.get("status") or {}).get("createTime"))
        changed = any(self._reported.get(uid) != state for uid, state in states.items())
        if not diagnosis.status or (created and not changed and diagnosis.status != "FINALIZING"):
            return
        online = len(diagnosis.online) if created else 0
        previous_status = ((obj.get("status") or {}).get("cluster") or {}).get("status")
        if await publish_status(self._kube, obj, diagnosis.status, online) and previous_status != diagnosis.status:
            text = f"Cluster status changed to {diagnosis.status}. {online} member(s) ONLINE"
            await self.record_event(obj, "StatusChange", text)
        if text := quorum.stuck_text(diagnosis.status):
            await self.record_event(obj, "UnrecoverableState", text, "Warning")
        if created:
            self._reported.update(states)
