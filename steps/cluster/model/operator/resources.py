"""Reads and writes the requests and limits of a cluster's servers.

The operator merges `spec.podSpec` into the StatefulSet when it generates one, but has no handler for a change of that
field (operator 9.3.0-2.2.4, operator_cluster.py). Both objects must therefore be updated.
"""

from collections.abc import Sequence
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.server_container import SERVER_CONTAINER
from steps.cluster.model.resource import Cluster
from steps.core.documents import lookup

Resources = dict[str, Any]
"""The `resources` field of a container."""


def server_resources(pod_spec: Object | None) -> Resources:
    """Return the resources of the server's container in a pod spec. The result is empty if it has none."""
    containers = lookup(pod_spec, "containers") or []
    return next((each.get("resources") or {} for each in containers if each["name"] == SERVER_CONTAINER), {})


def spec_resources(cluster: Cluster) -> Resources:
    return server_resources(cluster.spec.get("podSpec"))


def template_resources(stateful_set: Object) -> Resources:
    return server_resources(stateful_set["spec"]["template"]["spec"])


def with_resources(containers: Sequence[Object], resources: Resources) -> list[Object]:
    """Return a list of containers in which the server has `resources`. An entry that has only a name is omitted."""
    result = [dict(each) for each in containers]
    server = next((each for each in result if each["name"] == SERVER_CONTAINER), None)
    if server is None:
        server = {"name": SERVER_CONTAINER}
        result.append(server)
    server.pop("resources", None)
    if resources:
        server["resources"] = resources
    return [each for each in result if each != {"name": SERVER_CONTAINER}]


def spec_fragment(resources: Resources) -> Object:
    """Return the part of an InnoDBCluster's spec that gives the servers `resources`."""
    return {"podSpec": {"containers": with_resources([], resources)}}


def write_resources(cluster: ClusterHandle, *, spec: Resources, template: Resources) -> None:
    """Set the server's resources in the InnoDBCluster and in the StatefulSet. The call is idempotent.

    Pause the StatefulSet's updates first. A merge patch replaces the whole list of containers, so each patch is
    conditional on the resourceVersion.
    """

    def patch_spec() -> None:
        resource = cluster.read()
        if spec_resources(resource) != spec:
            containers = with_resources(lookup(resource.spec, "podSpec", "containers") or [], spec)
            # Remove an empty list, on which the operator's `merge_patch_object` raises an IndexError.
            patch = {"spec": {"podSpec": {"containers": containers or None}}}
            cluster.patch(patch, resource_version=resource.resource_version)

    def patch_template() -> None:
        current = cluster.kube.get("statefulsets", cluster.name)
        if template_resources(current) != template:
            containers = with_resources(current["spec"]["template"]["spec"]["containers"], template)
            patch = {"spec": {"template": {"spec": {"containers": containers}}}}
            cluster.kube.patch("statefulsets", cluster.name, patch, resource_version=Meta(current).resource_version)

    retry_on_conflict(patch_spec, f"spec.podSpec of {cluster} could not be written")
    retry_on_conflict(patch_template, f"StatefulSet {cluster} could not be written")
