"""Replaces the EventBus, or only its StatefulSet, if an install changes its volumes, replicas or size limit.

Argo Events updates a bus's StatefulSet in place, but Kubernetes does not allow its volume claim templates to change.
The bus's configuration would still be updated, and the bus would fail at its next start (Argo Events 1.9.11,
pkg/reconciler/eventbus/installer/jetstream.go: createConfigMap, createStatefulSet). Existing streams also keep
their number of replicas and their size limit (pkg/eventbus/jetstream/base/jetstream.go: CreateStream).
"""

from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import quantity
from steps.core import polling
from tiphys.clients.objects import ObjectClient, display_name
from tiphys.errors import ToolError
from tiphys.install import applyset, existing, remove
from tiphys.install.plan import Plan

Volume = tuple[str, str, int]
"""A bus volume, as (access mode, storage class, size in bytes). The default storage class is ""."""

ARGO = "argoproj.io/v1alpha1"
_POD_LABELS = {"EventSource": "eventsource-name", "Sensor": "sensor-name"}


@dataclass(frozen=True)
class Replacement:
    """An EventBus that cannot be changed in place.

    Attributes:
        bus: The existing EventBus.
        users: The Tiphys EventSources and Sensors, which are deleted too. Argo Events does not delete a bus that is in
            use, and running clients would not recreate their streams on the new bus.
        stateful_set: The bus's StatefulSet, if it is enough to recreate that. `users` then includes the clients of
            other teams. Nothing but their pods is deleted.
    """

    bus: Object
    users: list[Object]
    stateful_set: Object | None = None

    def describe(self, would_be: str) -> str:
        """Return a warning that the event bus must be replaced and that queued events will be lost."""
        if self.stateful_set:
            return (
                f"{display_name(self.bus)} {would_be} restarted to give it a volume, together with the pods of\n"
                f"its {len(self.users)} EventSources and Sensors. Queued events are lost, and the webhook is\n"
                "unavailable until the bus is up."
            )
        return (
            f"{display_name(self.bus)} {would_be} replaced, because the volumes, replicas and size limit\n"
            "of a running bus cannot be changed. Queued events are lost, and the webhook is\n"
            "unavailable until the new bus is up."
        )


def keep_stream_config(kube: ObjectClient, objects: list[Object]) -> None:
    """Give the EventBus in `objects` its live `streamConfig`, unless the bus must be replaced anyway.

    The validating webhook of Argo Events rejects any change of that field (pkg/webhook/validator/eventbus.go).
    """
    for wanted in (each for each in objects if each["kind"] == "EventBus"):
        live = existing.find(kube, ARGO, "EventBus", name_of(wanted))
        if live is None or not _has_limit(live) or _replicas(live) != _replicas(wanted):
            continue
        if not _volume_differs(kube, live, _requested_volume(wanted)):
            wanted["spec"]["jetstream"]["streamConfig"] = live["spec"]["jetstream"]["streamConfig"]


def find_replacement(kube: ObjectClient, plan: Plan) -> Replacement | None:
    """Return the EventBus that must be replaced because it cannot be changed in place, or None.

    Raises:
        ToolError: EventSources or Sensors that do not belong to Tiphys also use the bus.
    """
    for change in plan.changes:
        if change.wanted["kind"] != "EventBus" or change.before is None or not change.after:
            continue
        same_replicas = _replicas(change.before) == _replicas(change.after)
        same_pods = same_replicas and not _volume_differs(kube, change.before, _requested_volume(change.after))
        if same_pods and _has_limit(change.before) >= _has_limit(change.after):
            continue
        name = name_of(change.wanted)
        connected = [
            client
            for kind in _POD_LABELS
            for client in kube.objects_of(kube.resource(ARGO, kind))
            if (client["spec"].get("eventBusName") or "default") == name
        ]
        if same_replicas and (stateful_set := _without_volumes(kube, name)):
            return Replacement(change.before, connected, stateful_set)
        if others := [display_name(client) for client in connected if not applyset.is_member(client, kube.namespace)]:
            if same_pods:
                continue  # The limit must not block an upgrade. `tiphys doctor` reports that it is missing.
            raise ToolError(
                f"{change.name} must be replaced to change its volumes or replicas, but it is also used by "
                f"{', '.join(others)}. Argo Events does not delete a bus that is in use. Nothing was changed. Delete "
                "those objects, run the install again, and then recreate them"
            )
        return Replacement(change.before, connected)
    return None


def replace_bus(kube: ObjectClient, replacement: Replacement, *, seconds: float, report: remove.Report) -> None:
    """Delete an EventBus, its clients, and the objects that Argo Events created for them.

    Raises:
        ToolError: Some objects still exist after `seconds`.
    """
    deadline = polling.now() + seconds
    remove.delete_objects(kube, [replacement.bus, *replacement.users], deadline, report, retry_command="tiphys install")


def restart_bus(kube: ObjectClient, replacement: Replacement, *, seconds: float, report: remove.Report) -> None:
    """Make Argo Events recreate the StatefulSet of an EventBus that was just applied, and restart the bus's clients.

    Raises:
        ToolError: The old pod of the bus still exists after `seconds`.
    """
    assert replacement.stateful_set
    try:
        deadline = polling.now() + seconds
        remove.delete_objects(kube, [replacement.stateful_set], deadline, report, retry_command="tiphys install")
    finally:
        # Clients create their streams only at startup. Restart them even if the wait was interrupted, because the
        # next install would find nothing left to do.
        for client in replacement.users:
            selector = f"{_POD_LABELS[client['kind']]}={name_of(client)}"
            for pod in kube.objects_of(kube.resource("v1", "Pod"), selector):
                kube.delete_object(pod)
            report("restarted", display_name(client))


def restart_commands(namespace: str) -> tuple[str, str]:
    """Return the commands that do the work of `restart_bus` after an upgrade with Helm or Kustomize."""
    return (
        f"kubectl -n {namespace} delete statefulset eventbus-default-js --cascade=foreground",
        f"kubectl -n {namespace} delete pod -l 'controller in (eventsource-controller,sensor-controller)'",
    )


def needs_default_class(objects: list[Object]) -> bool:
    """Return whether `objects` include an EventBus whose volumes use the default storage class."""
    volumes = [_requested_volume(item) for item in objects if item["kind"] == "EventBus"]
    return any(volume and not volume[1] for volume in volumes)


def _has_limit(bus: Object) -> bool:
    return "maxBytes" in (bus["spec"].get("jetstream") or {}).get("streamConfig", "")


def _replicas(bus: Object) -> int:
    return int((bus["spec"].get("jetstream") or {}).get("replicas", 3))


def _without_volumes(kube: ObjectClient, name: str) -> Object | None:
    """Return the StatefulSet of the bus `name`, if it has no volumes and the user may restart it."""
    live = existing.find(kube, "apps/v1", "StatefulSet", f"eventbus-{name}-js")
    if live is None or live["spec"].get("volumeClaimTemplates"):
        return None
    needed = (("apps", "statefulsets"), ("", "pods"))
    answers = (kube.may("delete", resource, group=group, namespace=kube.namespace) for group, resource in needed)
    return live if all(answers) else None


def _volume_differs(kube: ObjectClient, bus: Object, volume: Volume | None) -> bool:
    """Return whether the bus's current volume differs from `volume`. None means no persistent volume."""
    path = kube.resource("apps/v1", "StatefulSet").path(kube.namespace, f"eventbus-{name_of(bus)}-js")
    try:
        templates = kube.call("GET", path)["spec"].get("volumeClaimTemplates") or []
    except NotFound:
        return False
    except Forbidden:
        return _requested_volume(bus) != volume
    if not templates:
        return volume is not None
    spec = templates[0]["spec"]
    size = quantity(spec["resources"]["requests"]["storage"])
    return (spec["accessModes"][0], spec.get("storageClassName") or "", size) != volume


def _requested_volume(bus: Object) -> Volume | None:
    """Return the persistent volume that an EventBus requests for each pod, or None if it requests none.

    Fields that the spec omits get the default values of Argo Events.
    """
    persistence = (bus["spec"].get("jetstream") or {}).get("persistence")
    if persistence is None:
        return None
    size = quantity(str(persistence.get("volumeSize") or "20Gi"))
    return persistence.get("accessMode") or "ReadWriteOnce", persistence.get("storageClassName") or "", size
