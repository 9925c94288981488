"""The Deployment controller, which manages each Deployment's ReplicaSets and status.

The logic follows the Kubernetes Deployment controller, without pausing, progress deadlines or rollback.
"""

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.errors import AlreadyExists, Conflict, NotFound
from tiphys.local.api.objects import is_deleted, labels, owned_by, owner_reference, template_hash, with_condition
from tiphys.local.controllers.caches import Caches, ResourceController

HASH_LABEL = "pod-template-hash"
REVISION = "deployment.kubernetes.io/revision"


@dataclass(frozen=True)
class Scale:
    """The desired pod count (`replicas`) and the ready pod count (`available`) of a ReplicaSet."""

    name: str
    replicas: int
    available: int


def resolve_int_or_percent(value: int | str | None, total: int, default: str, round_up: bool) -> int:
    """Resolve an integer or a percentage of `total` to a count.

    Raises:
        ValueError: The value is neither an integer nor a percentage.
    """
    value = default if value is None else value
    if isinstance(value, str) and value.endswith("%"):
        share = float(value[:-1]) * total / 100
        return math.ceil(share) if round_up else math.floor(share)
    return int(value)


def surge_and_unavailable(deployment: Object, replicas: int) -> tuple[int, int]:
    """Return the Deployment's maxSurge and maxUnavailable as pod counts."""
    strategy = deployment["spec"].get("strategy") or {}
    if strategy.get("type") == "Recreate":
        return 0, replicas
    rolling = strategy.get("rollingUpdate") or {}
    max_surge = resolve_int_or_percent(rolling.get("maxSurge"), replicas, "25%", round_up=True)
    max_unavailable = resolve_int_or_percent(rolling.get("maxUnavailable"), replicas, "25%", round_up=False)
    # If `maxSurge` and `maxUnavailable` are both zero, allow one unavailable pod so that the rollout can proceed.
    return max_surge, max_unavailable if max_surge or max_unavailable else 1


def next_scales(
    replicas: int, max_surge: int, max_unavailable: int, new: Scale, old: Sequence[Scale]
) -> dict[str, int]:
    """Return the replica counts for the next step of a rolling update, keyed by ReplicaSet name.

    Args:
        replicas: Desired number of pods in the Deployment.
        max_surge: Maximum number of pods above `replicas`.
        new: The ReplicaSet for the current pod template.
        old: The other ReplicaSets, oldest first.
    """
    changes: dict[str, int] = {}
    if new.replicas > replicas or not any(scale.replicas for scale in old):
        return {new.name: replicas} if new.replicas != replicas else {}
    total = new.replicas + sum(scale.replicas for scale in old)
    headroom = replicas + max_surge - total
    new_replicas = min(replicas, new.replicas + max(headroom, 0))
    if new_replicas != new.replicas:
        changes[new.name] = new_replicas
    min_available = replicas - max_unavailable
    # For each new pod that is not available yet, one more old pod must be kept.
    removable = total - min_available - (new.replicas - new.available)
    available = new.available + sum(scale.available for scale in old)
    for scale in old:
        if removable <= 0:
            break
        # Remove unavailable pods first. Remove available pods only while enough others remain available.
        unavailable = min(scale.replicas - scale.available, removable)
        serving = max(0, min(scale.available, removable - unavailable, available - min_available))
        if unavailable + serving:
            changes[scale.name] = scale.replicas - unavailable - serving
            removable -= unavailable + serving
            available -= serving
    return changes


def recreate_scales(replicas: int, new: Scale, old: Sequence[Scale], old_pods: int) -> dict[str, int]:
    """Return the next replica counts for the Recreate strategy, which removes all old pods before adding new ones."""
    if any(scale.replicas for scale in old):
        return {scale.name: 0 for scale in old if scale.replicas}
    return {new.name: replicas} if not old_pods and new.replicas != replicas else {}


def new_set(deployment: Object, revision: int) -> dict[str, Any]:
    """Return a ReplicaSet with zero replicas for the Deployment's current pod template."""
    meta, spec = deployment["metadata"], deployment["spec"]
    hash_label = {HASH_LABEL: template_hash(spec["template"])}
    template_meta = spec["template"].get("metadata") or {}
    return {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": {
            "name": f"{meta['name']}-{hash_label[HASH_LABEL]}",
            "namespace": meta["namespace"],
            "labels": {**(template_meta.get("labels") or {}), **hash_label},
            "annotations": {REVISION: str(revision)},
        },
        "spec": {
            "replicas": 0,
            "selector": {
                **spec["selector"],
                "matchLabels": {**(spec["selector"].get("matchLabels") or {}), **hash_label},
            },
            "template": {
                **spec["template"],
                "metadata": {**template_meta, "labels": {**(template_meta.get("labels") or {}), **hash_label}},
            },
        },
    }


def revision_of(replica_set: Object) -> int:
    return int((replica_set["metadata"].get("annotations") or {}).get(REVISION) or 0)


def is_newest(replica_set: Object, deployment: Object) -> bool:
    """Return whether a ReplicaSet matches the Deployment's current pod template."""
    return labels(replica_set).get(HASH_LABEL) == template_hash(deployment["spec"]["template"])


def status(deployment: dict[str, Any], new: dict[str, Any] | None, sets: list[dict[str, Any]]) -> dict[str, Any]:
    def total(field: str, replica_sets: list[dict[str, Any]]) -> int:
        return sum(int((item.get("status") or {}).get(field) or 0) for item in replica_sets)

    old = dict(deployment.get("status") or {})
    replicas = int(deployment["spec"].get("replicas", 1))
    available = total("availableReplicas", sets)
    updated = total("replicas", [new] if new else [])
    _, max_unavailable = surge_and_unavailable(deployment, replicas)
    conditions = list(old.get("conditions") or [])
    is_available = available >= replicas - max_unavailable
    conditions = with_condition(
        conditions,
        "Available",
        is_available,
        "MinimumReplicasAvailable" if is_available else "MinimumReplicasUnavailable",
        f"{available} of {replicas} replicas are available",
    )
    complete = updated == replicas == available == total("replicas", sets)
    reason = "NewReplicaSetAvailable" if complete else "ReplicaSetUpdated"
    conditions = with_condition(conditions, "Progressing", True, reason)
    return old | {
        "observedGeneration": deployment["metadata"].get("generation", 1),
        "replicas": total("replicas", sets),
        "updatedReplicas": updated,
        "readyReplicas": total("readyReplicas", sets),
        "availableReplicas": available,
        "unavailableReplicas": max(0, replicas - available),
        "conditions": conditions,
    }


class DeploymentController(ResourceController):
    def __init__(self, caches: Caches):
        super().__init__(caches, "deployments")
        caches.enqueue_controllers("replicasets", "Deployment", self._queue)

    async def _reconcile(self, key: tuple[str, str]) -> None:
        deployment = self._caches.find("deployments", *key)
        if deployment is None or is_deleted(deployment):
            return
        sets = [item for item in self._caches.within("replicasets", key[0]) if owned_by(item, deployment)]
        sets.sort(key=revision_of)
        new = next((item for item in sets if is_newest(item, deployment)), None)
        if new is None:
            await self._create(deployment, 1 + max((revision_of(item) for item in sets), default=0))
        elif not deployment["spec"].get("paused"):
            await self._scale(deployment, new, [item for item in sets if item is not new])
            await self._delete_old_sets(deployment, [item for item in sets if item is not new])
        await self._caches.write_status("deployments", deployment, status(deployment, new, sets))

    async def _create(self, deployment: dict[str, Any], revision: int) -> None:
        replica_set = new_set(deployment, revision)
        replica_set["metadata"]["ownerReferences"] = [owner_reference(deployment)]
        try:
            await self._caches.kube.create("replicasets", replica_set)
        except AlreadyExists:
            return
        annotation = {"metadata": {"annotations": {REVISION: str(revision)}}}
        meta = deployment["metadata"]
        await self._caches.kube.patch("deployments", meta["name"], annotation, meta["namespace"])

    async def _scale(self, deployment: dict[str, Any], new: dict[str, Any], old: list[dict[str, Any]]) -> None:
        replicas = int(deployment["spec"].get("replicas", 1))
        scales = [_scale_of(item) for item in old]
        if (deployment["spec"].get("strategy") or {}).get("type") == "Recreate":
            pods = sum(int((item.get("status") or {}).get("replicas") or 0) for item in old)
            changes = recreate_scales(replicas, _scale_of(new), scales, pods)
        else:
            max_surge, max_unavailable = surge_and_unavailable(deployment, replicas)
            changes = next_scales(replicas, max_surge, max_unavailable, _scale_of(new), scales)
        by_name = {item["metadata"]["name"]: item for item in [new, *old]}
        for name, count in changes.items():
            item = by_name[name]
            version = {"resourceVersion": item["metadata"]["resourceVersion"]}
            patch = {"metadata": version, "spec": {"replicas": count}}
            try:
                await self._caches.kube.patch("replicasets", name, patch, item["metadata"]["namespace"])
            except Conflict, NotFound:
                continue
            message = (
                f"Scaled {'up' if count > int(item['spec']['replicas']) else 'down'} replica set {name} to {count}"
            )
            await self._caches.kube.event(deployment, "ScalingReplicaSet", message, component="deployment")

    async def _delete_old_sets(self, deployment: dict[str, Any], old: list[dict[str, Any]]) -> None:
        """Delete old ReplicaSets that have no pods, keeping at most ``revisionHistoryLimit`` of them."""
        limit = deployment["spec"].get("revisionHistoryLimit")
        history_limit = 10 if limit is None else int(limit)
        empty = [
            item for item in old if not item["spec"].get("replicas") and not (item.get("status") or {}).get("replicas")
        ]
        for item in empty[: max(0, len(empty) - history_limit)]:
            await self._caches.delete("replicasets", item)


def _scale_of(item: dict[str, Any]) -> Scale:
    status = item.get("status") or {}
    return Scale(
        item["metadata"]["name"], int(item["spec"].get("replicas", 1)), int(status.get("availableReplicas") or 0)
    )
