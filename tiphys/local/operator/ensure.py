"""Create a cluster's Kubernetes objects and apply changes to the few mutable fields of its spec."""

from contextlib import suppress
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, NotFound
from tiphys.local.innodbcluster.spec import ClusterSpec
from tiphys.local.operator import objects
from tiphys.local.operator.workloads import router_deployment, stateful_set


async def _create(kube: Kube, resource: str, manifest: Object) -> Object:
    """Return the existing object unchanged, or create it if it does not exist."""
    meta = manifest["metadata"]
    with suppress(NotFound):
        return await kube.get(resource, meta["name"], meta["namespace"])
    try:
        return await kube.create(resource, manifest)
    except AlreadyExists:
        return await kube.get(resource, meta["name"], meta["namespace"])


async def ensure_objects(kube: Kube, spec: ClusterSpec, pre_stop_seconds: int) -> None:
    """Create the cluster's missing Kubernetes objects. The StatefulSet is created last.

    As with Oracle's operator, only a new cluster gets a StatefulSet, and later edits of ``podSpec`` and
    ``datadirVolumeClaimTemplate`` have no effect on it.
    """
    for manifest in objects.account_secrets(spec):
        await _create(kube, "secrets", manifest)
    await _create(kube, "configmaps", objects.initconf(spec))
    await _create(kube, "serviceaccounts", objects.service_account(spec))
    await _create(kube, "rolebindings", objects.role_binding(spec))
    for manifest in objects.services(spec):
        await _create(kube, "services", manifest)
    await _create(kube, "poddisruptionbudgets", objects.disruption_budget(spec))
    try:
        servers = await kube.get("statefulsets", spec.name, spec.namespace)
    except NotFound:
        cluster = await kube.get("innodbclusters", spec.name, spec.namespace)
        if (cluster.get("status") or {}).get("createTime"):
            return
        servers = await _create(kube, "statefulsets", stateful_set(spec, pre_stop_seconds))
    await _scale(kube, "statefulsets", servers, spec.instances)


async def _scale(kube: Kube, resource: str, obj: Object, replicas: int) -> None:
    meta: dict[str, Any] = obj["metadata"]
    if obj["spec"].get("replicas") != replicas and not meta.get("deletionTimestamp"):
        await kube.patch(resource, meta["name"], {"spec": {"replicas": replicas}}, meta["namespace"])


async def ensure_routers(kube: Kube, spec: ClusterSpec, complete: bool) -> None:
    """Create, scale or delete the Router Deployment to match the spec.

    As with Oracle's operator, no Router is started until all servers have joined, which `complete` indicates.
    """
    name = f"{spec.name}-router"
    try:
        deployment = await kube.get("deployments", name, spec.namespace)
    except NotFound:
        if spec.routers:
            await _create(kube, "deployments", router_deployment(spec, spec.routers if complete else 0))
        return
    if deployment["metadata"].get("deletionTimestamp"):
        return
    if not spec.routers:
        await kube.delete("deployments", name, spec.namespace)
    elif complete or deployment["spec"].get("replicas"):
        await _scale(kube, "deployments", deployment, spec.routers)


async def scale_to_zero(kube: Kube, name: str, namespace: str) -> None:
    """Stop a cluster's Routers and servers. The PVCs are kept, and owned objects are deleted with the cluster."""
    with suppress(NotFound):
        await kube.delete("deployments", f"{name}-router", namespace)
    with suppress(NotFound):
        await _scale(kube, "statefulsets", await kube.get("statefulsets", name, namespace), 0)
