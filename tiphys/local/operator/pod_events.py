"""Decide for which pods the operator has an unfinished handler. It does nothing about any other server.

Oracle's operator acts when a pod is created or deleted, and when the restart count of mysqld changes. It repeats a
handler until it succeeds. It therefore leaves a running server outside the group, and misses a restart that happened
before its own start (``on_pod_event`` in 26.10.0-2.3.2).
"""

import json
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.core.timestamps import format_time
from tiphys.local.innodbcluster import names
from tiphys.local.operator.member import ObservedServer

MOST_DOUBLINGS = 4
LONGEST_DELAY_FACTOR = 10


class PodEvents:
    """Tracks the restart counts of one cluster's servers.

    Args:
        is_first_process: Whether the whole local platform is starting. The operator then handles every server, so that
            `tiphys up` brings back the clusters that were running.
    """

    def __init__(self, *, is_first_process: bool) -> None:
        self._is_first_process = is_first_process
        self._handled_restarts: dict[str, int | None] = {}

    def unhandled(self, pods: Sequence[Object], members: Sequence[ObservedServer]) -> set[str]:
        """Return the UIDs of the pods that are new, restarted or deleted. Call this on every reconcile."""
        for pod, member in zip(pods, members, strict=True):
            if member.view and member.view.state == "ONLINE":
                self._handled_restarts[member.uid] = member.restarts
            elif member.uid not in self._handled_restarts:
                is_known = _has_joined(pod) and not self._is_first_process
                self._handled_restarts[member.uid] = member.restarts if is_known else None
        return {m.uid for m in members if m.deleting is not None or self._handled_restarts[m.uid] != m.restarts}

    def handle_all(self) -> None:
        """Rejoin every server, as the operator does after it has rebooted the group."""
        self._handled_restarts = dict.fromkeys(self._handled_restarts)


def _has_joined(pod: Object) -> bool:
    return "joinTime" in json.loads(Meta(pod).annotations.get(names.ANNOTATION_MEMBERSHIP) or "{}")


def creation_record(pod: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of the annotation in which kopf keeps the state of its handler for a new pod."""
    return dict(json.loads(Meta(pod).annotations.get(names.ANNOTATION_CREATION) or "{}"))


@dataclass
class _Checks:
    due_at: float = 0.0
    failures: int = 0
    was_annotated: bool = False
    postponed_until: str = ""


class NewPodChecks:
    """Tracks when the operator next looks whether a new pod can join the group.

    The delay starts at `check_seconds`, and doubles while the pod is not configured (``_pod_create_retry_delay``).
    `now` is a monotonic clock that returns seconds.
    """

    def __init__(self, check_seconds: float, now: Callable[[], float] = time.monotonic):
        self._check_seconds, self._now = check_seconds, now
        self._checks: dict[str, _Checks] = {}

    def is_due(self, pod: Object, member: ObservedServer) -> bool:
        """Return whether the operator looks at the pod now, and record that. Call this on every reconcile."""
        checks = self._checks.setdefault(member.uid, _Checks())
        record = creation_record(pod)
        is_removed = checks.was_annotated and not record
        if is_removed:
            checks.failures = 0
        if is_removed or (record and "delayed" not in record):
            checks.due_at, checks.postponed_until = 0.0, ""
        checks.was_annotated = bool(record)
        if self._now() < checks.due_at:
            return False
        factor = 0.5 if member.configured else min(2 ** min(checks.failures, MOST_DOUBLINGS), LONGEST_DELAY_FACTOR)
        delay = factor * self._check_seconds
        checks.due_at = self._now() + delay
        checks.failures += 1
        is_postponed = delay and not member.configured
        checks.postponed_until = format_time(datetime.now(UTC) + timedelta(seconds=delay)) if is_postponed else ""
        return True

    def postponed_until(self, uid: str) -> str:
        """Return the time of the next look at a pod that was not configured at the last one, or an empty string."""
        return self._checks.get(uid, _Checks()).postponed_until
