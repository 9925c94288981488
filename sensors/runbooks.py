"""The webhook Sensor, which creates a Workflow for each valid request, and a dead letter for each other one.

An ``Idempotency-Key`` header becomes part of the run's name, so a second event with the same key is rejected. Without a
key, the API server generates the name. The parameters that name a run's target (`cluster`, `namespace`, `backup`) have
no default or fallback, so an event that omits one starts nothing.
"""

import json
from collections.abc import Iterable
from typing import Any

from eventsources.manifest import manifest
from eventsources.runbooks import NAME as EVENT_SOURCE
from eventsources.triggerable import Runbook, triggerable
from sensors.delivery import copied, dead_letter, delivery, with_rejections
from sensors.expiry import expires, with_expiry_by_event
from sensors.lua import shared_environment, transform
from sensors.size import split
from steps.core.runbook import priority_of
from workflows.building.security import events_pod

SERVICE_ACCOUNT = "tiphys-events"


def build() -> dict[str, Any]:
    return build_all()[0]


def build_all() -> list[dict[str, Any]]:
    return split(triggerable(), sensor)


def sensor(runbooks: Iterable[Runbook]) -> dict[str, Any]:
    known = list(runbooks)
    scripts = {runbook.name: transform(runbook.name) for runbook in known}
    return checking_sensor(EVENT_SOURCE, scripts, shared_environment(known), "webhook")


def checking_sensor(source: str, scripts: dict[str, str], variables: dict[str, str], origin: str) -> dict[str, Any]:
    """Return a Sensor that turns each event into a run or a dead letter. It has the name of its EventSource.

    Args:
        scripts: The transform script for each event name. All runbooks share one trigger, which copies its result.
    """
    # The local gateway returns `reason` to the caller.
    shared = {"eventSourceName": source, "filters": {"script": "reason=event.why return event.ok"}}
    dependencies = [
        {"name": name, "eventName": name, "transform": {"script": script}, **shared} for name, script in scripts.items()
    ]
    names, conditions = list(scripts), " || ".join(scripts)
    parameters = [
        *copied(names, "spec", "spec", raw=True),
        *copied(names, "run", "metadata.name"),
        *copied(names, "prefix", "metadata.generateName"),
    ]
    workflow = _workflow(Runbook("run", ()), origin)
    action = {"operation": "create", "source": {"resource": workflow}, "parameters": parameters}
    start = {
        **delivery(conditions, dead_letter("run", origin), copied(names, "letter", "data", raw=True)),
        "template": {"name": "run", "conditions": conditions, "k8s": action},
    }
    with_expiry_by_event(start, [name for name in names if expires(name)])
    pod = events_pod(SERVICE_ACCOUNT, variables)
    result = manifest("Sensor", source, template=pod, dependencies=list(dependencies), triggers=[start])
    return with_rejections(result, dependencies, origin)


def trigger(runbook: Runbook, origin: str) -> dict[str, Any]:
    """Return a Sensor trigger that creates runs of only `runbook`.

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
