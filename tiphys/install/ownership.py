"""Decides whether an existing object belongs to Tiphys, so that an install never overwrites a team's own objects."""

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from tiphys.clients.objects import ObjectClient, display_name
from tiphys.errors import ToolError
from tiphys.install import applyset

ARGO = "argoproj.io/v1alpha1"
PART_OF = "app.kubernetes.io/part-of"


class NotOurs(ToolError):
    """An object name that Tiphys needs is already used by an object that Tiphys does not manage."""


def is_tiphys(live: Object) -> bool:
    """Return whether an object comes from the Tiphys manifests, regardless of which tool applied them."""
    labels = Meta(live).labels
    return applyset.TOOL in (labels.get(PART_OF), labels.get(applyset.MANAGED_BY))


def helm_release(live: Object) -> str:
    """Return a description of the Helm release that manages an object, or "".

    Argo CD renders a chart without creating a release, so the object may have only the label.
    """
    if name := Meta(live).annotations.get("meta.helm.sh/release-name"):
        return f"the Helm release {name}"
    return "a Helm chart" if Meta(live).labels.get(applyset.MANAGED_BY) == "Helm" else ""


def check(live: Object, namespace: str) -> None:
    """Raise NotOurs unless an install into `namespace` may change this object."""
    name = display_name(live)
    if (owner := applyset.owner(live)) and owner != applyset.set_id(namespace):
        raise NotOurs(f"{name} belongs to another installation ({applyset.PART_OF}={owner})")
    if live["kind"] == "Namespace":
        return
    if release := helm_release(live):
        raise NotOurs(f"{name} is managed by {release}")
    # Check only Argo objects for a name clash.
    # Non-Argo objects of Tiphys are all named `tiphys-*`, so assume that an object with such a name belongs to Tiphys.
    if live["apiVersion"] == ARGO and not is_tiphys(live):
        raise NotOurs(f"{name} exists and is not part of Tiphys")


def other_users(kube: ObjectClient, bus: Object) -> list[str]:
    """Return the EventSources and Sensors that use `bus` but are not part of this installation, as ``Kind/name``."""
    clients = kube.readable(ARGO, "EventSource", "Sensor", namespace=bus["metadata"].get("namespace"))
    return [
        display_name(client)
        for client in clients
        if ((client.get("spec") or {}).get("eventBusName") or "default") == name_of(bus)
        and not applyset.is_member(client, kube.namespace)
    ]


def is_shared_bus(kube: ObjectClient, live: Object) -> bool:
    """Return whether an object is an EventBus with clients outside this installation. Such a bus must be kept."""
    return live["kind"] == "EventBus" and bool(other_users(kube, live))
