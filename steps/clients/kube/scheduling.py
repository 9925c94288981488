"""Pure functions that predict on which nodes a pod can be scheduled.

They consider cordons, node readiness, taints, the pod's node selector and required node affinity, and the node affinity
of its volumes. They ignore resource requests, inter-pod affinity and storage driver limits.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.cordon import is_cordoned
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import has_condition, name_of

BLOCKING_EFFECTS = ("NoSchedule", "NoExecute")
CORDON_TAINT = "node.kubernetes.io/unschedulable"
_BAD_IF_TRUE = {
    *("MemoryPressure", "DiskPressure", "PIDPressure", "NetworkUnavailable"),
    *("KernelDeadlock", "ReadonlyFilesystem", "KubeletUnhealthy", "ContainerRuntimeUnhealthy"),
}
"""Conditions of Kubernetes and the Node Problem Detector. Healthy nodes have other true ones, such as EtcdIsVoter."""
_BAD_IF_FALSE = {"KernelReady", "NetworkingReady", "StorageReady", "ContainerRuntimeReady"}
"""Conditions of the node monitoring agent of EKS."""


@dataclass(frozen=True)
class Volumes:
    """The PersistentVolumeClaims and PersistentVolumes of a Kubernetes cluster.

    Attributes:
        claims: Names of the bound volumes, keyed by claim namespace and name.
        volumes: PersistentVolumes by name.
    """

    claims: Mapping[tuple[str, str], str]
    volumes: Mapping[str, Object]

    @classmethod
    def of(cls, claims: Sequence[Object], volumes: Sequence[Object]) -> Volumes:
        bound = {
            (str(item["metadata"].get("namespace")), name_of(item)): str(
                (item.get("spec") or {}).get("volumeName") or ""
            )
            for item in claims
        }
        return cls(bound, {name_of(item): item for item in volumes})

    def claims_of(self, pod: Object) -> list[tuple[str, Object]]:
        """Return the claim name and the volume for each bound claim of a pod."""
        namespace = str(pod["metadata"].get("namespace"))
        claims = []
        for volume in pod["spec"].get("volumes") or []:
            claim = str((volume.get("persistentVolumeClaim") or {}).get("claimName") or "")
            bound = self.volumes.get(self.claims.get((namespace, claim), ""))
            if claim and bound is not None:
                claims.append((claim, bound))
        return claims


def unreachable_claims(pod: Object, nodes: Sequence[Object], volumes: Volumes) -> list[str]:
    """Return the pod's volume claims that cannot be mounted on any of `nodes`."""
    return [
        claim
        for claim, volume in volumes.claims_of(pod)
        if not any(
            _node_selector_matches((volume["spec"].get("nodeAffinity") or {}).get("required"), node) for node in nodes
        )
    ]


def schedulable_nodes(pod: Object, nodes: Sequence[Object], volumes: Volumes) -> list[str]:
    """Return the names of the nodes on which the pod can be scheduled, given its constraints and its volumes."""
    return [name_of(node) for node in nodes if _can_schedule(pod, node, volumes)]


def is_schedulable(node: Object) -> bool:
    """Return whether a node is Ready and not cordoned."""
    return has_condition(node, "Ready") and not is_cordoned(node)


def selector_matches(selector: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    """Return whether a Kubernetes label selector matches a set of labels."""
    for key, value in (selector.get("matchLabels") or {}).items():
        if labels.get(key) != value:
            return False
    return all(_requirement_matches(requirement, labels) for requirement in selector.get("matchExpressions") or [])


def _can_schedule(pod: Object, node: Object, volumes: Volumes) -> bool:
    labels = Meta(node).labels
    if any(labels.get(key) != value for key, value in (pod["spec"].get("nodeSelector") or {}).items()):
        return False
    for taint in (node.get("spec") or {}).get("taints") or []:
        if taint.get("effect") in BLOCKING_EFFECTS and taint["key"] != CORDON_TAINT and not tolerates(pod, taint):
            return False
    affinity = (pod["spec"].get("affinity") or {}).get("nodeAffinity") or {}
    selectors = [affinity.get("requiredDuringSchedulingIgnoredDuringExecution")]
    selectors += [(volume["spec"].get("nodeAffinity") or {}).get("required") for _, volume in volumes.claims_of(pod)]
    return all(_node_selector_matches(selector, node) for selector in selectors)


def _node_selector_matches(selector: Object | None, node: Object) -> bool:
    """Return whether any term of a node selector matches the node. A missing selector matches every node."""
    if not selector:
        return True
    labels = Meta(node).labels
    name = {"metadata.name": name_of(node)}
    for term in selector.get("nodeSelectorTerms") or []:
        expressions, fields = term.get("matchExpressions") or [], term.get("matchFields") or []
        if not expressions and not fields:
            continue  # In Kubernetes, an empty node selector term matches no node.
        if all(_requirement_matches(requirement, labels) for requirement in expressions) and all(
            _requirement_matches(requirement, name) for requirement in fields
        ):
            return True
    return False


def _requirement_matches(requirement: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    key, values = requirement["key"], requirement.get("values") or []
    match requirement["operator"]:
        case "In":
            return labels.get(key) in values
        case "NotIn":
            return labels.get(key) not in values
        case "Exists":
            return key in labels
        case "DoesNotExist":
            return key not in labels
        case "Gt" | "Lt" as operator:
            try:
                number, limit = int(labels[key]), int(values[0])
            except KeyError, ValueError, IndexError:
                return False
            return number > limit if operator == "Gt" else number < limit
        case _:
            return False


def tolerates(pod: Object, taint: Object) -> bool:
    for toleration in pod["spec"].get("tolerations") or []:
        if toleration.get("effect") and toleration["effect"] != taint.get("effect"):
            continue
        exists = toleration.get("operator", "Equal") == "Exists"
        if not toleration.get("key"):
            if exists:
                return True
        elif toleration["key"] == taint["key"] and (exists or toleration.get("value", "") == taint.get("value", "")):
            return True
    return False


def is_bad_condition(kind: str, status: str) -> bool:
    """Return whether a node's condition is a known problem."""
    if kind == "Ready":
        return status != "True"
    return (kind in _BAD_IF_TRUE and status == "True") or (kind in _BAD_IF_FALSE and status == "False")
