"""Evaluation of Sensors, which applies their dependencies, filters and parameters to turn an event into Workflows.

The logic matches that of an Argo Events sensor, without the event bus. See pkg/sensors/dependencies/filter.go and
pkg/sensors/triggers/params.go in argo-events.
"""

import copy
import json
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from sensors.expiry import IS_EXPIRED, KIND_IF_IN_TIME
from steps.clients.kube.api import Object
from steps.runbooks.reap.dead_letters import EXPIRED, EXPIRED_REASON, LIFETIME_SECONDS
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


class EventExpired(EventRefused):
    """An event is too old to start its Workflow. Its dead letter is the ConfigMap in `letter.workflow`."""

    def __init__(self, letter: TriggeredWorkflow):
        super().__init__(EXPIRED_REASON)
        self.letter = letter


@dataclass(frozen=True)
class TriggeredWorkflow:
    """A Workflow that an event has triggered.

    Attributes:
        workflow: The Workflow to create, with its namespace set.
        dead_letter: Object to create if the Workflow cannot be created, or None if the trigger has no dlqTrigger.
        delivery: The trigger's ``retryStrategy`` and ``rateLimit``. ``letterRetries`` holds the retry strategy of the
            dlqTrigger, and ``expires`` the Unix time after which the Workflow must not be created.
    """

    sensor: str
    trigger: str
    workflow: Object
    dead_letter: Object | None = None
    delivery: Object = field(default_factory=dict)


def trigger_workflows(
    sensors: list[Object], source: str, name: str, event: Object, age: float = 0.0
) -> list[TriggeredWorkflow]:
    """Return the Workflows that an event triggers.

    Args:
        sensors: Sensors in the event's namespace.
        source: Name of the EventSource.
        name: Name of the event within the EventSource.
        event: Event data, with header, body and metadata.
        age: Seconds since the EventSource received the event.

    Raises:
        EventRefused: No Workflow was triggered. The exception carries the first reason that a filter gave.
        EventIgnored: The filters excluded the event without giving a reason.
    """
    triggered, refusals, listening = [], [], False
    for sensor in sensors:
        for dependency, trigger in _listening(sensor, source, name):
            listening = True
            try:
                if (filtered_event := _filter_event(dependency, event, _variables(sensor))) is not None:
                    triggered.append(_build(sensor, trigger, {dependency["name"]: filtered_event}, age))
            except EventRefused as refusal:
                refusals.append(refusal)
    if triggered:
        return triggered
    if not listening:
        raise EventRefused(f"no Sensor listens to event {name!r} of EventSource {source!r}; see `kubectl get sensors`")
    if not refusals:
        raise EventIgnored("the event did not match the filters of any Sensor")
    raise refusals[0]


def trigger_patches(sensors: list[Object], source: str, name: str, event: Object) -> list[Object]:
    """Return the ConfigMap patches that an event triggers. Only resource events can trigger them."""
    return [
        _resource(sensor, trigger, {dependency["name"]: event})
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


def _build(sensor: Object, trigger: Object, events: Mapping[str, Object], age: float = 0.0) -> TriggeredWorkflow:
    names, dead_letter = (sensor["metadata"]["name"], trigger["template"]["name"]), None
    delivery: Object = {name: trigger[name] for name in ("retryStrategy", "rateLimit") if name in trigger}
    if dlq_trigger := trigger.get("dlqTrigger"):
        dead_letter = _resource(sensor, dlq_trigger, events, age)
        delivery["letterRetries"] = dlq_trigger.get("retryStrategy")
    expired = (dead_letter or {}).get("data", {}).get(EXPIRED)
    if expired == "false":
        delivery["expires"] = time.time() - age + LIFETIME_SECONDS
    try:
        return TriggeredWorkflow(*names, _resource(sensor, trigger, events, age), dead_letter, delivery)
    except EventRefused as refusal:
        if dead_letter and expired == "true":
            letter = TriggeredWorkflow(*names, dead_letter, delivery={"retryStrategy": delivery["letterRetries"]})
            raise EventExpired(letter) from refusal
        raise


def _with_parameters(target: Object, owner: Object, name: str, events: Mapping[str, Object], age: float) -> Object:
    """Return a copy of `target`, with the parameters of `owner` filled in from the events by dependency."""
    resource = copy.deepcopy(target)
    for parameter in owner.get("parameters") or []:
        event = events.get(parameter["src"].get("dependencyName"))
        if event is None and "value" not in parameter["src"]:
            continue
        value: Any = _resolve(parameter["src"], event or {}, age)
        if (operation := parameter.get("operation")) in ("append", "prepend"):
            try:
                existing = as_text(look_up(resource, parameter["dest"]))
                value = existing + as_text(value) if operation == "append" else as_text(value) + existing
            except PathError:
                pass
        try:
            set_value(resource, parameter["dest"], value)
        except PathError as error:
            raise EventRefused(f"could not apply the parameters of Sensor trigger {name}: {error}") from error
    return resource


def _resource(sensor: Object, trigger: Object, events: Mapping[str, Object], age: float = 0.0) -> Object:
    """Build the resource of a trigger. The trigger's own parameters first change its template."""
    name = trigger["template"]["name"]
    k8s = _with_parameters(trigger["template"], trigger, name, events, age)["k8s"]
    resource = _with_parameters(k8s["source"]["resource"], k8s, name, events, age)
    meta = resource["metadata"]
    if not meta.get("name"):
        # Treat an empty `metadata.name` as unset, as the API server does.
        meta.pop("name", None)
    meta.setdefault("namespace", sensor["metadata"]["namespace"])
    labels = {
        "events.argoproj.io/sensor": sensor["metadata"]["name"],
        "events.argoproj.io/trigger": name,
    }
    meta["labels"] = {**(meta.get("labels") or {}), **labels}
    return resource


def _resolve(source: Object, event: Object, age: float) -> Any:
    if source.get("contextTemplate") == IS_EXPIRED:
        return as_text(age > LIFETIME_SECONDS)
    if source.get("contextTemplate") == KIND_IF_IN_TIME:
        if age > LIFETIME_SECONDS:
            raise EventRefused(EXPIRED_REASON)
        return "Workflow"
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
