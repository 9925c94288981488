"""Decides from a pod and its node whether a server that does not respond is certainly stopped."""

from datetime import datetime, timedelta

from steps.clients.kube.api import Object
from steps.clients.kube.lost_nodes import is_on_lost_node
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import abandoning_finalizers, address_of, is_terminating, last_change
from steps.cluster.model.operator.names import POD_FINALIZERS
from steps.cluster.operations.repair.state import Pod

CONTAINER = "mysql"

HEARTBEAT_AGE = timedelta(minutes=9)
"""Maximum age of a node's status. By default, a kubelet posts an unchanged status every five minutes, and adds up to
half of that at random (`calculateDelay` in kubelet_node_status.go)."""
STARTUP = timedelta(minutes=2)
"""Time after the start of a container during which a server that does not respond is assumed to be starting."""


def node_problem(node: Object, now: datetime) -> str:
    """Return why the pod statuses from a node cannot be trusted, or an empty string if they can."""
    conditions = (node.get("status") or {}).get("conditions") or []
    ready: Object = next((each for each in conditions if each.get("type") == "Ready"), {})
    if ready.get("status") != "True":
        return "is not Ready"
    heartbeat = ready.get("lastHeartbeatTime")
    if not heartbeat or now - datetime.fromisoformat(heartbeat) > HEARTBEAT_AGE:
        return "has not reported its status recently"
    return ""


def judge_pod(pod: Object | None, nodes: dict[str, str] | None, now: datetime) -> Pod:
    """Return the state of a server's pod.

    A pod that is missing or has never started proves nothing, because a pod that was deleted by force keeps running on
    a node that has lost contact with the API server.

    Args:
        nodes: The `node_problem` of each node, or None if the step may not read nodes.
    """
    if pod is None:
        return Pod(detail="its pod does not exist", changing=True)
    status = pod.get("status") or {}
    node = pod["spec"].get("nodeName")
    containers = [*(status.get("initContainerStatuses") or []), *(status.get("containerStatuses") or [])]
    state: Object = next((each.get("state") or {} for each in containers if each["name"] == CONTAINER), {})
    has_started = any(last_change(pod, each["name"]) for each in containers)
    stopped = changing = False
    if not node:
        detail = "its pod is not scheduled"
    elif nodes is None:
        detail = f"its node {node} cannot be checked without the ClusterRole tiphys-nodes"
    elif problem := nodes.get(node, "does not exist"):
        detail = f"its node {node} {problem}"
    elif "running" in state:
        started = last_change(pod, CONTAINER)
        changing = is_terminating(pod) or (started is not None and now - started < STARTUP)
        detail = f"its container is running on {node}"
    elif last_change(pod, CONTAINER) or (has_started and not any(nodes.values())):
        stopped = True
        reason = (state.get("waiting") or state.get("terminated") or {}).get("reason") or "not running"
        detail = f"mysqld is stopped on {node} ({'Terminating' if is_terminating(pod) else reason})"
    else:
        changing = True
        detail = f"mysqld has not started in its pod on {node}"
    return Pod(
        uid=Meta(pod).uid,
        address=address_of(pod),
        detail=detail,
        stopped=stopped,
        is_on_lost_node=is_on_lost_node(pod),
        changing=changing,
        terminating=is_terminating(pod),
        stuck=stopped and any(name in POD_FINALIZERS for name in abandoning_finalizers(pod, now)),
    )
