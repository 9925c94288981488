"""Evaluation of Sensors, which applies their dependencies, filters and parameters to turn an event into Workflows.

The logic matches that of an Argo Events sensor, without the event bus. See pkg/sensors/dependencies/filter.go and
pkg/sensors/triggers/params.go in argo-events.
"""

from __future__ import annotations

import copy
import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.events.check import alternatives, environment
from tiphys.local.events.lua import ScriptError, run
from tiphys.local.events.paths import PathError, as_text, look_up, set_value


class EventRefused(Exception):
    """An event did not trigger any Workflow. `reason` is the explanation that is returned to the caller."""

    def __init__(self, reason: str):
        super().__init__(reason)
        self.reason = reason


class EventIgnored(EventRefused):
    """A valid event did not pass the filters of any Sensor, and the filters gave no reason for rejecting it."""


@dataclass(frozen=True)
class TriggeredWorkflow:
    """A Workflow that an event has triggered.

    Attributes:
        workflow: The Workflow to create, with its namespace set.
        dead_letter: Object to create if the Workflow cannot be created, or None if the trigger has no dlqTrigger.
        delivery: The trigger's ``retryStrategy`` and ``rateLimit``. ``letterRetries`` holds the retry strategy of the
            dlqTrigger.
    """

    sensor: str
    trigger: str
    workflow: Object
    dead_letter: Object | None = None
    delivery: Object = field(default_factory=dict)


def trigger_workflows(sensors: list[Object], source: str, name: str, event: Object) -> list[TriggeredWorkflow]:
    """Return the Workflows that an event triggers.

    Args:
        sensors: Sensors in the event's namespace.
        source: Name of the EventSource.
        name: Name of the event within the EventSource.
        event: Event data, with header, body and metadata.

    Raises:
        EventRefused: No Workflow was triggered. The exception carries the first reason that a filter gave.
        EventIgnored: The filters excluded the event without giving a reason.
    """
    triggered, reasons, listening = [], [], False
    for sensor in sensors:
        for dependency, trigger in _listening(sensor, source, name):
            listening = True
            try:
                if (filtered_event := _filter_event(dependency, event, _variables(sensor))) is not None:
                    triggered.append(_build(sensor, trigger, {dependency["name"]: filtered_event}))
            except EventRefused as refusal:
                reasons.append(refusal.reason)
    if triggered:
        return triggered
    if not listening:
        raise EventRefused(f"no Sensor listens to event {name!r} of EventSource {source!r}; see `kubectl get sensors`")
    if not any(reasons):
        raise EventIgnored("the event did not match the filters of any Sensor")
    raise EventRefused(next(filter(None, reasons)))


def trigger_patches(sensors: list[Object], source: str, name: str, event: Object) -> list[Object]:
    """Return the ConfigMap patches that an event triggers. Only resource events can trigger them."""
    return [
        _resource(sensor, trigger["template"], {dependency["name"]: event})
        for sensor in sensors
        for dependency, trigger in _listening(sensor, source, name, ("patch", "ConfigMap"))
        if _filter_event(dependency, event, {}) is not None
    ]


def trigger_letters(sensors: list[Object], source: str, name: str, event: Object) -> Iterator[TriggeredWorkflow]:
    """Yield the dead letters of a rejected event. The ConfigMap is in the field `workflow`."""
    for sensor in sensors:
        for dependency, trigger in _listening(sensor, source, name, ("create", "ConfigMap")):
            with suppress(EventRefused):
                if (result := _filter_event(dependency, event, _variables(sensor))) is not None:
                    yield _build(sensor, trigger, {dependency["name"]: result})


def _variables(sensor: Object) -> dict[str, str]:
    return {variable["name"]: variable.get("value", "") for variable in environment(sensor["spec"])}


def _listening(
    sensor: Object, source: str, name: str, action: tuple[str, str] = ("create", "Workflow")
) -> Iterator[tuple[Object, Object]]:
    dependencies = {
        dependency["name"]: dependency
        for dependency in sensor["spec"]["dependencies"]
        if (dependency["eventSourceName"], dependency["eventName"]) == (source, name)
    }
    for trigger in sensor["spec"]["triggers"]:
        k8s = trigger["template"]["k8s"]
        if (k8s.get("operation", "create"), k8s["source"]["resource"]["kind"]) == action:
            yield from ((dependencies[each], trigger) for each in alternatives(trigger) if each in dependencies)


def _filter_event(dependency: Object, event: Object, variables: Mapping[str, str]) -> Object | None:
    """Apply a dependency's transform and filter. Return the resulting event, or None if it was filtered out."""
    try:
        if transform := (dependency.get("transform") or {}).get("script"):
            event = run(transform, event, variables).value
            if not isinstance(event, dict):
                raise EventRefused("the Sensor's transform script did not return an event")
        if script := (dependency.get("filters") or {}).get("script"):
            result = run(script, event, variables)
            if result.value is not True:
                if result.reason:
                    raise EventRefused(result.reason)
                return None
    except ScriptError as error:
        raise EventRefused(f"the script of Sensor dependency {dependency['name']} failed: {error}") from error
    return event


def _build(sensor: Object, trigger: Object, events: Mapping[str, Object]) -> TriggeredWorkflow:
    workflow, dead_letter = _resource(sensor, trigger["template"], events), None
    delivery: Object = {name: trigger[name] for name in ("retryStrategy", "rateLimit") if name in trigger}
    if dlq_trigger := trigger.get("dlqTrigger"):
        dead_letter = _resource(sensor, dlq_trigger["template"], events)
        delivery["letterRetries"] = dlq_trigger.get("retryStrategy")
    return TriggeredWorkflow(sensor["metadata"]["name"], trigger["template"]["name"], workflow, dead_letter, delivery)


def _resource(sensor: Object, template: Object, events: Mapping[str, Object]) -> Object:
    """Build the resource of a trigger template, with its parameters filled in from the events by dependency."""
    resource: Object = copy.deepcopy(template["k8s"]["source"]["resource"])
    for parameter in template["k8s"].get("parameters") or []:
        event = events.get(parameter["src"].get("dependencyName"))
        if event is None and "value" not in parameter["src"]:
            continue
        value: Any = _resolve(parameter["src"], event or {})
        if (operation := parameter.get("operation")) in ("append", "prepend"):
            try:
                existing = as_text(look_up(resource, parameter["dest"]))
                value = existing + as_text(value) if operation == "append" else as_text(value) + existing
            except PathError:
                pass
        try:
            set_value(resource, parameter["dest"], value)
        except PathError as error:
            raise EventRefused(
                f"could not apply the parameters of Sensor trigger {template['name']}: {error}"
            ) from error
    meta = resource["metadata"]
    if not meta.get("name"):
        # Treat an empty `metadata.name` as unset, as the API server does.
        meta.pop("name", None)
    meta.setdefault("namespace", sensor["metadata"]["namespace"])
    labels = {
        "events.argoproj.io/sensor": sensor["metadata"]["name"],
        "events.argoproj.io/trigger": template["name"],
    }
    meta["labels"] = {**(meta.get("labels") or {}), **labels}
    return resource


def _resolve(source: Object, event: Object) -> Any:
    if "dataKey" not in source:
        return source["value"]
    try:
        value = look_up(event, source["dataKey"])
    except PathError as error:
        if "value" in source:
            return source["value"]
        raise EventRefused(
            f"the event has no value at {source['dataKey']}, and the Sensor defines no default"
        ) from error
    if source.get("useRawData") and not isinstance(value, str):
        # Lua has only floats, which Go writes as integers if they are whole.
        return json.loads(json.dumps(value), parse_float=lambda text: json.loads(text.removesuffix(".0")))
    return json.dumps(value) if isinstance(value, dict | list) else as_text(value)
