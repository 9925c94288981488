"""Refuses a new cluster if another workload has one of the names that the operator would use.

The operator takes any existing object of such a name for its own (9.3.0-2.2.4, `on_innodbcluster_create`).
"""

from collections.abc import Iterator, Sequence

from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import Kube
from steps.cluster.model.operator import names
from steps.cluster.model.operator.data_volumes import why_not_gone
from steps.cluster.model.operator.foreign_workloads import workload_names
from steps.cluster.model.resource import KIND, Cluster
from steps.cluster.model.spec.innodbcluster import claim_name, pod_name, secret_name
from steps.core.advice import manual
from steps.core.documents import lookup
from steps.core.errors import Refused, Temporary
from steps.core.polling import poll
from steps.core.text import join_names, sentence

_COLLECTION_SECONDS = 60.0
"""Time to wait for the garbage collector. The operator would not replace an object that disappears later."""


def require_free_names(kube: Kube, resource: Cluster) -> None:
    """Check that the operator can create all objects of a planned cluster.

    Raises:
        Refused: Another workload or cluster has one of the names, or a deleted claim does not disappear.
        Temporary: An object of a deleted cluster is still there.
        Forbidden: The step may not read one of the kinds.
    """
    leaving: list[str] = []
    held: list[Meta] = []
    for _ in poll(_COLLECTION_SECONDS, interval=1):
        taken, leaving = _read_conflicts(kube, resource)
        if taken:
            reason = f"{resource.name} needs names that are taken in namespace {kube.namespace}: {', '.join(taken)}"
            action = "Choose another name for the cluster, and start the run again."
            raise Refused.because([f"{reason}. Choose another name"], advice=[manual(action, sentence(reason))])
        held = _deleted_claims(kube, resource)
        if not (leaving or held):
            return
    if held:
        reasons = [f"{resource.name} needs the name of a deleted claim, but {why_not_gone(claim)}" for claim in held]
        action = "Start the run again when the claims are gone, or choose another name for the cluster."
        raise Refused.because(reasons, advice=[manual(action, sentence(reasons[0]))])
    raise Temporary(
        f"{resource.name} needs the names of objects that are being deleted: {join_names(leaving)}. Nothing was "
        "created. Start the run again when they are gone."
    )


def _deleted_claims(kube: Kube, resource: Cluster) -> list[Meta]:
    """Return the claims with which the servers could not start, because they are being deleted."""
    needed = {claim_name(resource.name, ordinal) for ordinal in range(resource.server_count)}
    claims = map(Meta, kube.all("persistentvolumeclaims"))
    return [claim for claim in claims if claim.name in needed and claim.is_being_deleted]


def _read_conflicts(kube: Kube, resource: Cluster) -> tuple[list[str], list[str]]:
    """Describe the objects that are in the way, and those that are about to disappear."""
    found = {key: _find(kube, *key) for key in _needed_names(resource)}
    # The clusters are listed last, so that the owner of a new object does not seem to be gone.
    clusters = [each for each in kube.clusters() if not each.is_being_deleted]
    if any(each.name == resource.name for each in clusters):
        return [], []  # Another client has just created the cluster, so the caller's creation fails with Conflict.
    # The operator may not have created all objects of another cluster yet.
    reserved = {key: each.name for each in clusters for key in _needed_names(each)}
    taken = []
    leaving = []
    for (kind, name), item in found.items():
        if other := reserved.get((kind, name)):
            taken.append(f"{kind} {name} (of {KIND} {other})")
        elif item is None or _is_usable(resource, kind, item):
            continue
        elif _is_leaving(item, clusters):
            leaving.append(f"{kind} {name}")
        else:
            owners = "".join(f" (of {each['kind']} {each['name']})" for each in item.owners)
            taken.append(f"{kind} {name}{owners}")
    return taken, leaving


def _needed_names(cluster: Cluster) -> Iterator[tuple[str, str]]:
    """Yield the kind and name of each object that is created for a cluster."""
    name = cluster.name
    yield from workload_names(name)
    yield from (("Pod", pod_name(name, ordinal)) for ordinal in range(cluster.server_count))
    yield from (("Secret", secret) for secret in _password_keys(name))
    yield "PodDisruptionBudget", f"{name}-pdb"
    yield "RoleBinding", f"{name}-sidecar-rb"
    yield "RoleBinding", f"{name}-switchover-rb"  # The operators of 2026 create this pair for each cluster.
    yield "ServiceAccount", f"{name}-switchover-sa"
    for replicas in cluster.spec.get("readReplicas") or []:
        stateful_set = f"{name}-{replicas.get('name')}"
        yield "StatefulSet", stateful_set
        yield "Service", names.servers_service(stateful_set)
        yield "ConfigMap", names.config_map(stateful_set)
    yield "ConfigMap", names.config_map(name)
    yield "ConfigMap", f"{name}-componentconf"
    yield "ConfigMap", f"{name}-logs-config"
    if not cluster.spec.get("serviceAccountName"):
        yield "ServiceAccount", f"{name}-sidecar-sa"
    if cluster.spec.get("keyring"):
        yield "Secret", f"{name}-componentconf"
    if lookup(cluster.spec, "metrics", "enable"):
        yield "ConfigMap", f"{name}-metricsconf"
    if lookup(cluster.spec, "logs", "collector"):
        yield "ConfigMap", f"{name}-fluentd-conf"


def _password_keys(cluster: str) -> dict[str, str]:
    """Return the key under which the operator reads a password from each of its Secrets."""
    return {
        secret_name(cluster): "rootPassword",
        names.admin_secret(cluster): "clusterAdminPassword",
        names.router_secret(cluster): "routerPassword",
        names.backup_secret(cluster): "backupPassword",
    }


def _find(kube: Kube, kind: str, name: str) -> Meta | None:
    resource = f"{kind.lower()}s"
    found = kube.find(resource, name)
    return None if found is None else Meta(found)


def _is_usable(cluster: Cluster, kind: str, item: Meta) -> bool:
    if kind == "Pod":  # Its StatefulSet is judged instead. A new one waits until the pod of a deleted one is gone.
        return any((each["kind"], each["name"]) == ("StatefulSet", cluster.name) for each in item.owners)
    # A Secret can be prepared by the user, or kept from a deleted cluster together with its volumes.
    has_password = kind == "Secret" and _password_keys(cluster.name).get(item.name) in (item.get("data") or {})
    return has_password and not item.is_being_deleted and all(each["kind"] != KIND for each in item.owners)


def _is_leaving(item: Meta, clusters: Sequence[Cluster]) -> bool:
    """Return whether an object is being deleted, or belongs only to InnoDBClusters that were deleted."""
    existing = {each.uid for each in clusters}
    are_gone = [each["kind"] == KIND and each["uid"] not in existing for each in item.owners]
    return item.is_being_deleted or (bool(are_gone) and all(are_gone))
