"""Moves a team's EventSources and Sensors to the namespace of a shared event bus.

An EventSource can only use a bus in its own namespace, but a Sensor can create objects in any namespace. Teams cannot
share one Sensor, because Argo Events passes a Sensor's spec in an environment variable, which is limited to 128 KiB.
The calendar EventSource is not installed on a shared bus. The CronWorkflow `weekly-game-day` starts the game days
instead.

Anyone who can create a pod, an EventSource or a Sensor in the shared namespace can read every team's token and use
every team's ServiceAccount. Only administrators should have that access, and Tiphys does not grant it.
"""

import copy
import hashlib
import re
from collections.abc import Iterator
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from tiphys.errors import ToolError
from tiphys.install import parts
from tiphys.install.rejections import separate_rejections

TEAM = "tiphys.dev/team"
"""Label on each object that is moved to the namespace of a shared event bus. Its value is the team's namespace."""
SENSOR_ROLE = "tiphys-events"
"""Name of the Role and RoleBinding that let the Sensors create runs.

Both objects stay in the team's namespace when the Sensors move to the namespace of a shared event bus.
"""
LONGEST_NAMESPACE = 30
"""Namespace names above this length are shortened, so that the webhook's Service name fits in 63 characters."""

_CALENDAR = ("calendar", "tiphys-calendar")
_NAMESPACE = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_SECRET_FIELDS = ("authSecret", "webhookSecret", "serverCertSecret", "serverKeySecret")
_POD_LABELS = ("eventsource-name", "sensor-name")


def shared_name(name: str, namespace: str) -> str:
    """Return the name that a team's object gets when it is moved to the namespace of a shared event bus.

    For example, `tiphys-webhook` in namespace `shop` becomes `tiphys-shop-webhook`. Two teams cannot get the same
    name, provided that no Tiphys object's name is a suffix of another object's name of the same kind.
    """
    if len(namespace) > LONGEST_NAMESPACE:
        namespace = f"{namespace[:22]}-{hashlib.sha256(namespace.encode()).hexdigest()[:8]}"
    # Rename the Secret `tiphys-tls` to `tiphys-NAMESPACE-ingress-tls`, because `tiphys-NAMESPACE-tls` can collide.
    # For example, `tiphys-x-webhook-tls` could come from namespace `x-webhook` or from namespace `x`.
    ending = "ingress-tls" if name == "tiphys-tls" else name.removeprefix("tiphys-")
    return f"tiphys-{namespace}-{ending}"


def check_namespace(events_namespace: str) -> None:
    """Raise ToolError if the value of `--events-namespace` is not a valid namespace name."""
    if not _NAMESPACE.fullmatch(events_namespace):
        raise ToolError(
            f"--events-namespace {events_namespace!r} is not a valid namespace name: use at most 63 lowercase "
            "letters, digits and '-'. `kubectl get eventbus -A` lists the namespaces that have a bus"
        )


def move_to_shared_bus(objects: list[Object], namespace: str, events_namespace: str) -> list[Object]:
    """Return a team's objects, changed to use the EventBus named `default` in `events_namespace`.

    This function renames objects, so call it after any other transformation. If `events_namespace` is "", the objects
    are returned unchanged.

    Raises:
        ToolError: `events_namespace` is not a valid namespace name.
    """
    if not events_namespace:
        return objects
    check_namespace(events_namespace)
    result = []
    for manifest in separate_rejections(objects):
        if parts.part_of(manifest) != parts.EVENTS:
            result.append(manifest)
        elif not _belongs_to_bus(manifest) and name_of(manifest) not in _CALENDAR:
            result.append(_move(copy.deepcopy(manifest), namespace, events_namespace))
    return result


def _belongs_to_bus(manifest: Object) -> bool:
    """Return whether an object is the EventBus or selects the bus's pods.

    On a shared bus, these objects are managed by the bus's owner and not by the team.
    """
    selected = _selector(manifest).get("matchLabels") or {}
    return manifest["kind"] == "EventBus" or "eventbus-name" in selected


def _move(manifest: Object, namespace: str, events_namespace: str) -> Object:
    kind, metadata = manifest["kind"], manifest["metadata"]
    for subject in manifest.get("subjects", []):
        subject |= {"name": shared_name(subject["name"], namespace), "namespace": events_namespace}
    # Leave Roles and RoleBindings in the team's namespace, because they grant access to that namespace.
    # The ConfigMap in which the Sensors record test events stays there too, because the hourly check reads it.
    if kind in ("Role", "RoleBinding", "ConfigMap"):
        return manifest
    metadata["namespace"] = events_namespace
    metadata["labels"][TEAM] = namespace
    for holder, key in [(metadata, "name"), *_references(manifest)]:
        holder[key] = shared_name(holder[key], namespace)
    if kind == "Sensor":
        for trigger in manifest["spec"]["triggers"]:
            for action in filter(None, (trigger, trigger.get("dlqTrigger"))):
                action["template"]["k8s"]["source"]["resource"]["metadata"]["namespace"] = namespace
    return manifest


def _references(manifest: Object) -> Iterator[tuple[Any, str | int]]:  # noqa: C901
    """Yield a manifest's references to objects that are renamed for the shared event bus.

    Each reference is a (dict, key) or (list, index) pair, so that the caller can replace the name.
    """
    spec = manifest.get("spec", {})
    if "serviceAccountName" in spec.get("template", {}):
        yield spec["template"], "serviceAccountName"
    match manifest["kind"]:
        case "EventSource":
            hooks = spec.get("github", {}).values()
            for endpoint in (*spec.get("webhook", {}).values(), *hooks, *(hook["webhook"] for hook in hooks)):
                for field in _SECRET_FIELDS:
                    if field in endpoint:
                        # Give each endpoint its own copy of the Secret reference.
                        # If several endpoints shared one dict, the caller would rename the Secret in it more than once.
                        endpoint[field] = dict(endpoint[field])
                        yield endpoint[field], "name"
        case "Sensor":
            for dependency in spec["dependencies"]:
                yield dependency, "eventSourceName"
        case "Ingress":
            yield from ((entry, "secretName") for entry in spec.get("tls", []) if "secretName" in entry)
            backends = [path["backend"]["service"] for rule in spec["rules"] for path in rule["http"]["paths"]]
            # With this port, the name refers to an action in the load balancer's annotations, and not to a Service.
            yield from ((backend, "name") for backend in backends if backend["port"] != {"name": "use-annotation"})
        case "NetworkPolicy" | "PodDisruptionBudget":
            selector = _selector(manifest)
            for label in _POD_LABELS:
                if label in selector.get("matchLabels", {}):
                    yield selector["matchLabels"], label
            for expression in selector.get("matchExpressions", []):
                yield from ((expression["values"], index) for index in range(len(expression["values"])))


def _selector(manifest: Object) -> Object:
    spec = manifest.get("spec") or {}
    return spec.get("podSelector") or spec.get("selector") or {}
