"""Gives a new InnoDBCluster the requests and limits that the namespace's ResourceQuotas demand.

The operator sets no resources. It merges `podSpec` into its pods by container name, and adds a container whose name
it does not know (operator 9.3.0-2.2.4, `merge_patch_object` in utils.py).
"""

from __future__ import annotations

import re
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.mysql.option_file import settings_of
from steps.cluster.client import Kube
from steps.cluster.resource import Cluster
from steps.core.documents import lookup

Size = dict[str, tuple[str, str]]
"""The request and the limit of each resource."""

_HELPER: Size = {"cpu": ("50m", "1"), "memory": ("128Mi", "1Gi")}
_SERVERS = ("initmysql", "mysql")
_DEFAULT_POOL_MIB = 128
_MIB = {"": 2**-20, "k": 2**-10, "m": 1, "g": 2**10, "t": 2**20}


def fit_quota(kube: Kube, cluster: Cluster) -> None:
    """Add the resources without which the cluster's pods would be rejected. Values that it already has are kept."""
    try:
        required = required_resources(kube.all("resourcequotas"), kube.all("limitranges"))
    except (Forbidden, NotFound):
        return  # The Roles of 0.2.0 do not allow these requests, and the local platform has no quotas.
    if required:
        add_resources(cluster["spec"], required)


def required_resources(quotas: list[Object], limit_ranges: list[Object]) -> set[str]:
    """Return the values that every container must set, such as ``limits.cpu``, because they have no default."""
    names = {name for quota in quotas for name in lookup(quota, "spec", "hard") or ()}
    required = {name if "." in name else f"requests.{name}" for name in names}
    for rule in (rule for each in limit_ranges for rule in lookup(each, "spec", "limits") or ()):
        if rule.get("type") == "Container":
            required -= {f"limits.{name}" for name in rule.get("default") or ()}
            required -= {f"requests.{name}" for name in rule.get("defaultRequest") or ()}
    return required & {f"{kind}.{name}" for kind in ("requests", "limits") for name in _HELPER}


def add_resources(spec: dict[str, Any], required: set[str]) -> None:
    """Set the `required` values for every container of the servers and Routers of an InnoDBCluster's spec."""
    init, running = ["initconf", "initmysql"], ["sidecar", "mysql"]
    if lookup(spec, "datadirPermissions", "setRightsUsingInitContainer") is not False:
        init.insert(0, "fixdatadir")
    if lookup(spec, "metrics", "enable"):
        running.append("metrics")
    if any(lookup(log, "collect") for log in (spec.get("logs") or {}).values()):
        running.append(lookup(spec, "logs", "collector", "containerName") or "logcollector")
    groups = [(spec, "initContainers", init), (spec, "containers", running)]
    if "router" in spec:
        groups.append((spec["router"], "containers", ["router"]))
    server = _server_size(spec.get("mycnf") or "")
    for owner, field, names in groups:
        containers = owner.setdefault("podSpec", {}).setdefault(field, [])
        listed = {container["name"] for container in containers}
        containers += [{"name": name} for name in names if name not in listed]
        for container in containers:
            _complete(
                container.setdefault("resources", {}), server if container["name"] in _SERVERS else _HELPER, required
            )


def _server_size(mycnf: str) -> Size:
    """Return a size with room for the buffer pool, the connections and Group Replication's message cache of 1 GiB."""
    size = re.fullmatch(r"(\d+)([kmgt]?)", settings_of(mycnf).get("innodb_buffer_pool_size", "").lower())
    pool = int(int(size[1]) * _MIB[size[2]]) if size else _DEFAULT_POOL_MIB
    return {"cpu": ("250m", "2"), "memory": (f"{pool + 512}Mi", f"{pool * 5 // 4 + 2048}Mi")}


def _complete(resources: dict[str, Any], size: Size, required: set[str]) -> None:
    from kubernetes.utils.quantity import parse_quantity

    for name, (request, limit) in size.items():
        # Kubernetes uses a limit as the default of the request. An added limit therefore needs a request too.
        if lookup(resources, "limits", name) or not required & {f"requests.{name}", f"limits.{name}"}:
            continue
        requested = resources.setdefault("requests", {}).setdefault(name, request)
        if f"limits.{name}" in required:
            resources.setdefault("limits", {})[name] = max(limit, requested, key=parse_quantity)
