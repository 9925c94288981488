"""Checks that events still reach the Sensors, whose status conditions stay true even if they receive nothing.

The step labels its own pod with the current time. The EventSource `watch` publishes that change on the bus, and each
Sensor copies the time into a ConfigMap (:mod:`sensors.probe`). The step therefore needs neither the webhook's token nor
a network path to it, and the check also works on a shared bus.
"""

import time

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_ready, name_of
from steps.clients.kube.workflows import WORKFLOW_LABEL
from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.cluster.model.client import Kube
from steps.core import polling
from steps.core.errors import StepError

CHECK, SUBJECT = "triggers", "argo-events"
"""Name of the check, and the name that its findings have in place of a cluster's name."""
LABEL, EVENT = "tiphys.dev/probe", "probe"
CONFIG_MAP = "tiphys-probe"
"""ConfigMap with the latest probe that each Sensor received. It exists only if the events part is installed."""
SECONDS, RESEND_SECONDS = 120, 10
"""Timeout and resend interval of the probe. The timeout allows for a pod that is moving to another node."""

_ALWAYS_INSTALLED = ("alerts", "runbooks")
"""The Sensors that are expected if the namespace has none, because they may be in the namespace of a shared bus."""


def check(kube: Kube, workflow: str) -> list[tuple[str, Finding]]:
    """Return a finding if triggers do not work. `workflow` is the name of the run that this step belongs to."""
    try:
        if not workflow or kube.find("configmaps", CONFIG_MAP) is None:
            return []
        pods = kube.all("pods", f"{WORKFLOW_LABEL}={workflow}", "status.phase!=Succeeded,status.phase!=Failed")
        if not pods:
            return []
        sensors = [item for item in kube.all("sensors", "app.kubernetes.io/part-of=tiphys") if _has_probe(item)]
        problems = _probe(kube, name_of(pods[0]), sensors)
    except StepError as error:
        seen, advice = f"could not be checked: {error}", "apply the Tiphys roles again"
        return [(SUBJECT, Finding(CHECK, WARNING, seen, "a failure of the triggers would go unnoticed", advice))]
    if not problems:
        return []
    means = "webhooks, alerts and server failures may not start runs"
    return [(SUBJECT, Finding(CHECK, CRITICAL, "; ".join(problems), means, _repair(kube.namespace, bool(sensors))))]


def _has_probe(sensor: Object) -> bool:
    return any(item.get("eventName") == EVENT for item in sensor["spec"].get("dependencies") or [])


def _probe(kube: Kube, pod: str, sensors: list[Object]) -> list[str]:
    """Send probes until every Sensor has received one and every EventSource is running. Return what is still wrong."""
    silent = {name_of(sensor) for sensor in sensors} or set(_ALWAYS_INSTALLED)
    started, sent = int(time.time()), 0
    problems: list[str] = []
    for elapsed in polling.poll(SECONDS, interval=1):
        if elapsed >= sent * RESEND_SECONDS:
            kube.label("pods", pod, {LABEL: str(started + int(elapsed))})
            sent += 1
        # Accept any recent probe, because a concurrent check may have overwritten this one.
        received = (kube.find("configmaps", CONFIG_MAP) or {}).get("data") or {}
        silent -= {name for name, value in received.items() if value.isdecimal() and int(value) >= started}
        problems = [f"a test event did not reach these Sensors: {', '.join(sorted(silent))}"] if silent else []
        problems += [f"the EventSource {name} has no ready pod" for name in _stopped_sources(kube, sensors)]
        if not problems:
            break
    return problems


def _stopped_sources(kube: Kube, sensors: list[Object]) -> list[str]:
    """Return the EventSources that have no ready pod. The probe itself passes through only one of them."""
    pods = kube.all("pods", "eventsource-name")
    ready = {Meta(pod).labels["eventsource-name"] for pod in pods if is_ready(pod)}
    needed = {item["eventSourceName"] for sensor in sensors for item in sensor["spec"]["dependencies"]}
    # The local platform runs EventSources without pods.
    return sorted(needed - ready) if pods else []


def _repair(namespace: str, has_sensors: bool) -> str:
    doctor = f"tiphys doctor -n {namespace}"
    if has_sensors:
        restart = f"kubectl -n {namespace} rollout restart deployment -l tiphys.dev/part=events"
        return f"restart the EventSources and Sensors with `{restart}`; if that does not help, run `{doctor}`"
    restart = f"kubectl -n BUS_NAMESPACE rollout restart deployment -l tiphys.dev/team={namespace}"
    return f"on a shared bus, ask its administrator to run `{restart}`; otherwise install the Sensors again"
