"""The StatefulSet controller, which manages each StatefulSet's pods, claims and status."""

from __future__ import annotations

import logging
from typing import Any

from tiphys.local.api.errors import AlreadyExists, ApiError, Conflict, NotFound
from tiphys.local.api.informer import WorkQueue, reconcile_loop
from tiphys.local.controllers.caches import Caches
from tiphys.local.controllers.podstate import is_deleted, owned_by
from tiphys.local.controllers.statefulset_plan import Plan, plan, status

log = logging.getLogger(__name__)


class StatefulSetController:
    def __init__(self, caches: Caches):
        self._caches = caches
        self._queue = WorkQueue()
        caches.enqueue_own("statefulsets", self._queue)
        caches.enqueue_controllers("pods", "StatefulSet", self._queue)
        # Watch claims too, so that a deleted claim is recreated if a pending pod needs it.
        caches["persistentvolumeclaims"].on_change(self._claim_changed)

    async def run(self) -> None:
        await reconcile_loop(self._queue, self._reconcile)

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
        new_status = status(owner, pods)
        if new_status != (owner.get("status") or {}):
            try:
                await self._caches.kube.replace("statefulsets", {**owner, "status": new_status}, subresource="status")
            except (Conflict, NotFound):
                return  # The cache is stale. The next watch event will requeue this StatefulSet.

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
            name = old["metadata"]["name"]
            try:
                await kube.delete("pods", name, old["metadata"]["namespace"], uid=old["metadata"]["uid"])
            except (NotFound, Conflict):
                continue
            log.info("pod-deleted", extra={"pod": name, "why": reason})
            await kube.event(owner, "SuccessfulDelete", f"delete Pod {name} successful", component="statefulset")
