"""Adapts the Sensors to an event bus that Tiphys does not own, which may be NATS Streaming.

On such a bus, a Sensor may refer to an event only once (``validateDependencies`` in Argo Events'
``pkg/reconciler/sensor/validate.go``). The trigger for rejected events refers to each a second time, so it gets its own
Sensor. The chart cannot always read the bus, so this does not depend on its type.
"""

import copy

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of

_TRIGGER = "rejected"
_LABEL = "sensor-name"


def separate_rejections(objects: list[Object]) -> list[Object]:
    """Return the objects with a Sensor NAME-rejected for each Sensor that stores rejected events."""
    split = {name_of(item) for item in objects if item["kind"] == "Sensor" and _rejecting_trigger(item)}
    result = []
    for item in objects:
        if item["kind"] == "Sensor" and name_of(item) in split:
            result += _split(item)
        elif item["kind"] == "NetworkPolicy":
            result.append(_with_new_pods(item, split))
        else:
            result.append(item)
    return result


def repeats_an_event(sensor: Object) -> bool:
    """Return whether Argo Events rejects a Sensor on a NATS Streaming bus."""
    events = [(each["eventSourceName"], each["eventName"]) for each in sensor["spec"].get("dependencies") or []]
    return len(set(events)) < len(events)


def _rejecting_trigger(sensor: Object) -> Object | None:
    triggers = sensor["spec"]["triggers"] if repeats_an_event(sensor) else []
    return next((each for each in triggers if each["template"]["name"] == _TRIGGER), None)


def _split(sensor: Object) -> list[Object]:
    trigger = _rejecting_trigger(sensor)
    assert trigger is not None
    moved = trigger["template"]["conditions"].split(" || ")
    valid, rejected = copy.deepcopy(sensor), copy.deepcopy(sensor)
    rejected["metadata"]["name"] += f"-{_TRIGGER}"
    for part, is_rejected in ((valid, False), (rejected, True)):
        spec = part["spec"]
        spec["dependencies"] = [each for each in spec["dependencies"] if (each["name"] in moved) == is_rejected]
        spec["triggers"] = [each for each in spec["triggers"] if (each == trigger) == is_rejected]
    return [valid, rejected]


def _with_new_pods(policy: Object, split: set[str]) -> Object:
    """Return a NetworkPolicy that treats the pod of each new Sensor like that of the original one."""
    policy = copy.deepcopy(policy)
    selector = policy["spec"]["podSelector"]
    if selector.get("matchLabels", {}).get(_LABEL) in split:
        name = selector["matchLabels"].pop(_LABEL)
        selector.setdefault("matchExpressions", []).append({"key": _LABEL, "operator": "In", "values": [name]})
    for expression in selector.get("matchExpressions", []):
        if (expression["key"], expression["operator"]) == (_LABEL, "In"):
            expression["values"] += [f"{name}-{_TRIGGER}" for name in expression["values"] if name in split]
    return policy
