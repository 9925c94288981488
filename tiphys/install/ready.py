"""Waits for the EventBus, EventSources, Sensors and backup gateway of an install."""

from collections.abc import Callable, Iterator

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.core.polling import now, poll
from tiphys.clients.objects import ObjectClient, display_name

PAUSE_SECONDS = 1.0
_DEPLOYED = {"EventSource": "eventsource-name", "Sensor": "sensor-name", "Deployment": "app.kubernetes.io/name"}
"""The label that has an object's name on its Deployment and pods, by the object's kind."""
_POD_LABELS = {"EventBus": "eventbus-name", **_DEPLOYED}
SETTLE_SECONDS = 10.0
"""How long new pods must stay ready before the install succeeds.

A single readiness check is not enough. A Sensor pod that cannot connect to the bus appears ready until it exits.
"""
TROUBLE_SECONDS = 90.0
"""How long an object may be unready before a terminal shows why. It allows for an image pull or a restart's delay."""


def watch(
    kube: ObjectClient,
    objects: list[Object],
    seconds: float,
    settle_seconds: float = 0,
    report: Callable[[dict[str, str], int], None] | None = None,
) -> Iterator[dict[str, str]]:
    """Yield the unready objects whenever their state changes, as a mapping of object name to reason.

    If all objects become ready in time, the last mapping is empty.

    Args:
        settle_seconds: Time for which all pods must be ready without a restart.
        report: Called after each poll with the unready objects and the number of all watched ones.
    """
    previous: dict[str, str] | None = None
    watched = [item for item in objects if item["kind"] in _POD_LABELS]
    stable_since = now()
    restarts: dict[str, int] = {}
    attempts = poll(seconds, interval=PAUSE_SECONDS)
    for _ in attempts:
        pods = {display_name(item): _pods(kube, item) for item in watched}
        waiting = {
            name: reason
            for item, name in zip(watched, pods, strict=True)
            if (reason := _describe_pods(pods[name]) or _describe_missing(kube, item))
        }
        if report:
            report(waiting, len(watched))
        current = {name_of(pod): _restarts(pod) for group in pods.values() for pod in group}
        if waiting or current != restarts:
            stable_since = now()
        restarts = current
        if not waiting and current and now() - stable_since < settle_seconds and not attempts.expired:
            continue
        if waiting != previous:
            yield waiting
        if not waiting:
            return
        previous = waiting


def causes(waiting: dict[str, str]) -> dict[str, str]:
    """Return the unready objects, without those that only follow from an unready EventBus."""
    if not any(name.startswith("EventBus/") for name in waiting):
        return waiting
    # The pods of Sensors and EventSources exit and restart until they can connect to the bus.
    return {name: reason for name, reason in waiting.items() if not name.startswith(("Sensor/", "EventSource/"))}


class Troubles:
    """Finds the objects that stay unready for longer than a normal start takes."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}
        self._reported: set[str] = set()

    def newly_lasting(self, waiting: dict[str, str]) -> dict[str, str]:
        """Return each cause once, if it is unready `TROUBLE_SECONDS` after it first was."""
        lasting = {}
        for name, reason in causes(waiting).items():
            # The time is never reset, because a pod in a crash loop appears ready after each start.
            since = self._since.setdefault(name, now())
            if now() - since >= TROUBLE_SECONDS and name not in self._reported:
                lasting[name] = reason
        self._reported.update(lasting)
        return lasting


def failed_steps(kube: ObjectClient) -> set[str]:
    """Return the names of the step pods that have failed."""
    try:
        pods = kube.all("pods", "app.kubernetes.io/part-of=tiphys,workflows.argoproj.io/workflow")
    except Forbidden:
        return set()
    return {name_of(pod) for pod in pods if (pod.get("status") or {}).get("phase") == "Failed"}


def _pods(kube: ObjectClient, manifest: Object) -> list[Object]:
    """Return the pods of an Argo Events object, excluding terminating and evicted pods."""
    selector = f"{_POD_LABELS[manifest['kind']]}={name_of(manifest)}"
    try:
        pods = kube.objects_of(kube.resource("v1", "Pod"), selector, manifest["metadata"].get("namespace"))
    except Forbidden:
        return []
    return [
        pod
        for pod in pods
        if not Meta(pod).is_being_deleted and (pod.get("status") or {}).get("phase") not in ("Failed", "Succeeded")
    ]


def _restarts(pod: Object) -> int:
    return sum(int(item.get("restartCount") or 0) for item in (pod.get("status") or {}).get("containerStatuses") or [])


def _describe_pods(pods: list[Object]) -> str:
    for pod in pods:
        for container in (pod.get("status") or {}).get("containerStatuses") or [{}]:
            if not container.get("ready"):
                reasons = [state.get("reason") for state in (container.get("state") or {}).values()]
                return f"pod {name_of(pod)}: {next(filter(None, reasons), 'not ready')}"
    return ""


def describe(objects: list[Object]) -> str:
    """Return the names of the objects that an install waits for, separated by commas."""
    return ", ".join(display_name(item) for item in objects if item["kind"] in ("EventBus", *_DEPLOYED))


def _describe_missing(kube: ObjectClient, manifest: Object) -> str:
    live = kube.find_object(manifest)
    if live is None:
        return "it no longer exists"
    if manifest["kind"] != "Deployment" and (reason := unready(live)):
        return reason
    if label := _DEPLOYED.get(manifest["kind"]):
        resource = kube.resource("apps/v1", "Deployment")
        meta = manifest["metadata"]
        deployments = kube.objects_of(resource, f"{label}={meta['name']}", meta.get("namespace"))
        expected = sum(int(deployment["spec"].get("replicas", 1)) for deployment in deployments)
        ready = sum(map(_ready_pods, deployments))
        if not deployments or ready < expected:
            return f"{ready} of {max(expected, 1)} pods are ready"
    return ""


def _ready_pods(deployment: Object) -> int:
    """Return the number of ready pods in a Deployment's current revision.

    Pods of older revisions are excluded, because they keep running during a rollout until the new pods are ready.
    """
    status = deployment.get("status") or {}
    counts = {name: int(status.get(name) or 0) for name in ("replicas", "updatedReplicas", "readyReplicas")}
    if int(status.get("observedGeneration") or 0) < int(deployment["metadata"].get("generation") or 0):
        return 0
    return max(0, counts["readyReplicas"] - (counts["replicas"] - counts["updatedReplicas"]))


def unready(obj: Object) -> str:
    """Return the unmet conditions of an Argo Events object, or "" if it is ready."""
    conditions = (obj.get("status") or {}).get("conditions") or []
    if not conditions:
        return "Argo Events has not reconciled it yet"
    return ", ".join(
        f"{condition['type']}: {condition.get('message') or condition.get('reason') or condition['status']}"
        for condition in conditions
        if condition["status"] != "True"
    )
