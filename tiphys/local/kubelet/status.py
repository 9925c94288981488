"""Pure functions that build a pod's status from its containers, using the same messages as Kubernetes.

Conditions owned by other components, such as readiness gates and the scheduler's, are preserved.
"""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from steps.clients.kube.api import Object
from steps.core.timestamps import format_time

OWN_CONDITIONS = ("PodScheduled", "Initialized", "ContainersReady", "Ready")


def timestamp(seconds: float) -> str:
    return format_time(datetime.fromtimestamp(seconds, UTC))


def conditions(
    pod: Object, phase: str, init: Sequence[Object], main: Sequence[Object], now: float
) -> list[dict[str, Any]]:
    """Return the pod's conditions. Those that the kubelet owns are recomputed, and the rest are copied from `pod`."""
    old = {item["type"]: item for item in (pod.get("status") or {}).get("conditions") or []}
    initialized = all((status["state"].get("terminated") or {}).get("exitCode") == 0 for status in init)
    waiting = [status["name"] for status in init if not status["ready"]]
    unready = [status["name"] for status in main if not status["ready"]]
    gates = [gate["conditionType"] for gate in pod["spec"].get("readinessGates") or []]
    unmet_gates = [gate for gate in gates if (old.get(gate) or {}).get("status") != "True"]
    finished_reason = "PodCompleted" if phase == "Succeeded" else "PodFailed" if phase == "Failed" else ""
    containers = _condition(
        not unready and not finished_reason,
        finished_reason or "ContainersNotReady",
        f"containers with unready status: [{' '.join(unready)}]" if unready and not finished_reason else "",
    )
    ready = containers
    if containers["status"] == "True" and unmet_gates:
        message = f'corresponding condition of pod readiness gate "{unmet_gates[0]}" is not True'
        ready = _condition(False, "ReadinessGatesNotReady", message)
    own = {
        "PodScheduled": _condition(True, "", ""),
        "Initialized": _condition(
            initialized,
            "ContainersNotInitialized",
            f"containers with incomplete status: [{' '.join(waiting)}]" if waiting else "",
        ),
        "ContainersReady": containers,
        "Ready": ready,
    }
    result = []
    for kind, values in own.items():
        previous = old.get(kind) or {}
        changed = previous.get("status") != values["status"]
        since = timestamp(now) if changed or not previous.get("lastTransitionTime") else previous["lastTransitionTime"]
        result.append({"type": kind, **values, "lastTransitionTime": since})
    return result + [item for kind, item in old.items() if kind not in OWN_CONDITIONS]


def pod_status(
    pod: Object,
    phase: str,
    init: Sequence[dict[str, Any]],
    main: Sequence[dict[str, Any]],
    addresses: tuple[str | None, str],
    start_time: float,
    now: float,
    reason: tuple[str, str] | None = None,
) -> dict[str, Any]:
    """Return the complete status of a pod.

    Args:
        pod: The latest known Pod object. Status fields set by other clients are preserved.
        init: Statuses of the init containers.
        main: Statuses of the regular containers.
        addresses: The pod IP (None if not assigned yet) and the host IP.
        start_time: Unix time at which the kubelet accepted the pod.
        now: Current Unix time.
        reason: The reason and message of a pod-level failure, if any.
    """
    address, host = addresses
    status = dict(pod.get("status") or {})
    for key in ("reason", "message", "nominatedNodeName"):
        status.pop(key, None)
    status |= {
        "phase": phase,
        "conditions": conditions(pod, phase, init, main, now),
        "hostIP": host,
        "hostIPs": [{"ip": host}],
        "startTime": timestamp(start_time),
        "containerStatuses": list(main),
        "qosClass": status.get("qosClass", "BestEffort"),
    }
    if init:
        status["initContainerStatuses"] = list(init)
    if address:
        status |= {"podIP": address, "podIPs": [{"ip": address}]}
    if reason:
        status |= {"reason": reason[0], "message": reason[1]}
    return status


def _condition(is_true: bool, reason: str, message: str) -> dict[str, Any]:
    if is_true:
        return {"status": "True"}
    condition = {"status": "False", "reason": reason}
    return condition | ({"message": message} if message else {})
