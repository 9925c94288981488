"""The order in which objects are applied, with dependencies first. They are deleted in reverse order."""

from __future__ import annotations

from typing import Any

_ORDER = (
    "Namespace",
    "ServiceAccount",
    "Secret",
    "ConfigMap",
    "Role",
    "ClusterRole",
    "RoleBinding",
    "ClusterRoleBinding",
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


def sort_key(obj: dict[str, Any]) -> tuple[int, str]:
    """Return a sort key that puts objects in the order in which their kinds are applied, and then by name."""
    return rank(str(obj["kind"])), str(obj["metadata"]["name"])
