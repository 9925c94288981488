"""The webhook Sensor, which creates a Workflow for each valid request.

An ``Idempotency-Key`` header becomes part of the run's name, so a second event with the same key is rejected. Without a
key, the API server generates the name. The parameters that name a run's target (`cluster`, `namespace`, `backup`) have
no default or fallback, so an event that omits one starts nothing.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from eventsources.manifest import manifest
from eventsources.runbooks import NAME as EVENT_SOURCE
from eventsources.triggerable import Runbook, triggerable
from sensors.delivery import dead_letter, delivery
from sensors.lua import environment, naming, script
from sensors.probe import with_probe
from steps.core.runbook import priority_of
from workflows.building.security import events_pod

SERVICE_ACCOUNT = "tiphys-events"


def build() -> dict[str, Any]:
    return with_probe(sensor(triggerable()))


def sensor(runbooks: Iterable[Runbook]) -> dict[str, Any]:
    dependencies, triggers = [], []
    for runbook in runbooks:
        dependencies.append(_dependency(runbook))
        triggers.append(trigger(runbook, "webhook"))
    return manifest(
        "Sensor",
        "runbooks",
        template=events_pod(SERVICE_ACCOUNT, environment()),
        dependencies=dependencies,
        triggers=triggers,
    )


def _dependency(runbook: Runbook) -> dict[str, Any]:
    return {
        "name": runbook.name,
        "eventSourceName": EVENT_SOURCE,
        "eventName": runbook.name,
        "transform": {"script": naming(f"{runbook.name}-", runbook.parameters)},
        "filters": {"script": script(runbook.parameters)},
    }


def trigger(runbook: Runbook, origin: str) -> dict[str, Any]:
    """Return the Sensor trigger that creates a run of `runbook`.

    The event's `body` field supplies the parameters, and its `run` field supplies the run's name. The run is labeled
    with `origin`, the source of the event.
    """
    name = runbook.name
    sources: list[dict[str, Any]] = []
    for index, parameter in enumerate(runbook.parameters):
        source: dict[str, Any] = {"dependencyName": name, "dataKey": f"body.{parameter.name}"}
        if parameter.default is not None:
            source["value"] = parameter.default
        sources.append({"src": source, "dest": f"spec.arguments.parameters.{index}.value"})
    sources.append({"src": {"dependencyName": name, "dataKey": "run"}, "dest": "metadata.name"})
    letter_fields = [
        {"src": {"dependencyName": name, "dataKey": "run"}, "dest": "data.workflow"},
        {"src": {"dependencyName": name, "dataKey": "body"}, "dest": "data.parameters"},
    ]
    defaults = {each.name: each.default for each in runbook.parameters if each.default is not None}
    return {
        **delivery(name, dead_letter(name, origin, defaults=json.dumps(defaults)), letter_fields),
        "template": {
            "name": name,
            "conditions": name,
            "k8s": {
                "operation": "create",
                "source": {"resource": _workflow(runbook, origin)},
                "parameters": sources,
            },
        },
    }


def _workflow(runbook: Runbook, origin: str) -> dict[str, Any]:
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {
            "generateName": f"{runbook.name}-",
            "labels": {"tiphys.dev/trigger": origin},
        },
        "spec": {
            "workflowTemplateRef": {"name": runbook.name},
            **priority_of(runbook.name),
            "arguments": {"parameters": [{"name": parameter.name} for parameter in runbook.parameters]},
        },
    }
