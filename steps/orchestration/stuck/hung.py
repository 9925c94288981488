"""Finds the steps that hang. A step that works logs at least the event `step-active` every ten minutes."""

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta

from steps.clients.kube.api import KubeApi, Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_ready, last_change, name_of
from steps.core.errors import StepError
from steps.core.own_pod import UID_VARIABLE
from steps.core.timestamps import require_time
from steps.orchestration.stuck.lost import run_of_step

MAX_SILENCE = timedelta(minutes=30)
_CONTAINER = "main"
_LOG_LINES = 200


@dataclass(frozen=True, kw_only=True)
class HungStep:
    """A step that has logged nothing for the time `silence`."""

    run: str
    pod: str
    uid: str
    silence: timedelta


def hung_steps(kube: KubeApi, pods: Sequence[Object], now: datetime) -> list[HungStep]:
    """Return the steps among `pods` that have been silent for too long.

    Every step logs its start, so a log without events proves nothing. It has just been rotated, or its text is an error
    of the kubelet, which sends status 200 before it reads the log.
    """
    steps = []
    for pod in filter(_reports_activity, pods):
        started = last_change(pod, _CONTAINER)
        if started is None or now - started <= MAX_SILENCE:
            continue
        try:
            last_event = _last_event(kube.log(name_of(pod), _CONTAINER, lines=_LOG_LINES))
        except StepError:
            continue
        if last_event and (silence := now - last_event) > MAX_SILENCE:
            steps.append(HungStep(run=run_of_step(pod), pod=name_of(pod), uid=Meta(pod).uid, silence=silence))
    return steps


def _reports_activity(pod: Object) -> bool:
    """Return whether a pod runs a step that logs `step-active`, which those of releases before 0.8.0 do not."""
    if not (run_of_step(pod) and is_ready(pod)):
        return False
    variables = [each["name"] for container in pod["spec"]["containers"] for each in container.get("env") or []]
    return UID_VARIABLE in variables


def _last_event(text: str) -> datetime | None:
    for line in reversed(text.splitlines()):
        with suppress(ValueError, TypeError, KeyError):
            return require_time(json.loads(line)["time"])
    return None
