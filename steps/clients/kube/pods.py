"""Pure functions that interpret a pod's status."""

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.core.documents import lookup


def name_of(obj: Mapping[str, Any]) -> str:
    return str(obj["metadata"]["name"])


def is_ready(pod: Object) -> bool:
    """Return whether a pod is Ready and not terminating."""
    return not is_terminating(pod) and has_condition(pod, "Ready")


def conditions(obj: Object) -> dict[str, Object]:
    """Return the conditions in an object's status, by type."""
    return {condition["type"]: condition for condition in (obj.get("status") or {}).get("conditions") or []}


def has_condition(pod: Object, kind: str) -> bool:
    """Return whether a pod's condition of the given type is true."""
    return conditions(pod).get(kind, {}).get("status") == "True"


def is_terminating(pod: Object) -> bool:
    """Return whether the pod has a deletion timestamp."""
    return Meta(pod).is_being_deleted


def has_ended(pod: Object) -> bool:
    return lookup(pod, "status", "phase") in ("Succeeded", "Failed")


def runtime_class(pod: Object) -> str:
    return str((pod.get("spec") or {}).get("runtimeClassName") or "")


def address_of(pod: Object) -> str:
    """Return the IP address at which to reach a pod, or an empty string if it has none.

    A pod that has ended keeps its address in its status, although another pod may have that address by now.
    """
    return "" if has_ended(pod) else str(lookup(pod, "status", "podIP") or "")


ABANDONED_AFTER = timedelta(seconds=60)
"""Time after which a pod's finalizer is considered stuck. It spans two of the operator's 30 s retry intervals."""


def abandoning_finalizers(pod: Object, now: datetime | None = None) -> list[str]:
    """Return the finalizers of a pod that is stuck in Terminating, or an empty list if the pod is not stuck.

    A pod is stuck if all its containers have terminated and its deletion is overdue by more than `ABANDONED_AFTER`. Its
    controller does not replace it until the finalizers are removed.
    """
    containers = (pod.get("status") or {}).get("containerStatuses") or []
    if not is_terminating(pod) or any("terminated" not in (container.get("state") or {}) for container in containers):
        return []
    deleted = datetime.fromisoformat(pod["metadata"]["deletionTimestamp"])
    overdue = (now or datetime.now(UTC)) - deleted > ABANDONED_AFTER
    return Meta(pod).finalizers if overdue else []


def release_command(pod: Object) -> str:
    """Return the kubectl command that removes a stuck pod's finalizers (see `abandoning_finalizers`)."""
    arguments = f"-n {pod['metadata'].get('namespace') or 'NAMESPACE'} patch pod {name_of(pod)}"
    return f"""kubectl {arguments} --type=json -p '[{{"op":"remove","path":"/metadata/finalizers"}}]'"""


def why_not_ready(pod: Object) -> str:
    """Return a short reason why a pod is not ready, or an empty string if it is ready."""
    if is_ready(pod):
        return ""
    if finalizers := abandoning_finalizers(pod):
        return f"has terminated but is blocked by the finalizer {', '.join(finalizers)}"
    if is_terminating(pod):
        return "is being deleted"
    status = pod.get("status", {})
    scheduled = conditions(pod).get("PodScheduled", {})
    if scheduled.get("status") == "False":
        return f"is not scheduled: {scheduled.get('message') or scheduled.get('reason')}"
    containers = container_statuses(status)
    for container in containers:
        state = container.get("state") or {}
        if (waiting := state.get("waiting")) and waiting.get("reason") != "PodInitializing":
            return _describe_waiting(container)
        if (terminated := state.get("terminated")) and terminated.get("exitCode"):
            return f"container {container['name']} exited with code {terminated['exitCode']}"
    for container in containers:
        if "running" in (container.get("state") or {}) and not container.get("ready"):
            return f"container {container['name']} is running but not ready yet"
    unmet = [c["type"] for c in status.get("conditions") or [] if c.get("status") != "True"]
    return f"is {status.get('phase', 'Pending')}" + (f" (unmet conditions: {', '.join(unmet)})" if unmet else "")


def backoff_reason(pod: Object) -> str:
    """If a container of the pod is in back-off, describe it and its last exit. Otherwise return an empty string."""
    if is_ready(pod) or is_terminating(pod):
        return ""
    for container in container_statuses(pod.get("status", {})):
        waiting = (container.get("state") or {}).get("waiting") or {}
        if not str(waiting.get("reason") or "").endswith("BackOff"):
            continue
        reason = _describe_waiting(container)
        if not (terminated := (container.get("lastState") or {}).get("terminated")):
            return reason
        if not terminated.get("exitCode"):
            continue  # The container exited normally, and the kubelet is only delaying its restart.
        details = f" ({message})" if (message := str(terminated.get("message") or "").strip()) else ""
        scope = f" -n {namespace}" if (namespace := pod["metadata"].get("namespace")) else ""
        return (
            f"{reason}; restarts: {container.get('restartCount', 0)}, "
            f"last exit code {terminated.get('exitCode')}{details}; see "
            f"kubectl logs {name_of(pod)} -c {container['name']} --previous{scope}"
        )
    return ""


def last_change(pod: Object, container: str) -> datetime | None:
    """Return when a container last started or terminated, or None if the kubelet has not reported it."""
    status = next((c for c in container_statuses(pod.get("status", {})) if c["name"] == container), {})
    states = [status.get("state") or {}, status.get("lastState") or {}]
    times = [(states[0].get("running") or {}).get("startedAt")]
    times += [(state.get("terminated") or {}).get("finishedAt") for state in states]
    return max((datetime.fromisoformat(time) for time in times if time), default=None)


def container_statuses(status: Object) -> list[Object]:
    return [*(status.get("initContainerStatuses") or []), *(status.get("containerStatuses") or [])]


def _describe_waiting(container: Object) -> str:
    waiting = container["state"]["waiting"]
    return f"container {container['name']} is waiting: {waiting.get('reason')} {waiting.get('message', '')}".strip()
