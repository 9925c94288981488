"""The containers of a new cluster, and their requests and limits.

The operator sets no resources. It merges `podSpec` into its pods by container name, and adds a container whose name
it does not know (operator 9.3.0-2.2.4, `merge_patch_object` in utils.py).
"""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.quantities import amount
from steps.clients.mysql.option_file import settings_of
from steps.cluster.model.operator.resources import server_resources
from steps.cluster.model.spec.amounts import MIB
from steps.cluster.model.spec.sizing import pool_in
from steps.core.documents import lookup

Size = dict[str, tuple[str, str]]
"""The request and the limit of each resource."""

SERVERS = ("initmysql", "mysql")
"""The containers that run a MySQL server."""
_HELPER: Size = {"cpu": ("50m", "1"), "memory": ("128Mi", "1Gi")}
_OPTIONAL = ("fixdatadir", "metrics", "logcollector")


@dataclass(frozen=True)
class ContainerList:
    """A list of containers in a `podSpec`.

    Attributes:
        owner: The InnoDBCluster's spec, or its field `router`.
        field: ``containers`` or ``initContainers``.
        names: The containers that the operator creates in that list.
    """

    owner: Object
    field: str
    names: list[str]

    @property
    def listed(self) -> list[Object]:
        return lookup(self.owner, "podSpec", self.field) or []

    def complete(self) -> list[Object]:
        """Add an entry for each of the operator's containers that has none, and return the list."""
        listed = {container["name"] for container in self.listed}
        missing = [{"name": name} for name in self.names if name not in listed]
        self.owner.setdefault("podSpec", {})[self.field] = [*self.listed, *missing]
        return self.listed

    def without_image(self) -> list[Object]:
        """Return the entries that would become containers without an image."""
        return [each for each in self.listed if each["name"] not in self.names and not each.get("image")]


def container_lists(spec: Object) -> Iterator[ContainerList]:
    init = ["initconf", "initmysql"]
    running = ["sidecar", "mysql"]
    if lookup(spec, "datadirPermissions", "setRightsUsingInitContainer") is not False:
        init.insert(0, "fixdatadir")
    if lookup(spec, "metrics", "enable"):
        running.append("metrics")
    if any(lookup(log, "collect") for log in (spec.get("logs") or {}).values()):
        running.append(lookup(spec, "logs", "collector", "containerName") or "logcollector")
    yield ContainerList(spec, "initContainers", init)
    yield ContainerList(spec, "containers", running)
    if "router" in spec:
        yield ContainerList(spec["router"], "containers", ["router"])


def listed_containers(spec: Object) -> list[Object]:
    return [container for each in container_lists(spec) for container in each.listed]


def all_containers(spec: Object) -> list[Object]:
    """Give every container of the servers and Routers an entry in the spec, and return the entries."""
    return [container for each in container_lists(spec) for container in each.complete()]


def drop_disabled_containers(spec: Object) -> None:
    """Remove the entries for optional containers that the operator will not create."""
    for each in container_lists(spec):
        for container in each.without_image():
            if container["name"] in _OPTIONAL:
                each.complete().remove(container)


def server_memory(spec: Object) -> int:
    """Return the memory limit of a spec's servers in bytes, or else their request, or else 0."""
    resources = server_resources(spec.get("podSpec"))
    return int(amount(lookup(resources, "limits", "memory") or lookup(resources, "requests", "memory")))


def add_resources(spec: dict[str, Any], required: set[str]) -> None:
    """Set the `required` values, such as ``limits.cpu``, for every container that lacks them."""
    pool = pool_in(settings_of(spec.get("mycnf") or "")) // MIB
    server: Size = {"cpu": ("250m", "2"), "memory": (f"{pool + 512}Mi", f"{pool * 5 // 4 + 2048}Mi")}
    for container in all_containers(spec):
        size = server if container["name"] in SERVERS else _HELPER
        _complete(container.setdefault("resources", {}), size, required)


def _complete(resources: dict[str, Any], size: Size, required: set[str]) -> None:
    for name, (request, limit) in size.items():
        # Kubernetes uses a limit as the default of the request. An added limit therefore needs a request too.
        if lookup(resources, "limits", name) or not required & {f"requests.{name}", f"limits.{name}"}:
            continue
        requested = resources.setdefault("requests", {}).setdefault(name, request)
        if f"limits.{name}" in required:
            resources.setdefault("limits", {})[name] = max(limit, requested, key=amount)
