"""Evaluation of LabelSelector objects (``matchLabels`` and ``matchExpressions``)."""

from collections.abc import Mapping

from steps.clients.kube.api import Object
from steps.clients.kube.scheduling import selector_matches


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
    key, operator = requirement["key"], requirement["operator"]
    if operator not in ("In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"):
        raise ValueError(f"unknown operator {operator!r} in the selector requirement for {key!r}")
    return selector_matches({"matchExpressions": [requirement]}, labels)
