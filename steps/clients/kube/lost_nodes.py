"""Recognizes a lost node from the pods on it, because the rights of a namespace do not include reading Nodes."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.pods import conditions, has_condition, has_ended
from steps.core.documents import lookup
from steps.core.timestamps import parse_time

KUBELET_DELAY = timedelta(seconds=60)
"""Time in which a working kubelet accepts a new pod, or reports the end of one whose grace period is over."""


def node_of(pod: Object) -> str:
    return str(lookup(pod, "spec", "nodeName") or "")


def is_on_lost_node(pod: Object) -> bool:
    """Return whether Kubernetes has marked a pod as not ready because its node has stopped reporting.

    The node controller changes only the status of the condition Ready (`MarkPodsNotReady`). A kubelet gives a reason.
    """
    if has_condition(pod, "Ready") or not has_condition(pod, "ContainersReady"):
        return False
    gates = [each["conditionType"] for each in lookup(pod, "spec", "readinessGates") or []]
    has_open_gates = all(has_condition(pod, gate) for gate in gates)
    # The operator closes a gate as soon as the server leaves the group, so a closed one proves nothing.
    return has_open_gates or not lookup(conditions(pod), "Ready", "reason")


def silent_nodes(pods: Sequence[Object], now: datetime) -> dict[str, datetime]:
    """Return the nodes whose kubelet does not report, each with the time since which the pods have shown that.

    A node with a ready pod is never included, so the outdated status of one pod cannot end the others.
    """
    active = [pod for pod in pods if node_of(pod) and not has_ended(pod)]
    reporting = {node_of(pod) for pod in active if has_condition(pod, "Ready")}
    silent: dict[str, datetime] = {}
    for pod in active:
        node = node_of(pod)
        since = _silent_since(pod, now)
        if since and node not in reporting:
            silent[node] = min(since, silent.get(node, since))
    return silent


def _silent_since(pod: Object, now: datetime) -> datetime | None:
    if is_on_lost_node(pod):
        return parse_time(lookup(conditions(pod), "Ready", "lastTransitionTime"))
    due = _kubelet_due(pod)
    is_overdue = due is not None and now - due > KUBELET_DELAY
    return due if is_overdue else None


def _kubelet_due(pod: Object) -> datetime | None:
    """Return when the kubelet had to start or end a pod. Kubernetes evicts a lost node's pods after five minutes."""
    if not lookup(pod, "status", "startTime"):
        return parse_time(lookup(conditions(pod), "PodScheduled", "lastTransitionTime"))
    return parse_time(pod["metadata"].get("deletionTimestamp"))
