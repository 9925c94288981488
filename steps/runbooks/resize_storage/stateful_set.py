"""Replaces the servers' StatefulSet, whose claim template is immutable, while its pods keep running.

The operator never creates a missing StatefulSet. The replacement is therefore saved in a ConfigMap before the deletion,
and a retry, the exit handler or `reap` can create it from there.
"""

import copy
import json
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, Forbidden, Invalid, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating, name_of
from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.data_volumes import claim_template, requested_size, size_in_spec, spec_with_size
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.restarts.revisions import REVISION_LABEL
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll
from steps.runbooks.resize_storage.sizes import bytes_of

KEY = "statefulset.json"
CONTROLLER_SECONDS = 120.0
"""Time for Kubernetes to release the pods of a deleted StatefulSet, or to adopt them for a new one."""
CREATE_INTERVAL = 0.05
"""Seconds between checks for the end of the deletion. No pod is replaced while the StatefulSet is missing."""


def saved_name(cluster: str) -> str:
    return f"{cluster}-saved-statefulset"


def template_size(stateful_set: Object) -> str:
    return requested_size(claim_template(stateful_set))


def with_size(stateful_set: Object, size: str) -> Object:
    """Return a manifest that differs from a StatefulSet only in the size of its claim template.

    The pod template and the update strategy stay the same, so the new StatefulSet replaces no pod.
    """
    kept = ("name", "namespace", "labels", "annotations", "ownerReferences")
    metadata = {key: value for key, value in stateful_set["metadata"].items() if key in kept}
    spec = copy.deepcopy(stateful_set["spec"])
    manifest = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec}
    claim_template(manifest)["resources"]["requests"]["storage"] = size
    return manifest


def is_outdated(pod: Object, stateful_set: Object) -> bool:
    """Return whether a pod would get a different pod template if it were created again."""
    latest = (stateful_set.get("status") or {}).get("updateRevision")
    return bool(latest) and Meta(pod).labels.get(REVISION_LABEL) != latest


def held_by_partition(stateful_set: Object, pods: list[Object]) -> list[str]:
    """Return the pods that the partition of a paused rolling update keeps on an earlier pod template.

    Only the StatefulSet's status refers to that template, so a replacement would recreate them from the latest one.
    """
    partition = ((stateful_set["spec"].get("updateStrategy") or {}).get("rollingUpdate") or {}).get("partition") or 0
    outdated = [name_of(pod) for pod in pods if is_outdated(pod, stateful_set)]
    return [pod for pod in outdated if int(pod.rpartition("-")[2]) < partition]


def replacement_refusals(kube: Kube, stateful_set: Object, size: str) -> list[str]:
    """Return the reasons why a StatefulSet could not be deleted and created again without restarting its pods."""
    name = name_of(stateful_set)
    if finalizers := Meta(stateful_set).finalizers:
        return [f"the finalizer {', '.join(finalizers)} would block the replacement of StatefulSet {name}: remove it"]
    trial = with_size(stateful_set, size)
    trial["metadata"]["name"] = f"{name}-resize-trial"  # Even a dry run fails if the name is in use.
    try:
        admitted = kube.create("statefulsets", trial, dry_run=True)
    except (Forbidden, Invalid) as error:
        return [f"Kubernetes would not create StatefulSet {name} again ({error.reason or error}): correct that first"]
    if admitted["spec"]["template"] != trial["spec"]["template"]:
        return [
            f"an admission policy would change the pod template of StatefulSet {name}, which would restart all "
            "servers: exempt the StatefulSet from the policy"
        ]
    return []


def read_saved(kube: Kube, cluster: Cluster) -> Object | None:
    """Return the saved StatefulSet, or None if there is none or it belongs to an earlier cluster of the same name."""
    saved = kube.find("configmaps", saved_name(cluster.name))
    if saved is None or cluster.uid not in [owner["uid"] for owner in Meta(saved).owners]:
        return None
    manifest: Object = json.loads(saved["data"][KEY])
    return manifest


def replace(kube: Kube, cluster: Cluster, size: str) -> None:
    """Give the StatefulSet's claim template a new size. After an error, call `restore`."""

    def save_and_delete() -> None:
        current = kube.get("statefulsets", cluster.name)
        _discard_saved(kube, cluster)
        metadata = {"name": saved_name(cluster.name), "ownerReferences": [cluster.owner_reference]}
        data = {KEY: json.dumps(with_size(current, size))}
        kube.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})
        # The precondition ensures that the saved copy includes every change that another client has made.
        kube.delete("statefulsets", cluster.name, orphan=True, resource_version=Meta(current).resource_version)

    retry_on_conflict(save_and_delete, f"StatefulSet {cluster.name} could not be replaced")
    log("statefulset-deleted", cluster=cluster.name, saved_in=saved_name(cluster.name))
    restore(kube, cluster)


def restore(kube: Kube, cluster: Cluster) -> None:
    """Create the saved StatefulSet if the cluster has none, and then discard the saved copy.

    Raises:
        Temporary: The deletion of the old StatefulSet has not finished.
    """
    if (manifest := read_saved(kube, cluster)) is None:
        return
    for _ in poll(CONTROLLER_SECONDS, CREATE_INTERVAL):
        current = kube.find("statefulsets", cluster.name)
        if current is None:
            with suppress(Conflict):
                current = kube.create("statefulsets", manifest)
                log("statefulset-created", cluster=cluster.name, size=template_size(manifest))
        if current is not None and not is_terminating(current):
            _discard_saved(kube, cluster)
            return
    raise Temporary(
        f"StatefulSet {cluster.name} is still being deleted after {CONTROLLER_SECONDS:.0f} s. Check its finalizers "
        f"and kube-controller-manager. When it is gone, reap creates it from ConfigMap {saved_name(cluster.name)}."
    )


def _discard_saved(kube: Kube, cluster: Cluster) -> None:
    with suppress(NotFound):
        kube.delete("configmaps", saved_name(cluster.name))


def update_spec(kube: Kube, cluster: Cluster, size: str) -> None:
    """Set the size in the spec. If it differs from the template's, the operator cannot apply a TLS change."""
    if bytes_of(size_in_spec(cluster)) != bytes_of(size):
        kube.patch_cluster(cluster.name, {"spec": spec_with_size(size)})


def finish_interrupted(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    """Create the StatefulSet if an interrupted run left it missing, and make the spec agree with a replaced one.

    Claims keep their new requests, because a volume cannot shrink.
    """
    if (resource := kube.find_cluster(cluster)) is None:
        return
    restore(kube, resource)
    current, size = kube.find("statefulsets", cluster), str(lock.previous_state.get("storage") or "")
    if current is not None and bytes_of(template_size(current)) == bytes_of(size):
        update_spec(kube, resource, size)
