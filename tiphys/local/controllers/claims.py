"""Binds PersistentVolumeClaims to directories, and removes the directory when a deleted claim is no longer in use."""

import asyncio
import logging
import shutil
from typing import Any

from steps.clients.kube.quantities import quantity
from tiphys.local.api.errors import NotFound
from tiphys.local.api.objects import is_deleted, is_finished, with_condition
from tiphys.local.controllers.caches import Caches, ResourceController
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

PROTECTION = "kubernetes.io/pvc-protection"
"""Kubernetes finalizer that blocks the deletion of a claim while a pod is using it."""


def claims_of(pod: dict[str, Any]) -> list[str]:
    volumes = pod["spec"].get("volumes") or []
    return [volume["persistentVolumeClaim"]["claimName"] for volume in volumes if "persistentVolumeClaim" in volume]


class ClaimController(ResourceController):
    """Provisions the directory ``<home>/volumes/<namespace>/<claim>`` for each claim.

    Expanding a claim changes only its status. The storage class's parameter ``expansion`` selects when that happens:
    at once (the default), after the claim's pod was restarted (``offline``), or ``never``.
    """

    def __init__(self, caches: Caches, settings: Settings):
        super().__init__(caches, "persistentvolumeclaims")
        self._settings = settings
        self._mounted_at_expansion: dict[str, set[str]] = {}
        caches["pods"].on_change(self._pod_changed)

    def _pod_changed(self, change: str, pod: dict[str, Any]) -> None:
        if change == "DELETED" or is_finished(pod):
            for name in claims_of(pod):
                self._queue.add((pod["metadata"]["namespace"], name))

    async def _reconcile(self, key: tuple[str, str]) -> None:
        claim = self._caches.find("persistentvolumeclaims", *key)
        if claim is None:
            return
        finalizers = claim["metadata"].get("finalizers") or []
        try:
            if is_deleted(claim):
                if PROTECTION in finalizers and not self._users(key):
                    await self._remove(claim, finalizers)
            elif (claim.get("status") or {}).get("phase") != "Bound":
                await self._bind(claim, finalizers)
            else:
                await self._expand(key, claim)
        except NotFound:
            return

    def _users(self, key: tuple[str, str]) -> set[str]:
        """Return the UIDs of the pods that use a claim."""
        # As in Kubernetes, a finished pod does not keep a claim in use, even if it still has a symlink to the volume.
        pods = self._caches.within("pods", key[0])
        return {pod["metadata"]["uid"] for pod in pods if key[1] in claims_of(pod) and not is_finished(pod)}

    async def _expand(self, key: tuple[str, str], claim: dict[str, Any]) -> None:
        requested, status = claim["spec"]["resources"]["requests"]["storage"], claim["status"]
        if quantity(str(requested)) <= quantity(str((status.get("capacity") or {}).get("storage"))):
            return
        mode = None
        if class_name := claim["spec"].get("storageClassName"):
            storage_class = await self._caches.kube.get("storageclasses", class_name)
            mode = (storage_class.get("parameters") or {}).get("expansion")
        if mode == "never":
            return
        uid, users = claim["metadata"]["uid"], self._users(key)
        if mode == "offline" and users & self._mounted_at_expansion.setdefault(uid, users):
            conditions = with_condition(status.get("conditions") or [], "FileSystemResizePending", True, "")
            change: dict[str, Any] = {"conditions": conditions}
        else:
            change = {"capacity": {"storage": requested}, "conditions": None}
        await self._caches.kube.patch("persistentvolumeclaims", key[1], {"status": change}, key[0], "status")
        if "capacity" in change:
            self._mounted_at_expansion.pop(uid, None)

    async def _bind(self, claim: dict[str, Any], finalizers: list[str]) -> None:
        meta, spec = claim["metadata"], claim["spec"]
        kube = self._caches.kube
        self._settings.claim_folder(meta["namespace"], meta["name"]).mkdir(parents=True, exist_ok=True, mode=0o700)
        patch: dict[str, Any] = {"spec": {"volumeName": f"pvc-{meta['uid']}"}}
        if PROTECTION not in finalizers:
            patch["metadata"] = {"finalizers": [*finalizers, PROTECTION], "resourceVersion": meta["resourceVersion"]}
        await kube.patch("persistentvolumeclaims", meta["name"], patch, meta["namespace"])
        status = {
            "phase": "Bound",
            "accessModes": spec.get("accessModes") or ["ReadWriteOnce"],
            "capacity": dict((spec.get("resources") or {}).get("requests") or {}),
        }
        await kube.patch(
            "persistentvolumeclaims", meta["name"], {"status": status}, meta["namespace"], subresource="status"
        )

    async def _remove(self, claim: dict[str, Any], finalizers: list[str]) -> None:
        meta = claim["metadata"]
        folder = self._settings.claim_folder(meta["namespace"], meta["name"])
        await asyncio.to_thread(shutil.rmtree, folder, ignore_errors=True)
        remaining = [item for item in finalizers if item != PROTECTION]
        patch = {"metadata": {"finalizers": remaining or None, "resourceVersion": meta["resourceVersion"]}}
        await self._caches.kube.patch("persistentvolumeclaims", meta["name"], patch, meta["namespace"])
        log.info("claim-folder-removed", extra={"claim": f"{meta['namespace']}/{meta['name']}"})
