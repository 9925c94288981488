"""Judges the nodes of the candidates for the primary role."""

from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.scheduling import is_bad_condition
from steps.cluster.model.client import Kube
from steps.core.log import log

REMOVAL_TAINTS = {"ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted", "karpenter.sh/disruption"}
"""The taints that autoscalers set before a drain, instead of cordoning the node."""
UNNEEDED_TAINT = "DeletionCandidateOfClusterAutoscaler"


def node_problem(kube: Kube, name: str) -> str:
    """Return the reason why the primary should not run on a node.

    The result is empty if the node is suitable, or if the step is not permitted to read nodes.
    """
    if not name:
        return ""
    try:
        node = kube.get("nodes", name)
    except NotFound:
        return f"its node {name} no longer exists"
    except Forbidden:
        log("node-read-failed", node=name, why="the optional node permissions are not granted")
        return ""
    if node.get("spec", {}).get("unschedulable"):
        return f"its node {name} is cordoned, so it may soon be drained"
    if REMOVAL_TAINTS & _taints(node) or node.get("metadata", {}).get("deletionTimestamp"):
        return f"its node {name} is about to be removed"
    conditions: list[Object] = (node.get("status") or {}).get("conditions") or []
    ready: Object = next((condition for condition in conditions if condition.get("type") == "Ready"), {})
    if ready.get("status") != "True":
        return f"its node {name} is not Ready: {ready.get('message') or ready.get('reason') or 'no reason given'}"
    statuses = {condition["type"]: condition["status"] for condition in conditions}
    bad = sorted(kind for kind, status in statuses.items() if is_bad_condition(kind, status))
    problems = [kind if statuses[kind] == "True" else f"{kind}=False" for kind in bad]
    return f"its node {name} has {', '.join(problems)}" if problems else ""


def is_unneeded(kube: Kube, name: str) -> bool:
    """Return whether the Cluster Autoscaler will remove a node if it stays underused."""
    with suppress(Forbidden, NotFound):
        return bool(name) and UNNEEDED_TAINT in _taints(kube.get("nodes", name))
    return False


def _taints(node: Object) -> set[str]:
    return {taint["key"] for taint in node.get("spec", {}).get("taints") or []}
