"""Binds PersistentVolumeClaims to directories, and removes the directory when a deleted claim is no longer in use."""

from __future__ import annotations

import asyncio
import logging
import shutil
from typing import Any

from tiphys.local.api.errors import NotFound
from tiphys.local.api.objects import is_deleted, is_finished
from tiphys.local.controllers.caches import Caches, ResourceController
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

PROTECTION = "kubernetes.io/pvc-protection"
"""Kubernetes finalizer that blocks the deletion of a claim while a pod is using it."""


def claims_of(pod: dict[str, Any]) -> list[str]:
    volumes = pod["spec"].get("volumes") or []
    return [volume["persistentVolumeClaim"]["claimName"] for volume in volumes if "persistentVolumeClaim" in volume]


class ClaimController(ResourceController):
    """Provisions the directory ``<home>/volumes/<namespace>/<claim>`` for each claim."""

    def __init__(self, caches: Caches, settings: Settings):
        super().__init__(caches, "persistentvolumeclaims")
        self._settings = settings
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
                if PROTECTION in finalizers and not self._is_mounted(key):
                    await self._remove(claim, finalizers)
            elif (claim.get("status") or {}).get("phase") != "Bound":
                await self._bind(claim, finalizers)
        except NotFound:
            return

    def _is_mounted(self, key: tuple[str, str]) -> bool:
        # As in Kubernetes, a finished pod does not keep a claim in use, even if it still has a symlink to the volume.
        pods = self._caches.within("pods", key[0])
        return any(key[1] in claims_of(pod) and not is_finished(pod) for pod in pods)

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
