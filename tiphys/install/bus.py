"""Replaces the EventBus if an install changes its volumes.

Argo Events updates a bus's StatefulSet in place, but Kubernetes does not allow its volume claim templates to change.
The bus's configuration would still be updated, and the bus would fail at its next start (Argo Events 1.9.11,
pkg/reconciler/eventbus/installer/jetstream.go: createConfigMap, createStatefulSet).
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from steps import polling
from steps.health.storage import quantity
from tiphys.install import applyset, remove
from tiphys.install.kube import Kube, display_name
from tiphys.install.plan import Plan
from tiphys.runs.errors import Forbidden, NotFound, ToolError

Object = dict[str, Any]
Volume = tuple[str, str, int]
"""A bus volume, as (access mode, storage class, size in bytes). The default storage class is ""."""

ARGO = "argoproj.io/v1alpha1"


@dataclass(frozen=True)
class Replacement:
    """An EventBus that must be deleted before the new one is applied.

    Attributes:
        bus: The existing EventBus.
        users: The Tiphys EventSources and Sensors, which are deleted too. Argo Events does not delete a bus that is in
            use, and running clients would not recreate their streams on the new bus.
    """

    bus: Object
    users: list[Object]

    def describe(self, would_be: str) -> str:
        """Return a warning that the event bus must be replaced and that queued events will be lost."""
        return (
            f"{display_name(self.bus)} {would_be} replaced, because the volumes of a running bus\n"
            "cannot be changed. Queued events are lost, and the webhook is unavailable\n"
            "until the new bus is up."
        )


def find_replacement(kube: Kube, plan: Plan) -> Replacement | None:
    """Return the EventBus that must be replaced because the install would change its volumes, or None.

    Raises:
        ToolError: EventSources or Sensors that do not belong to Tiphys also use the bus.
    """
    for change in plan.changes:
        if change.wanted["kind"] != "EventBus" or change.before is None or not change.after:
            continue
        if not _volume_differs(kube, change.before, _requested_volume(change.after)):
            continue
        name = change.wanted["metadata"]["name"]
        connected = [
            client
            for kind in ("EventSource", "Sensor")
            for client in kube.all(kube.resource(ARGO, kind))
            if (client["spec"].get("eventBusName") or "default") == name
        ]
        if others := [display_name(client) for client in connected if not applyset.is_member(client, kube.namespace)]:
            raise ToolError(
                f"{change.name} must be replaced to change its volumes, but it is also used by {', '.join(others)}. "
                "Argo Events does not delete a bus that is in use. Nothing was changed. Delete those objects, run "
                "the install again, and then recreate them"
            )
        return Replacement(change.before, connected)
    return None


def replace_bus(kube: Kube, replacement: Replacement, *, seconds: float, report: remove.Report) -> None:
    """Delete an EventBus, its clients, and the objects that Argo Events created for them.

    Raises:
        ToolError: Some objects still exist after `seconds`.
    """
    deadline = polling.now() + seconds
    remove.delete_objects(kube, [replacement.bus, *replacement.users], deadline, report, retry_command="tiphys install")


def _volume_differs(kube: Kube, bus: Object, volume: Volume | None) -> bool:
    """Return whether the bus's current volume differs from `volume`. None means no persistent volume."""
    path = kube.resource("apps/v1", "StatefulSet").path(kube.namespace, f"eventbus-{bus['metadata']['name']}-js")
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
