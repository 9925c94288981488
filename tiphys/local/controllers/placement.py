"""Pod scheduling as a pure function, which filters and ranks the nodes.

Volumes do not restrict placement. All nodes of the local platform share one disk, so a claim's data is available on
every node.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.quantities import amount
from steps.clients.kube.scheduling import BLOCKING_EFFECTS, tolerates
from steps.core.documents import lookup
from tiphys.local.api.label_selectors import requirement_met, selects
from tiphys.local.api.objects import condition, controller_of, is_deleted, is_finished, labels


@dataclass(frozen=True)
class Decision:
    """The result of scheduling a pod.

    Attributes:
        node: Name of the chosen node, or None if the pod is unschedulable.
        message: Reason why the pod is unschedulable, in the format that Kubernetes uses.
    """

    node: str | None
    message: str = ""


def place(pod: Object, nodes: Sequence[Object], pods: Iterable[Object], claims: Mapping[str, Object]) -> Decision:
    """Choose a node for `pod`.

    Args:
        pods: All pods that are bound to a node (``spec.nodeName`` is set).
        claims: PersistentVolumeClaims in the pod's namespace, by name.
    """
    problem = _claims_problem(pod, claims)
    if problem:
        return Decision(None, f"0/{len(nodes)} nodes are available: {problem}")
    running = [other for other in pods if not is_finished(other)]
    reasons: Counter[str] = Counter()
    candidates = []
    for node in nodes:
        reason = _refusal(pod, node, nodes, running)
        if reason:
            reasons[reason] += 1
        else:
            candidates.append(node)
    if not candidates:
        summary = ", ".join(f"{count} {reason}" for reason, count in sorted(reasons.items()))
        return Decision(None, f"0/{len(nodes)} nodes are available: {summary or 'no nodes are registered'}.")
    return Decision(min(candidates, key=lambda node: _rank(pod, node, nodes, running))["metadata"]["name"])


def _claims_problem(pod: Object, claims: Mapping[str, Object]) -> str:
    for volume in pod["spec"].get("volumes") or []:
        name = (volume.get("persistentVolumeClaim") or {}).get("claimName")
        if not name:
            continue
        if name not in claims:
            return f'persistentvolumeclaim "{name}" not found.'
        if is_deleted(claims[name]):
            return f'persistentvolumeclaim "{name}" is being deleted.'
        if (claims[name].get("status") or {}).get("phase") != "Bound":
            return "pod has unbound immediate PersistentVolumeClaims."
    return ""


def _refusal(pod: Object, node: Object, nodes: Sequence[Object], running: Sequence[Object]) -> str:
    """Return the reason why `pod` cannot run on `node`, or an empty string if it can."""
    cordon = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
    if (node.get("spec") or {}).get("unschedulable") and not tolerates(pod, cordon):
        return "node(s) were unschedulable"
    if condition(node, "Ready").get("status") != "True":
        return "node(s) were not ready"
    for taint in (node.get("spec") or {}).get("taints") or []:
        # Skip the `unschedulable` taint, because this function has already checked whether the node is cordoned.
        if taint.get("effect") in BLOCKING_EFFECTS and taint["key"] != cordon["key"] and not tolerates(pod, taint):
            return f"node(s) had untolerated taint {{{taint['key']}: {taint.get('value', '')}}}"
    if not _node_matches(pod, node):
        return "node(s) didn't match Pod's node affinity/selector"
    node_pods = [other for other in running if other["spec"]["nodeName"] == node["metadata"]["name"]]
    if len(node_pods) >= int((node.get("status") or {}).get("allocatable", {}).get("pods", 110)):
        return "Too many pods"
    for name in ("cpu", "memory"):
        allocatable = (node.get("status") or {}).get("allocatable", {}).get(name)
        if allocatable and _requested(pod, name) > amount(allocatable):
            return f"Insufficient {name}"
    return _affinity_refusal(pod, node, nodes, running)


def _requested(pod: Object, name: str) -> Decimal:
    """Return a pod's request for a resource.

    The requests of other pods are not subtracted from a node's capacity, because all nodes share one small machine.
    """
    requests = [lookup(each, "resources", "requests", name) for each in pod["spec"].get("containers") or []]
    return sum(map(amount, requests), Decimal(0))


def _node_matches(pod: Object, node: Object) -> bool:
    node_selector = pod["spec"].get("nodeSelector") or {}
    node_labels = labels(node)
    if any(node_labels.get(key) != value for key, value in node_selector.items()):
        return False
    affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    return required is None or any(_term_matches(term, node) for term in required["nodeSelectorTerms"])


def _term_matches(term: Object, node: Object) -> bool:
    expressions, fields = term.get("matchExpressions") or [], term.get("matchFields") or []
    if not expressions and not fields:
        return False
    name = {"metadata.name": node["metadata"]["name"]}
    return all(requirement_met(item, labels(node)) for item in expressions) and all(
        requirement_met(item, name) for item in fields
    )


def _affinity_refusal(pod: Object, node: Object, nodes: Sequence[Object], running: Sequence[Object]) -> str:  # noqa: C901
    domain = _Domains(nodes)
    for term in _terms(pod, "podAffinity"):
        matching = [other for other in running if _term_selects(term, pod, other)]
        # If pods must run next to each other, the first one to be scheduled has no running pod to match.
        # Ignore an affinity term if it matches the pod itself and no running pod matches it yet.
        is_first = not matching and _term_selects(term, pod, pod)
        if not is_first and not any(domain.same(term["topologyKey"], node, other) for other in matching):
            return "node(s) didn't match pod affinity rules"
    for term in _terms(pod, "podAntiAffinity"):
        for other in running:
            if _term_selects(term, pod, other) and domain.same(term["topologyKey"], node, other):
                return "node(s) didn't match pod anti-affinity rules"
    for other in running:
        for term in _terms(other, "podAntiAffinity"):
            if _term_selects(term, other, pod) and domain.same(term["topologyKey"], node, other):
                return "node(s) didn't satisfy existing pods anti-affinity rules"
    for spread in pod["spec"].get("topologySpreadConstraints") or []:
        if spread.get("whenUnsatisfiable", "DoNotSchedule") == "DoNotSchedule":
            key = spread["topologyKey"]
            if key not in labels(node):
                return "node(s) didn't match pod topology spread constraints (missing required label)"
            counts = domain.counts(key, [other for other in running if _spread_counts(spread, pod, other)])
            if counts[labels(node)[key]] + 1 - min(counts.values()) > int(spread["maxSkew"]):
                return "node(s) didn't match pod topology spread constraints"
    return ""


def _rank(pod: Object, node: Object, nodes: Sequence[Object], running: Sequence[Object]) -> tuple[Any, ...]:
    """Return the sort key of a feasible node. The node with the lowest key is chosen."""
    preference = -_preference(pod, node, nodes, running)
    node_pods = [other for other in running if other["spec"]["nodeName"] == node["metadata"]["name"]]
    owner = controller_of(pod)
    siblings = [other for other in node_pods if owner and (controller_of(other) or {}).get("uid") == owner["uid"]]
    return preference, len(siblings), len(node_pods), node["metadata"]["name"]


def _preference(pod: Object, node: Object, nodes: Sequence[Object], running: Sequence[Object]) -> int:
    affinity = pod["spec"].get("affinity") or {}
    key = "preferredDuringSchedulingIgnoredDuringExecution"
    total = 0
    for item in (affinity.get("nodeAffinity") or {}).get(key) or []:
        if _term_matches(item["preference"], node):
            total += int(item["weight"])
    domain = _Domains(nodes)
    for kind, sign in (("podAffinity", 1), ("podAntiAffinity", -1)):
        for item in (affinity.get(kind) or {}).get(key) or []:
            term = item["podAffinityTerm"]
            colocated = [
                other
                for other in running
                if _term_selects(term, pod, other) and domain.same(term["topologyKey"], node, other)
            ]
            total += sign * int(item["weight"]) * len(colocated)
    for spread in pod["spec"].get("topologySpreadConstraints") or []:
        if spread.get("whenUnsatisfiable") == "ScheduleAnyway" and spread["topologyKey"] in labels(node):
            counted = [other for other in running if _spread_counts(spread, pod, other)]
            total -= domain.counts(spread["topologyKey"], counted)[labels(node)[spread["topologyKey"]]]
    return total


def _terms(pod: Object, kind: str) -> list[Object]:
    affinity = (pod["spec"].get("affinity") or {}).get(kind) or {}
    return list(affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or [])


def _term_selects(term: Object, owner: Object, other: Object) -> bool:
    """Return whether an affinity term, which belongs to the pod `owner`, matches the pod `other`."""
    namespaces = term.get("namespaces") or []
    all_namespaces = term.get("namespaceSelector") == {}
    if not all_namespaces and other["metadata"]["namespace"] not in (namespaces or [owner["metadata"]["namespace"]]):
        return False
    return selects(term.get("labelSelector"), labels(other))


def _spread_counts(spread: Object, pod: Object, other: Object) -> bool:
    same_namespace = other["metadata"]["namespace"] == pod["metadata"]["namespace"]
    return same_namespace and not is_deleted(other) and selects(spread.get("labelSelector"), labels(other))


class _Domains:
    """Groups nodes into topology domains. Nodes in the same domain have the same value for a topology label."""

    def __init__(self, nodes: Sequence[Object]):
        self._labels = {node["metadata"]["name"]: labels(node) for node in nodes}

    def same(self, key: str, node: Object, pod: Object) -> bool:
        """Return whether `pod` runs in the same topology domain as `node`."""
        value = labels(node).get(key)
        return value is not None and self._labels.get(pod["spec"]["nodeName"], {}).get(key) == value

    def counts(self, key: str, pods: Iterable[Object]) -> Counter[str]:
        """Return the number of pods in each topology domain, including empty domains."""
        pod_counts = Counter({node_labels[key]: 0 for node_labels in self._labels.values() if key in node_labels})
        for pod in pods:
            value = self._labels.get(pod["spec"]["nodeName"], {}).get(key)
            if value is not None:
                pod_counts[value] += 1
        return pod_counts
