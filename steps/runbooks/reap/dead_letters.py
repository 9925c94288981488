"""Dead letters: ConfigMaps that record the events that were invalid or too old, or whose run could not be created.

Argo Events also writes a dead letter for a duplicate event, because it treats the API server's "already exists"
response as a failure. The `reap` step deletes the dead letters of such duplicates.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import arguments_of

LABEL = "tiphys.dev/undelivered"
"""Label that marks a ConfigMap as a dead letter. Its value is the origin of the event."""
DROPPED = "tiphys-dropped-events"
"""ConfigMap whose key `count` is the number of dead letters that `reap` has deleted because of its limits."""
LIFETIME_SECONDS = 3600
"""Age above which an event no longer starts a runbook that changes or disrupts a cluster."""
EXPIRED = "expired"
"""Key of a dead letter whose value is "true" if the event was older than that."""
EXPIRED_REASON = "the event was more than an hour old when it reached the Sensor"


@dataclass(frozen=True)
class DeadLetter:
    """An event for which no run could be created.

    Attributes:
        origin: Origin of the event, such as `webhook`.
        since: Creation time of the ConfigMap.
        template: The requested WorkflowTemplate.
        workflow: The requested run name. Empty if the API server was to generate one.
        parameters: The event's parameters, as strings.
        arguments: All parameters of the run, including defaults. None if they cannot be parsed.
        reason: Why the event was rejected. It is empty for a valid event that has not expired.
        is_expired: Whether the event is valid, but was too old.
    """

    name: str
    origin: str
    since: str
    template: str
    workflow: str
    parameters: Mapping[str, str]
    arguments: Mapping[str, str] | None
    reason: str
    is_expired: bool

    @property
    def is_rejected(self) -> bool:
        """Whether the event is invalid. Its parameters may then be incomplete."""
        return bool(self.reason) and not self.is_expired


def read(config_map: Mapping[str, Any]) -> DeadLetter:
    """Parse a dead letter (the record of an event that started no run), tolerating missing or edited fields."""
    metadata, data = config_map["metadata"], config_map.get("data") or {}
    parameters, defaults = (
        _parse_parameters(data.get("parameters", "{}")),
        _parse_parameters(data.get("defaults", "{}")),
    )
    is_expired = data.get(EXPIRED) == "true"
    return DeadLetter(
        str(metadata["name"]),
        str((metadata.get("labels") or {}).get(LABEL, "")),
        str(metadata.get("creationTimestamp") or ""),
        str(data.get("template") or ""),
        str(data.get("workflow") or ""),
        parameters or {},
        None if parameters is None or defaults is None else {**defaults, **parameters},
        EXPIRED_REASON if is_expired else str(data.get("reason") or ""),
        is_expired,
    )


def dropped_count(config_map: Mapping[str, Any] | None) -> int:
    count = str(((config_map or {}).get("data") or {}).get("count"))
    return int(count) if count.isdecimal() else 0


def matches_run(letter: DeadLetter, workflow: Mapping[str, Any]) -> bool:
    """Return whether a Workflow is the run that an event requested, comparing name, template and parameters.

    `letter` is the dead letter in which the Sensor recorded the event.
    """
    spec = workflow.get("spec") or {}
    return (
        bool(letter.workflow)
        and not letter.is_rejected
        and name_of(workflow) == letter.workflow
        and (spec.get("workflowTemplateRef") or {}).get("name") == letter.template
        and arguments_of(workflow) == letter.arguments
    )


def _parse_parameters(text: str) -> dict[str, str] | None:
    """Convert JSON parameters to the strings that a Sensor passes to a run. Return None if `text` is not an object."""
    try:
        values = json.loads(text)
    except ValueError, RecursionError:
        return None
    return {str(name): _parameter_value(value) for name, value in values.items()} if isinstance(values, dict) else None


def _parameter_value(value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return str(int(value)) if value.is_integer() else f"{Decimal(repr(value)):f}"
    return value if isinstance(value, str) else json.dumps(value)
