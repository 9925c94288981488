"""Parsing of label and field selectors into predicates.

Label selectors use the Kubernetes grammar: ``a=b``, ``a==b``, ``a!=b``, ``a in (b,c)``, ``a notin (b,c)``, ``a`` and
``!a``, separated by commas. Field selectors support only ``=``, ``==`` and ``!=``, on the fields that Kubernetes
indexes.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any

from steps.core.documents import lookup
from tiphys.local.api.label_selectors import selects
from tiphys.local.api.registry import Kind
from tiphys.local.apiserver.errors import bad_request

Predicate = Callable[[dict[str, Any]], bool]

_KEY = r"[A-Za-z0-9]([A-Za-z0-9._/-]*[A-Za-z0-9])?"
_VALUE = r"[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?|"
_REQUIREMENT = re.compile(
    rf"\s*(?:(?P<absent>!)\s*(?P<k1>{_KEY})"
    rf"|(?P<k2>{_KEY})\s+(?P<set>in|notin)\s*\((?P<values>[^()]*)\)"
    rf"|(?P<k3>{_KEY})\s*(?P<op>==|!=|=)\s*(?P<value>{_VALUE})"
    rf"|(?P<k4>{_KEY}))\s*(?:,|$)"
)

_FIELDS: dict[str, frozenset[str]] = {
    "pods": frozenset(
        (
            "spec.nodeName",
            "spec.restartPolicy",
            "spec.schedulerName",
            "spec.serviceAccountName",
            "status.phase",
            "status.podIP",
            "status.nominatedNodeName",
        )
    ),
    "events": frozenset(
        (
            "involvedObject.kind",
            "involvedObject.namespace",
            "involvedObject.name",
            "involvedObject.uid",
            "involvedObject.apiVersion",
            "involvedObject.resourceVersion",
            "involvedObject.fieldPath",
            "reason",
            "reportingComponent",
            "source",
            "type",
        )
    ),
    "secrets": frozenset(("type",)),
    "namespaces": frozenset(("status.phase",)),
    "nodes": frozenset(("spec.unschedulable",)),
    "replicasets": frozenset(("status.replicas",)),
    "jobs": frozenset(("status.successful",)),
}
_EVERYWHERE = frozenset(("metadata.name", "metadata.namespace"))


def labels_match(text: str) -> Predicate | None:
    """Return a predicate for a label selector, or None if the selector matches everything.

    Raises:
        ApiError: 400 if the selector is malformed.
    """
    checks: list[Callable[[Mapping[str, str]], bool]] = []
    position = 0
    text = text.strip()
    while position < len(text):
        parsed = _REQUIREMENT.match(text, position)
        if not parsed or parsed.end() == position:
            raise bad_request(f"unable to parse requirement: {text[position:]!r} is not a valid label selector")
        checks.append(_requirement(parsed))
        position = parsed.end()
    if not checks:
        return None

    def match(obj: dict[str, Any]) -> bool:
        labels = obj["metadata"].get("labels") or {}
        return all(check(labels) for check in checks)

    return match


def _requirement(parsed: re.Match[str]) -> Callable[[Mapping[str, str]], bool]:
    if parsed["absent"]:
        key = parsed["k1"]
        return lambda labels: key not in labels
    if parsed["set"]:
        key, values = parsed["k2"], frozenset(value.strip() for value in parsed["values"].split(","))
        if parsed["set"] == "in":
            return lambda labels: labels.get(key) in values
        return lambda labels: labels.get(key) not in values
    if parsed["op"]:
        key, value = parsed["k3"], parsed["value"]
        if parsed["op"] == "!=":
            return lambda labels: labels.get(key) != value
        return lambda labels: labels.get(key) == value
    key = parsed["k4"]
    return lambda labels: key in labels


def fields_match(kind: Kind, text: str) -> Predicate | None:
    """Return a predicate for a field selector, or None if the selector matches everything.

    Raises:
        ApiError: 400 if the selector is malformed or uses a field that this kind does not support.
    """
    checks: list[Predicate] = []
    for term in filter(None, (part.strip() for part in text.split(","))):
        match = re.fullmatch(r"([A-Za-z.]+)\s*(==|!=|=)\s*(.*)", term)
        if not match:
            raise bad_request(f"invalid field selector: {term!r}; expected field=value or field!=value")
        path, operator, value = match.groups()
        if path not in _EVERYWHERE | _FIELDS.get(kind.plural, frozenset()):
            raise bad_request(f"field label not supported: {path}")
        checks.append(_field(path.split("."), operator != "!=", value))
    if not checks:
        return None
    return lambda obj: all(check(obj) for check in checks)


def _field(path: list[str], is_equal: bool, value: str) -> Predicate:
    def check(obj: dict[str, Any]) -> bool:
        field = lookup(obj, *path)
        if isinstance(field, dict):  # A field selector on an Event's `source` is matched against `source.component`.
            field = field.get("component")
        text = "" if field is None else str(field).lower() if isinstance(field, bool) else str(field)
        return (text == value) is is_equal

    return check


def selector_matches(selector: dict[str, Any] | None, labels: Mapping[str, str]) -> bool:
    """Return whether `labels` satisfy a LabelSelector object (matchLabels and matchExpressions).

    As in policy/v1, an empty selector matches everything and None matches nothing. A selector with an invalid
    operator also matches nothing.
    """
    operators = {term["operator"] for term in (selector or {}).get("matchExpressions") or ()}
    return operators <= {"In", "NotIn", "Exists", "DoesNotExist"} and selects(selector, labels)


def selector_text(selector: dict[str, Any] | None) -> str:
    """Format a LabelSelector object as a string, for the scale subresource and printer columns."""
    if not selector:
        return ""
    terms = [f"{key}={value}" for key, value in sorted((selector.get("matchLabels") or {}).items())]
    for term in selector.get("matchExpressions") or ():
        values = ",".join(term.get("values") or [])
        terms.append(
            {
                "In": f"{term['key']} in ({values})",
                "NotIn": f"{term['key']} notin ({values})",
                "Exists": term["key"],
                "DoesNotExist": f"!{term['key']}",
            }[term["operator"]]
        )
    return ",".join(terms)
