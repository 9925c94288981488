"""The order in which objects are applied, with dependencies first. They are deleted in reverse order."""

from typing import Any

from steps.clients.kube.pods import name_of
from tiphys.install import parts

_DELEGATE_ROLE = "Role of a delegate"
_ORDER = (
    "Namespace",
    "ServiceAccount",
    "Secret",
    "ConfigMap",
    "Role",
    "ClusterRole",
    "RoleBinding",
    "ClusterRoleBinding",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    _DELEGATE_ROLE,
    "NetworkPolicy",
    "PodDisruptionBudget",
    "WorkflowTemplate",
    "EventBus",
    "EventSource",
    "Ingress",
    "Sensor",
    "CronWorkflow",
)
"""The order in which kinds are applied. Kinds that start runs come last, so an uninstall deletes them first."""


def rank(kind: str) -> int:
    """Return a kind's position in the apply order. Kinds missing from `_ORDER` are ranked as WorkflowTemplate."""
    return _ORDER.index(kind) if kind in _ORDER else _ORDER.index("WorkflowTemplate")


def needs_policy(obj: dict[str, Any]) -> bool:
    """Return whether an object may exist only while the admission policy is in force."""
    return obj["kind"] == "Role" and parts.part_of(obj) == parts.DELEGATION


def rank_of(obj: dict[str, Any]) -> int:
    return rank(_DELEGATE_ROLE if needs_policy(obj) else str(obj["kind"]))


def sort_key(obj: dict[str, Any]) -> tuple[int, str]:
    """Return a sort key that puts objects in the order in which their kinds are applied, and then by name."""
    return rank_of(obj), name_of(obj)
