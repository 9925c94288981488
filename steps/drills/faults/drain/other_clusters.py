"""Protects other InnoDBClusters on the node, whose pods may be evicted only if those clusters also allow drills.

A PodDisruptionBudget is not enough. The pod of a member that is partitioned, or frozen by another drill, is still
Ready. The budget would therefore allow the eviction of a second member, and that cluster would lose quorum.
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import last_change, name_of, why_not_ready
from steps.clients.kube.workflows import WORKFLOW_LABEL
from steps.cluster.locks.cluster_lock import read
from steps.cluster.model.client import CLUSTER_LABEL
from steps.cluster.model.labels import DRILLS_LABEL, ENVIRONMENT_LABEL
from steps.cluster.model.policy.declaration import PROTECTED
from steps.cluster.model.policy.declared import Declarations
from steps.cluster.model.policy.production import is_production, is_protected
from steps.cluster.model.resource import Cluster

REJOIN_SECONDS = 180
"""Time allowed for a killed server to rejoin its group. We measured 50 to 80 s, and 190 s with two servers killed."""

Key = tuple[str, str]
"""Namespace and name of an InnoDBCluster."""
_SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"
_CLUSTER_OPTION = "--cluster="


def other_clusters_on_node(pods: Iterable[Object], own: Key) -> dict[Key, list[str]]:
    """Group the servers, Routers and steps in `pods` by InnoDBCluster. Omit `own`, the drill's target."""
    pods_by_cluster: dict[Key, list[str]] = {}
    for pod in pods:
        if (key := _cluster_of(pod)) is not None and key != own:
            pods_by_cluster.setdefault(key, []).append(name_of(pod))
    return pods_by_cluster


def servers_of_other_clusters(pods: Iterable[Object], own: Key) -> dict[str, Key]:
    """Map the UID of each server pod in `pods` to its InnoDBCluster. Omit `own`, the cluster that the drill targets."""
    servers = [pod for pod in pods if Meta(pod).labels.get("component") == "mysqld"]
    clusters = {Meta(pod).uid: _cluster_of(pod) for pod in servers}
    return {uid: key for uid, key in clusters.items() if key is not None and key != own}


def _cluster_of(pod: Object) -> Key | None:
    meta = Meta(pod)
    is_evictable = meta.annotations.get(_SAFE_TO_EVICT) == "true"
    name = meta.labels.get(CLUSTER_LABEL) or ("" if is_evictable else _cluster_of_step(pod))
    return (Meta(pod).namespace, str(name)) if name else None


def _cluster_of_step(pod: Object) -> str:
    """Return the cluster on which a step of Tiphys works, or "". A drill may not read other namespaces' Workflows."""
    labels = Meta(pod).labels
    if WORKFLOW_LABEL not in labels or labels.get("app.kubernetes.io/part-of") != "tiphys":
        return ""
    arguments = [each for container in pod["spec"]["containers"] for each in container.get("args") or []]
    return next((each.removeprefix(_CLUSTER_OPTION) for each in arguments if each.startswith(_CLUSTER_OPTION)), "")


def describe_step(pod: Object) -> str:
    """Return the run and the cluster to which a step belongs, or an empty string for any other pod."""
    cluster = _cluster_of_step(pod)
    return f"a step of run {Meta(pod).labels[WORKFLOW_LABEL]} on cluster {cluster}" if cluster else ""


def recently_restarted(servers: Iterable[Object], now: datetime) -> str:
    """Describe the first server pod that is not ready or has just restarted, and so may not be in its group.

    Return an empty string if there is no such pod.
    """
    for pod in servers:
        if reason := why_not_ready(pod):
            return f"pod {name_of(pod)} {reason}"
        changed_at = last_change(pod, "mysql")
        if changed_at is not None and (seconds := (now - changed_at).total_seconds()) < REJOIN_SECONDS:
            pod_name = name_of(pod)
            return f"mysqld in {pod_name} started or stopped {seconds:.0f} s ago and may not have rejoined its group"
    return ""


def clusters_that_block(
    pods: Mapping[Key, Sequence[str]], clusters: Iterable[Cluster], declared: Mapping[str, Declarations]
) -> list[str]:
    """Return one reason for each other cluster whose pods must not be evicted.

    Args:
        pods: The pods to evict by cluster, as returned by :func:`other_clusters_on_node`.
        clusters: All InnoDBClusters in all namespaces.
        declared: The declared clusters, by namespace.
    """
    by_key = {(cluster.namespace, cluster.name): cluster for cluster in clusters}
    reasons = []
    for key, names in sorted(pods.items()):
        if (blocking := by_key.get(key)) is None:
            continue  # Pods left over from a deleted cluster need no protection.
        declarations = declared.get(key[0], Declarations())
        labels = declarations.apply(blocking).labels
        if refusal := declarations.drill_refusal(key[1]):
            reason = refusal
        elif labels.get(DRILLS_LABEL) != "allowed":
            reason = f"that cluster is not labelled {DRILLS_LABEL}=allowed"
        elif is_production(labels):
            label = f"{PROTECTED}=on" if is_protected(labels) else f"{ENVIRONMENT_LABEL}=production"
            reason = f"that cluster is labelled {label}, and its owners have not approved this drill"
        elif (lock := read(blocking)) is not None:
            reason = f"that cluster is locked by run {lock.workflow!r} ({lock.operation or 'unknown'})"
        else:
            continue
        pod_names = ", ".join(sorted(names))
        reasons.append(f"the drain would also evict {pod_names} of cluster {'/'.join(key)}, but {reason}")
    return reasons
