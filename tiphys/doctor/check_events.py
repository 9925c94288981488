"""Checks that the events accepted by Argo Events result in workflow runs."""

import json
from collections.abc import Iterator
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.port_forward import LOOPBACK, forward
from steps.core.errors import StepError
from tiphys.clients.objects import ObjectClient
from tiphys.doctor.findings import WARNING, Finding
from tiphys.runs.undelivered import dead_letters

MONITORING_PORT = 8222


def check(kube: ObjectClient) -> Iterator[Finding]:
    """Yield a warning if any accepted event failed to start a run."""
    try:
        letters = dead_letters(kube, kube.namespace)
    except Forbidden, NotFound:
        # Report nothing here, because `tiphys doctor` has separate checks for missing permissions and CRDs.
        return
    if letters:
        text = f"accepted events that did not start a run: {len(letters)}, the latest at {letters[-1].since}"
        yield Finding("undelivered", WARNING, text, (f"to list them: tiphys undelivered -n {kube.namespace}",))


def pods(kube: ObjectClient) -> Iterator[Finding]:
    """Yield a warning if a pod of the bus, or else of its clients, keeps crashing.

    Argo Events reports its objects as ready as soon as it has created their workloads.
    """
    for label in ("eventbus-name", "eventsource-name", "sensor-name"):
        try:
            crashing = [name_of(pod) for pod in kube.all("pods", label) if _is_crashing(pod)]
        except Forbidden, NotFound:
            return
        if crashing:
            fix = [f"for the cause: kubectl -n {kube.namespace} logs {crashing[0]} -c main"]
            if label == "eventbus-name":
                fix.append("if it cannot use its storage directory, choose a storage class that supports fsGroup")
            text = f"triggers do not work, because these pods keep crashing: {', '.join(crashing)}"
            yield Finding("event-pods", WARNING, text, tuple(fix))
            return


def _is_crashing(pod: Object) -> bool:
    statuses = (pod.get("status") or {}).get("containerStatuses") or []
    return any(status.get("restartCount") and not status.get("ready") for status in statuses)


def streams(kube: ObjectClient) -> Iterator[Finding]:
    """Yield a warning if an in-memory event bus has restarted since the EventSource or Sensor pods started.

    An in-memory bus loses its streams when its pod is replaced. EventSource and Sensor pods create the streams at
    startup, but not when they reconnect (Argo Events 1.9.11, pkg/eventsources/eventing.go and
    pkg/eventbus/jetstream/sensor/trigger_conn.go).
    """
    try:
        buses = kube.all("pods", "eventbus-name")
        clients = [*kube.all("pods", "eventsource-name"), *kube.all("pods", "sensor-name")]
    except Forbidden, NotFound:
        return
    if not buses or not all(any("emptyDir" in item for item in _stream_volumes(bus)) for bus in buses):
        return
    # Kubernetes timestamps have a fixed format, so they can be compared as strings.
    bus_started = min(str((bus.get("status") or {}).get("startTime") or "") for bus in buses)
    older = sorted(name_of(item) for item in clients if (started := _running_since(item)) and started < bus_started)
    if older:
        text = "the event bus restarted and lost its streams, so events do not start runs"
        command = f"kubectl -n {kube.namespace} delete pod {' '.join(older)}"
        yield Finding(
            "event-streams", WARNING, text, ("restart the EventSources and Sensors to recreate the streams:", command)
        )


def stream_limit(kube: ObjectClient) -> Iterator[Finding]:
    """Yield a warning if the bus's stream can fill its volume. The EventBus shows only the limit of a new stream."""
    with (
        suppress(StepError, OSError, HTTPException, ValueError),
        forward(kube, "eventbus-default-js-0", MONITORING_PORT) as port,
        closing(HTTPConnection(LOOPBACK, port, timeout=5)) as connection,
    ):
        connection.request("GET", "/jsz?streams=true&config=true")
        accounts = json.load(connection.getresponse()).get("account_details") or []
        found = [stream["config"] for account in accounts for stream in account.get("stream_detail") or []]
        if any(each["name"] == "default" and each["max_bytes"] < 0 for each in found):
            text = "the event bus has no size limit, so large events can fill its volume and stop all triggers"
            yield Finding("event-limit", WARNING, text, ("recreate the bus: see docs/webhook.md#the-event-bus",))


def _stream_volumes(bus: Object) -> list[Object]:
    """Return the volume in which a bus pod stores its streams (Argo Events, installer/jetstream.go)."""
    return [volume for volume in bus["spec"].get("volumes") or [] if volume["name"] == "js-data"]


def _running_since(pod: Object) -> str:
    statuses = (pod.get("status") or {}).get("containerStatuses") or []
    return max(
        (str(((status.get("state") or {}).get("running") or {}).get("startedAt") or "") for status in statuses),
        default="",
    )
