"""Publish a cluster's state through labels, annotations, readiness gates, finalizers and status."""

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from tiphys.local.api.client import Kube, retry_on_conflict
from tiphys.local.api.errors import NotFound
from tiphys.local.api.timestamps import now
from tiphys.local.innodbcluster import names
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.member import ObservedServer, View, condition
from tiphys.local.operator.pod_events import creation_record


def membership(member: ObservedServer, group: View | None) -> dict[str, Any] | None:
    """Return the data for a pod's membership annotation, without timestamps.

    Return None if the server is down or the group does not list it. The pod is then left unchanged, so a killed primary
    keeps its PRIMARY label until it rejoins.
    """
    view = member.view
    peer = next((peer for peer in group.peers if view and peer.uuid == view.uuid), None) if group else None
    if view is None or group is None or peer is None:
        return None
    return {
        "memberId": view.uuid,
        "groupViewId": group.view_id,
        "status": peer.state,
        "version": view.version,
        "role": peer.role,
    }


async def publish_member(kube: Kube, pod: Mapping[str, Any], member: ObservedServer, diagnosis: Diagnosis) -> None:
    """Update a member's role label, membership annotation and readiness gate if they have changed."""
    meta = pod["metadata"]
    annotations = meta.get("annotations") or {}
    old = json.loads(annotations.get(names.ANNOTATION_MEMBERSHIP) or "{}")
    info = membership(member, diagnosis.group)
    if info is None:
        return
    online = info["status"] == "ONLINE"
    role = info["role"] if online else None
    if (
        any(old.get(key) != value for key, value in info.items())
        or (meta.get("labels") or {}).get(names.LABEL_ROLE) != role
    ):
        time = now()
        joined = {"joinTime": time} if online and old.get("status") != "ONLINE" else {}
        if any(old.get(key) != info[key] for key in ("memberId", "status", "role")):
            old = {**old, "lastTransitionTime": time}
        text = json.dumps({**old, **info, "lastProbeTime": time, **joined})
        patch = {
            "labels": {names.LABEL_ROLE: role},
            "annotations": {names.ANNOTATION_MEMBERSHIP: text},
            "uid": meta["uid"],
        }
        await kube.patch("pods", meta["name"], {"metadata": patch}, meta["namespace"])
    if condition(pod, names.GATE_READY) != online:
        await set_condition(kube, pod, names.GATE_READY, online, info["status"].capitalize())


async def publish_creation(kube: Kube, pod: Mapping[str, Any], member: ObservedServer, diagnosis: Diagnosis) -> None:
    """Annotate a new server's pod as being set up. Remove the annotation once the server is in the metadata."""
    meta = pod["metadata"]
    annotated = names.ANNOTATION_CREATION in (meta.get("annotations") or {})
    registered = member.view is not None and member.view.uuid in {item.uuid for item in diagnosis.registered}
    if member.deleting is None and not member.configured and not annotated:
        text = json.dumps(
            {
                "started": now(),
                "delayed": now(),
                "purpose": "create",
                "retries": 1,
                "success": False,
                "failure": False,
                "message": f"Sidecar of {member.name} is not yet configured",
            }
        )
    elif annotated and registered and member.name in diagnosis.online:
        text = None
    else:
        return
    patch = {"annotations": {names.ANNOTATION_CREATION: text}, "uid": meta["uid"]}
    await kube.patch("pods", meta["name"], {"metadata": patch}, meta["namespace"])


async def publish_delay(kube: Kube, pod: Mapping[str, Any], until: str) -> None:
    """Record the time of the next look at a new pod in its annotation, as kopf does."""
    meta, record = pod["metadata"], creation_record(pod)
    if record and record.get("delayed") != until:
        patch = {
            "annotations": {names.ANNOTATION_CREATION: json.dumps(record | {"delayed": until})},
            "uid": meta["uid"],
        }
        await kube.patch("pods", meta["name"], {"metadata": patch}, meta["namespace"])


async def set_condition(kube: Kube, pod: Mapping[str, Any], kind: str, value: bool, reason: str) -> None:
    """Set one condition in a pod's status, retrying on conflicts with other writers."""
    meta = pod["metadata"]

    async def change() -> None:
        current = await kube.get("pods", meta["name"], meta["namespace"])
        if current["metadata"]["uid"] != meta["uid"]:
            return
        conditions = [c for c in current.get("status", {}).get("conditions") or [] if c["type"] != kind]
        conditions.append({"type": kind, "status": str(value), "reason": reason, "lastTransitionTime": now()})
        current.setdefault("status", {})["conditions"] = conditions
        await kube.replace("pods", current, "status")

    with suppress(NotFound):
        await retry_on_conflict(change)


async def add_finalizer(kube: Kube, resource: str, obj: Mapping[str, Any], finalizer: str) -> None:
    """Add a finalizer to an object unless it is being deleted, retrying on conflicts."""

    def add(existing: list[str]) -> list[str]:
        return existing if finalizer in existing else [finalizer, *existing]

    if not obj["metadata"].get("deletionTimestamp"):
        await _change_finalizers(kube, resource, obj, add)


async def remove_finalizers(kube: Kube, resource: str, obj: Mapping[str, Any], *finalizers: str) -> None:
    """Remove finalizers from an object, retrying on conflicts."""
    await _change_finalizers(
        kube, resource, obj, lambda existing: [item for item in existing if item not in finalizers]
    )


async def set_cluster_finalizer(kube: Kube, cluster: Mapping[str, Any]) -> None:
    """Replace all of the InnoDBCluster's finalizers with `FINALIZER_CLUSTER`, as Oracle's operator does."""
    await _change_finalizers(
        kube,
        "innodbclusters",
        cluster,
        lambda existing: existing if names.FINALIZER_CLUSTER in existing else [names.FINALIZER_CLUSTER],
    )


async def _change_finalizers(
    kube: Kube, resource: str, obj: Mapping[str, Any], change_list: Callable[[list[str]], list[str]]
) -> None:
    meta = obj["metadata"]

    async def change() -> None:
        current = await kube.get(resource, meta["name"], meta["namespace"])
        if current["metadata"]["uid"] != meta["uid"]:
            return
        existing = list(current["metadata"].get("finalizers") or [])
        desired = change_list(existing)
        if desired == existing:
            return
        patch = {"metadata": {"finalizers": desired, "resourceVersion": current["metadata"]["resourceVersion"]}}
        await kube.patch(resource, meta["name"], patch, meta["namespace"])

    with suppress(NotFound):
        await retry_on_conflict(change)


async def publish_status(kube: Kube, cluster: Mapping[str, Any], status: str, online: int) -> bool:
    """Update the cluster's status if it has changed, and return whether it was updated.

    As with Oracle's operator, ``lastProbeTime`` is the time of the last observed change.
    """
    published = (cluster.get("status") or {}).get("cluster") or {}
    if (published.get("status"), published.get("onlineInstances")) == (status, online):
        return False
    await _patch_status(
        kube, cluster, {"cluster": {"status": status, "onlineInstances": online, "lastProbeTime": now()}}
    )
    return True


async def record_creation(kube: Kube, cluster: Mapping[str, Any]) -> None:
    """Record in the status that the cluster's group has been bootstrapped for the first time."""
    await _patch_status(kube, cluster, {"createTime": now()})


async def _patch_status(kube: Kube, cluster: Mapping[str, Any], patch: dict[str, Any]) -> None:
    meta = cluster["metadata"]
    await kube.patch("innodbclusters", meta["name"], {"status": patch}, meta["namespace"], "status")
