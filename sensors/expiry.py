"""Makes a trigger fail for an event that has waited for more than an hour, so that the event becomes a dead letter.

The time at which a request arrived is only in the event's context. Scripts and filters cannot compare it with the
present, but the Go template of a trigger parameter can. A template that prints nothing is an error
(``ResolveParamValue`` in Argo Events' ``pkg/sensors/triggers/params.go``).
"""

from collections.abc import Sequence
from typing import Any

from sensors.delivery import copied
from steps.core.runbook import declarations
from steps.runbooks.reap.dead_letters import EXPIRED, LIFETIME_SECONDS

_IS_LATE = f"now.After (toDate `2006-01-02T15:04:05Z07:00` .Input.time | dateModify `{LIFETIME_SECONDS}s`)"
KIND_IF_IN_TIME = "{{if not (" + _IS_LATE + ")}}Workflow{{end}}"
IS_EXPIRED = "{{" + _IS_LATE + "}}"


def expires(runbook: str) -> bool:
    """Return whether a late event must not start a runbook, because it may change or disrupt a cluster."""
    return runbook not in declarations() or declarations()[runbook].needs_approval


def with_expiry(trigger: dict[str, Any], dependency: str) -> dict[str, Any]:
    """Make the events of one dependency expire."""
    for action, template, field in (
        (trigger, KIND_IF_IN_TIME, "kind"),
        (trigger["dlqTrigger"], IS_EXPIRED, f"data.{EXPIRED}"),
    ):
        source = {"dependencyName": dependency, "contextTemplate": template}
        action["template"]["k8s"]["parameters"].append({"src": source, "dest": field})
    return trigger


def with_expiry_by_event(trigger: dict[str, Any], dependencies: Sequence[str]) -> dict[str, Any]:
    """Make an event of `dependencies` expire if its field `expiring` has the name of its dependency.

    A template sees either the context or the data, so the data selects the dependency whose context is read. Argo
    Events skips a parameter whose dependency has no event.
    """
    with_expiry(trigger, "none")
    for action in (trigger, trigger["dlqTrigger"]):
        last = len(action["template"]["k8s"]["parameters"]) - 1
        action["parameters"] = copied(dependencies, "expiring", f"k8s.parameters.{last}.src.dependencyName")
    return trigger
