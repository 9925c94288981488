"""Evaluation of LabelSelector objects (``matchLabels`` and ``matchExpressions``)."""

from __future__ import annotations

from collections.abc import Mapping

from steps.kube.client import Object


def selects(selector: Object | None, labels: Mapping[str, str]) -> bool:
    """Return whether a LabelSelector matches `labels`.

    An empty selector matches everything, and a selector of None matches nothing.
    """
    if selector is None:
        return False
    labels_match = all(labels.get(key) == value for key, value in (selector.get("matchLabels") or {}).items())
    return labels_match and all(requirement_met(item, labels) for item in selector.get("matchExpressions") or [])


def requirement_met(requirement: Object, labels: Mapping[str, str]) -> bool:
    """Return whether `labels` satisfy one requirement of a label selector or node selector.

    Raises:
        ValueError: The requirement has an unknown operator.
    """
    key, operator, values = requirement["key"], requirement["operator"], requirement.get("values") or []
    value = labels.get(key)
    match operator:
        case "In":
            return value in values
        case "NotIn":
            return value not in values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
        case "Gt" | "Lt":
            try:
                actual, limit = int(value or ""), int(values[0])
            except (ValueError, IndexError):
                return False
            return actual > limit if operator == "Gt" else actual < limit
    raise ValueError(f"unknown operator {operator!r} in the selector requirement for {key!r}")
