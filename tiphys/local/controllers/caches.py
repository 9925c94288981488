"""The informers that all controllers share."""

from __future__ import annotations

import asyncio
import logging
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.errors import Conflict, NotFound
from tiphys.local.api.informer import Informer, WorkQueue

log = logging.getLogger(__name__)

RESOURCES = (
    "nodes",
    "pods",
    "persistentvolumeclaims",
    "statefulsets",
    "deployments",
    "replicasets",
    "jobs",
    "poddisruptionbudgets",
    "services",
    "endpoints",
)


class Caches:
    """One informer for each resource that the controllers watch."""

    def __init__(self, kube: Kube):
        self.kube = kube
        self._informers = {resource: Informer(kube, resource) for resource in RESOURCES}

    def __getitem__(self, resource: str) -> Informer:
        return self._informers[resource]

    def find(self, resource: str, namespace: str, name: str) -> dict[str, Any] | None:
        return self[resource].objects.get((namespace, name))

    def within(self, resource: str, namespace: str) -> list[dict[str, Any]]:
        return [obj for (object_namespace, _), obj in self[resource].objects.items() if object_namespace == namespace]

    async def run(self) -> None:
        async with asyncio.TaskGroup() as group:
            for informer in self._informers.values():
                group.create_task(informer.run())

    async def synced(self) -> None:
        for informer in self._informers.values():
            await informer.synced()

    async def delete_pod(self, pod: dict[str, Any], reason: str) -> None:
        """Delete a pod by UID. Do nothing if it has already been deleted or replaced."""
        meta = pod["metadata"]
        try:
            await self.kube.delete("pods", meta["name"], meta["namespace"], uid=meta["uid"])
        except (NotFound, Conflict):
            return
        log.info("pod-deleted", extra={"pod": meta["name"], "why": reason})

    def enqueue_own(self, resource: str, queue: WorkQueue) -> None:
        """Enqueue an object's key whenever an object of type `resource` changes."""
        self[resource].on_change(
            lambda _, obj: queue.add((obj["metadata"].get("namespace", ""), obj["metadata"]["name"]))
        )

    def enqueue_controllers(self, resource: str, kind: str, queue: WorkQueue) -> None:
        """Enqueue an object of type `kind` whenever a `resource` object that it controls changes."""

        def changed(_change: str, obj: dict[str, Any]) -> None:
            for owner in obj["metadata"].get("ownerReferences") or []:
                if owner.get("controller") and owner["kind"] == kind:
                    queue.add((obj["metadata"]["namespace"], owner["name"]))

        self[resource].on_change(changed)
