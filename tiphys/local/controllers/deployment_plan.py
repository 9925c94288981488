"""Pure functions that plan a Deployment's rollout from one ReplicaSet to the next.

The logic follows the Kubernetes Deployment controller, without pausing, progress deadlines or rollback.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from steps.kube.client import Object
from tiphys.local.api.objects import labels, template_hash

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
