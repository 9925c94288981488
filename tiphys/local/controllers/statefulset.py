"""The StatefulSet controller, which manages each StatefulSet's pods, claims and status."""

from __future__ import annotations

from typing import Any

from tiphys.local.api.errors import AlreadyExists, ApiError
from tiphys.local.api.objects import is_deleted, owned_by
from tiphys.local.controllers.caches import Caches, ResourceController
from tiphys.local.controllers.statefulset_plan import Plan, plan, status


class StatefulSetController(ResourceController):
    def __init__(self, caches: Caches):
        super().__init__(caches, "statefulsets")
        caches.enqueue_controllers("pods", "StatefulSet", self._queue)
        # Watch claims too, so that a deleted claim is recreated if a pending pod needs it.
        caches["persistentvolumeclaims"].on_change(self._claim_changed)

    def _claim_changed(self, change: str, claim: dict[str, Any]) -> None:
        if change == "DELETED":
            for owner in self._caches.within("statefulsets", claim["metadata"]["namespace"]):
                self._queue.add((owner["metadata"]["namespace"], owner["metadata"]["name"]))

    async def _reconcile(self, key: tuple[str, str]) -> None:
        owner = self._caches.find("statefulsets", *key)
        if owner is None:
            return
        pods = [pod for pod in self._caches.within("pods", key[0]) if owned_by(pod, owner)]
        claims = {claim["metadata"]["name"]: claim for claim in self._caches.within("persistentvolumeclaims", key[0])}
        deleted = [name for name, claim in claims.items() if is_deleted(claim)]
        await self._apply_plan(owner, plan(owner, pods, set(claims), deleted))
        await self._caches.write_status("statefulsets", owner, status(owner, pods))

    async def _apply_plan(self, owner: dict[str, Any], changes: Plan) -> None:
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
