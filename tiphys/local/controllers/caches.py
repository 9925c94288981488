"""The informers that all controllers share, and the controllers' base class."""

import asyncio
import logging
from abc import ABC, abstractmethod
from contextlib import suppress
from typing import Any

from steps.clients.kube.api import Object
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import Conflict, NotFound
from tiphys.local.api.informer import Informer, Key, WorkQueue, key_of, reconcile_loop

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

    async def delete(self, resource: str, obj: Object) -> bool:
        """Delete an object by UID. Return False if it has already been deleted or replaced."""
        meta = obj["metadata"]
        try:
            await self.kube.delete(resource, meta["name"], meta["namespace"], uid=meta["uid"])
        except NotFound, Conflict:
            return False
        return True

    async def delete_pod(self, pod: Object, reason: str) -> bool:
        """Like `delete`, but also log the reason."""
        if deleted := await self.delete("pods", pod):
            log.info("pod-deleted", extra={"pod": pod["metadata"]["name"], "why": reason})
        return deleted

    async def write_status(self, resource: str, obj: Object, status: Object) -> None:
        """Replace an object's status if it has changed. If the cache is stale, the next watch event causes a retry."""
        if status != (obj.get("status") or {}):
            with suppress(Conflict, NotFound):
                await self.kube.replace(resource, {**obj, "status": status}, subresource="status")

    def enqueue_own(self, resource: str, queue: WorkQueue) -> None:
        """Enqueue an object's key whenever an object of type `resource` changes."""
        self[resource].on_change(lambda _, obj: queue.add(key_of(obj)))

    def enqueue_controllers(self, resource: str, kind: str, queue: WorkQueue) -> None:
        """Enqueue an object of type `kind` whenever a `resource` object that it controls changes."""

        def changed(_change: str, obj: dict[str, Any]) -> None:
            for owner in obj["metadata"].get("ownerReferences") or []:
                if owner.get("controller") and owner["kind"] == kind:
                    queue.add((obj["metadata"]["namespace"], owner["name"]))

        self[resource].on_change(changed)


class ResourceController(ABC):
    """A controller that reconciles each object of `resource` when it changes."""

    def __init__(self, caches: Caches, resource: str):
        self._caches = caches
        self._queue = WorkQueue()
        caches.enqueue_own(resource, self._queue)

    async def run(self) -> None:
        await reconcile_loop(self._queue, self._reconcile)

    @abstractmethod
    async def _reconcile(self, key: Key) -> float | None:
        """Reconcile one object. Return the seconds after which to do so again, or None."""
