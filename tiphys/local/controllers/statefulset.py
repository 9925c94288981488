"""The StatefulSet controller, which manages each StatefulSet's pods, claims and status.

The logic follows the Kubernetes StatefulSet controller, with one simplification. A revision is only a hash of the
template, and old templates are not kept. A pod below ``partition`` is therefore recreated from the new template.
"""

import json
import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.errors import AlreadyExists, ApiError, NotFound
from tiphys.local.api.label_selectors import selects
from tiphys.local.api.objects import (
    controller_of,
    is_deleted,
    is_finished,
    is_ready,
    labels,
    owned_by,
    owner_reference,
    pod_from_template,
    template_hash,
)
from tiphys.local.controllers.caches import Caches, ResourceController

REVISION = "controller-revision-hash"


@dataclass
class Plan:
    """The next changes to make to a StatefulSet's pods and claims. A new plan is computed whenever a pod changes.

    The `claims` must be created first, and then the pods in `create`. `delete` contains (pod, reason) pairs. `blocked`
    contains a (pod name, claim name) pair for each pod that cannot be created yet because its claim is being deleted.
    """

    claims: list[dict[str, Any]] = field(default_factory=list)
    create: list[dict[str, Any]] = field(default_factory=list)
    delete: list[tuple[Object, str]] = field(default_factory=list)
    blocked: list[tuple[str, str]] = field(default_factory=list)


def ordinal_of(name: str, pod: Object) -> int | None:
    """Return a pod's ordinal in the StatefulSet `name`, or None if the pod's name does not match."""
    match = re.fullmatch(re.escape(name) + r"-(0|[1-9][0-9]*)", pod["metadata"]["name"])
    return int(match.group(1)) if match else None


def revision(owner: Object) -> str:
    return f"{owner['metadata']['name']}-{template_hash(owner['spec']['template'])}"


def desired_ordinals(owner: Object) -> range:
    start = int((owner["spec"].get("ordinals") or {}).get("start") or 0)
    return range(start, start + replicas(owner))


def replicas(owner: Object) -> int:
    count = owner["spec"].get("replicas")
    return 1 if count is None else int(count)


def plan(owner: Object, pods: Sequence[Object], claims: set[str], deleted_claims: Collection[str] = ()) -> Plan:  # noqa: C901
    """Return the next changes for a StatefulSet.

    Args:
        pods: Pods that the StatefulSet controls.
        claims: Names of the claims in the StatefulSet's namespace.
        deleted_claims: Names of the claims that are marked for deletion.
    """
    result = Plan()
    if is_deleted(owner):
        return result
    name = owner["metadata"]["name"]
    by_ordinal = {number: pod for pod in pods if (number := ordinal_of(name, pod)) is not None}
    is_ordered = owner["spec"].get("podManagementPolicy", "OrderedReady") == "OrderedReady"
    ordinals = desired_ordinals(owner)
    for ordinal in ordinals:
        pod = by_ordinal.get(ordinal)
        needed = [claim_name(template, owner, ordinal) for template in owner["spec"].get("volumeClaimTemplates") or []]
        if pod is None and (deleted := [claim for claim in needed if claim in deleted_claims]):
            result.blocked.append((f"{name}-{ordinal}", deleted[0]))
        elif pod is None:
            _create(owner, ordinal, result)
            _claims(owner, ordinal, claims, result)
        elif is_deleted(pod):
            pass  # Wait until the terminating pod is gone. A later plan will recreate it.
        elif is_finished(pod):
            result.delete.append((pod, f"the pod has finished ({pod['status']['phase']})"))
        else:
            _claims(owner, ordinal, claims, result)
            if is_ready(pod):
                continue
        if is_ordered:
            return result
    for ordinal in sorted((number for number in by_ordinal if number not in ordinals), reverse=True):
        pod = by_ordinal[ordinal]
        if not is_deleted(pod):
            result.delete.append((pod, f"the StatefulSet was scaled down to {len(ordinals)} replicas"))
        if is_ordered:
            return result
    if not result.create and not result.delete:
        _roll(owner, {number: by_ordinal[number] for number in ordinals if number in by_ordinal}, result)
    return result


def status(owner: Object, pods: Sequence[Object]) -> dict[str, Any]:
    update = revision(owner)
    active = [pod for pod in pods if not is_finished(pod)]
    updated = [pod for pod in active if labels(pod).get(REVISION) == update and not is_deleted(pod)]
    old = dict(owner.get("status") or {})
    rolled_out = len(updated) == len(active) == replicas(owner) and all(is_ready(pod) for pod in active)
    current = update if rolled_out or not old.get("currentRevision") else old["currentRevision"]
    ready = [pod for pod in active if is_ready(pod)]
    return old | {
        "observedGeneration": owner["metadata"].get("generation", 1),
        "replicas": len(active),
        "readyReplicas": len(ready),
        "availableReplicas": len(ready),
        "currentReplicas": sum(labels(pod).get(REVISION) == current for pod in active if not is_deleted(pod)),
        "updatedReplicas": len(updated),
        "currentRevision": current,
        "updateRevision": update,
        "collisionCount": 0,
    }


def claim_name(template: Object, owner: Object, ordinal: int) -> str:
    return f"{template['metadata']['name']}-{owner['metadata']['name']}-{ordinal}"


def _roll(owner: Object, by_ordinal: Mapping[int, Object], result: Plan) -> None:
    """Plan the next step of a rolling update, which replaces pods in descending order of ordinal.

    An outdated pod is deleted only when all pods with higher ordinals are updated and ready.
    """
    strategy = owner["spec"].get("updateStrategy") or {}
    if strategy.get("type", "RollingUpdate") != "RollingUpdate":
        return
    partition = int((strategy.get("rollingUpdate") or {}).get("partition") or 0)
    update = revision(owner)
    for ordinal in sorted(by_ordinal, reverse=True):
        pod = by_ordinal[ordinal]
        if ordinal >= partition and labels(pod).get(REVISION) != update:
            if not is_deleted(pod):
                result.delete.append((pod, f"rolling update to revision {update}"))
            return
        if is_deleted(pod) or not is_ready(pod):
            return


def _create(owner: Object, ordinal: int, result: Plan) -> None:
    spec, meta = owner["spec"], owner["metadata"]
    name = f"{meta['name']}-{ordinal}"
    pod = pod_from_template(
        spec["template"],
        owner,
        {
            "statefulset.kubernetes.io/pod-name": name,
            "apps.kubernetes.io/pod-index": str(ordinal),
            REVISION: revision(owner),
        },
    )
    pod["metadata"]["name"] = name
    pod["spec"]["hostname"] = name
    if spec.get("serviceName"):
        pod["spec"]["subdomain"] = spec["serviceName"]
    templates = spec.get("volumeClaimTemplates") or []
    template_names = {template["metadata"]["name"] for template in templates}
    volumes = [volume for volume in pod["spec"].get("volumes") or [] if volume["name"] not in template_names]
    for template in templates:
        claim = claim_name(template, owner, ordinal)
        volumes.append({"name": template["metadata"]["name"], "persistentVolumeClaim": {"claimName": claim}})
    if volumes:
        pod["spec"]["volumes"] = volumes
    result.create.append(pod)


def _claims(owner: Object, ordinal: int, claims: set[str], result: Plan) -> None:
    for template in owner["spec"].get("volumeClaimTemplates") or []:
        name = claim_name(template, owner, ordinal)
        if name not in claims:
            result.claims.append(_claim(template, owner, name))


def _claim(template: Object, owner: Object, name: str) -> dict[str, Any]:
    selected = (owner["spec"].get("selector") or {}).get("matchLabels") or {}
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": name,
            "namespace": owner["metadata"]["namespace"],
            "labels": {**(template["metadata"].get("labels") or {}), **selected},
            "annotations": dict(template["metadata"].get("annotations") or {}),
        },
        "spec": json.loads(json.dumps(template["spec"])),
    }


class StatefulSetController(ResourceController):
    def __init__(self, caches: Caches):
        super().__init__(caches, "statefulsets")
        caches.enqueue_controllers("pods", "StatefulSet", self._queue)
        # Watch claims too, so that a deleted claim is recreated if a pending pod needs it.
        caches["persistentvolumeclaims"].on_change(self._claim_changed)
        caches["pods"].on_change(self._pod_changed)

    def _pod_changed(self, _change: str, pod: dict[str, Any]) -> None:
        if controller_of(pod) is None:
            self._queue.add((pod["metadata"]["namespace"], pod["metadata"]["name"].rpartition("-")[0]))

    def _claim_changed(self, change: str, claim: dict[str, Any]) -> None:
        if change == "DELETED":
            for owner in self._caches.within("statefulsets", claim["metadata"]["namespace"]):
                self._queue.add((owner["metadata"]["namespace"], owner["metadata"]["name"]))

    async def _reconcile(self, key: tuple[str, str]) -> None:
        owner = self._caches.find("statefulsets", *key)
        if owner is None:
            return
        if await self._adopt(owner):
            return  # The changed pods cause another reconcile.
        pods = [pod for pod in self._caches.within("pods", key[0]) if owned_by(pod, owner)]
        claims = {claim["metadata"]["name"]: claim for claim in self._caches.within("persistentvolumeclaims", key[0])}
        deleted = [name for name, claim in claims.items() if is_deleted(claim)]
        await self._apply_plan(owner, plan(owner, pods, set(claims), deleted))
        await self._caches.write_status("statefulsets", owner, status(owner, pods))

    async def _adopt(self, owner: Object) -> bool:
        """Become the controller of the matching pods that have none. Return whether there were any."""
        kube = self._caches.kube
        name, namespace = owner["metadata"]["name"], owner["metadata"]["namespace"]
        orphans = [
            pod
            for pod in self._caches.within("pods", namespace)
            if controller_of(pod) is None
            and not is_deleted(pod)
            and ordinal_of(name, pod) is not None
            and selects(owner["spec"]["selector"], labels(pod))
        ]
        if not orphans:
            return False
        with suppress(NotFound):
            # The cache may be stale. Pods that a deleted StatefulSet adopts would be garbage collected.
            current = await kube.get("statefulsets", name, namespace)
            if is_deleted(current) or current["metadata"]["uid"] != owner["metadata"]["uid"]:
                return True
            for pod in orphans:
                meta = pod["metadata"]
                owners = [*(meta.get("ownerReferences") or []), owner_reference(current)]
                await kube.patch(
                    "pods", meta["name"], {"metadata": {"uid": meta["uid"], "ownerReferences": owners}}, namespace
                )
        return True

    async def _apply_plan(self, owner: dict[str, Any], changes: Plan) -> None:  # noqa: C901
        kube = self._caches.kube
        for claim in changes.claims:
            try:
                await kube.create("persistentvolumeclaims", claim)
            except AlreadyExists:
                continue
            except ApiError as error:
                name = claim["metadata"]["name"]
                await kube.event(owner, "FailedCreate", f"create Claim {name} failed: {error.message}", "Warning")
                raise
        created = []
        for pod in changes.create:
            name = pod["metadata"]["name"]
            try:
                await kube.create("pods", pod)
            except AlreadyExists:
                # The cache is stale, or an unrelated pod has the same name. In either case, skip this pod for now.
                continue
            except ApiError as error:
                await kube.event(owner, "FailedCreate", f"create Pod {name} failed: {error.message}", "Warning")
                raise
            created.append(name)
        # Record the Events only after creating all pods, so that the extra requests do not delay pod creation.
        for name in created:
            await kube.event(owner, "SuccessfulCreate", f"create Pod {name} successful", component="statefulset")
        for name, claim_name in changes.blocked:
            message = f"create Pod {name} failed: pvc {claim_name} is being deleted"
            await kube.event(owner, "FailedCreate", message, "Warning", component="statefulset")
        for old, reason in changes.delete:
            if await self._caches.delete_pod(old, reason):
                message = f"delete Pod {old['metadata']['name']} successful"
                await kube.event(owner, "SuccessfulDelete", message, component="statefulset")
