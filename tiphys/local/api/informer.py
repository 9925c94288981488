"""Informer and work queue for the platform's controllers.

The design follows Kubernetes' client-go. An informer keeps a cache current with list and watch, and each change adds
a key to a queue. Workers take keys from the queue and reconcile the corresponding objects from the cache.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError, Gone, Unreachable

log = logging.getLogger(__name__)

Key = tuple[str, str]
"""An object's namespace and name. The namespace is empty for a cluster-scoped object."""


def key_of(obj: dict[str, Any]) -> Key:
    """Return the namespace and name of an object."""
    meta = obj["metadata"]
    return meta.get("namespace", ""), meta["name"]


class Informer:
    """A cache of one resource type, kept current with list and watch. Treat `objects` as read-only."""

    def __init__(self, kube: Kube, resource: str, namespace: str | None = None, labels: str | None = None):
        self.objects: dict[Key, dict[str, Any]] = {}
        self._kube = kube
        self._resource = resource
        self._namespace = namespace
        self._labels = labels
        self._callbacks: list[Callable[[str, dict[str, Any]], None]] = []
        self._synced = asyncio.Event()

    def on_change(self, callback: Callable[[str, dict[str, Any]], None]) -> None:
        """Register `callback(type, object)` for every change. The type is ADDED, MODIFIED or DELETED.

        If the informer has to list again, it reports the differences between the cached state and the new state.
        """
        self._callbacks.append(callback)

    async def synced(self) -> None:
        """Wait until the initial list has been loaded into the cache."""
        await self._synced.wait()

    async def run(self) -> None:
        """Keep the cache current until cancelled, retrying while the API server is unavailable."""
        version: str | None = None
        delay = 0.05
        while True:
            try:
                if version is None:
                    version = await self._relist()
                    delay = 0.05
                async for event in self._kube.watch(
                    self._resource, self._namespace, self._labels, resource_version=version
                ):
                    delay = 0.05
                    version = event["object"]["metadata"]["resourceVersion"]
                    if event["type"] != "BOOKMARK":
                        self._apply(event["type"], event["object"])
            except Gone:
                version = None
            except Unreachable as error:
                log.info("watch-interrupted", extra={"resource": self._resource, "error": error.message})
                await asyncio.sleep(delay)
                delay = min(delay * 2, 2.0)
            except ApiError as error:
                log.warning("watch-refused", extra={"resource": self._resource, "error": str(error)})
                version = None
                await asyncio.sleep(delay)
                delay = min(delay * 2, 5.0)

    async def _relist(self) -> str:
        page = await self._kube.list_page(self._resource, self._namespace, self._labels)
        listed = {key_of(item): item for item in page["items"]}
        for key in [key for key in self.objects if key not in listed]:
            self._apply("DELETED", self.objects[key])
        for item in listed.values():
            self._apply("ADDED", item)
        self._synced.set()
        version: str = page["metadata"]["resourceVersion"]
        return version

    def _apply(self, change: str, obj: dict[str, Any]) -> None:
        key = key_of(obj)
        old = self.objects.get(key)
        if change == "DELETED":
            if old is None:
                return
            del self.objects[key]
        else:
            if old and old["metadata"]["resourceVersion"] == obj["metadata"]["resourceVersion"]:
                return
            change = "MODIFIED" if old else "ADDED"
            if old and old["metadata"]["uid"] != obj["metadata"]["uid"]:
                # The object was deleted and recreated while the watch was down, so report DELETED and then ADDED.
                self._notify("DELETED", old)
                change = "ADDED"
            self.objects[key] = obj
        self._notify(change, obj)

    def _notify(self, change: str, obj: dict[str, Any]) -> None:
        for callback in self._callbacks:
            try:
                callback(change, obj)
            except Exception:
                log.exception("callback-failed", extra={"resource": self._resource, "change": change})


class WorkQueue:
    """A deduplicating work queue with retry backoff. A key is never processed by two workers at once."""

    FIRST_RETRY = 0.05
    LONGEST_RETRY = 30.0

    def __init__(self) -> None:
        self._waiting: deque[Key] = deque()
        self._queued: set[Key] = set()
        self._busy: set[Key] = set()
        self._repeat: set[Key] = set()
        self._failures: dict[Key, int] = {}
        self._timers: dict[Key, asyncio.TimerHandle] = {}
        self._changed = asyncio.Event()

    def add(self, key: Key) -> None:
        """Enqueue a key. If a worker is already processing the key, it is enqueued after the worker finishes."""
        if key in self._busy:
            self._repeat.add(key)
        elif key not in self._queued:
            self._queued.add(key)
            self._waiting.append(key)
            self._changed.set()

    def add_after(self, key: Key, seconds: float) -> None:
        """Enqueue a key after a delay. If the key is scheduled more than once, the earliest time applies."""
        loop = asyncio.get_running_loop()
        old = self._timers.get(key)
        if old is not None:
            if old.when() <= loop.time() + seconds:
                return
            old.cancel()
        self._timers[key] = loop.call_later(seconds, self._due, key)

    def retry(self, key: Key) -> float:
        """Requeue a key after a failure and return the delay in seconds, which doubles with each failure."""
        failures = self._failures.get(key, 0)
        self._failures[key] = failures + 1
        delay = min(self.FIRST_RETRY * float(2 ** min(failures, 20)), self.LONGEST_RETRY)
        self.add_after(key, delay)
        return delay

    def forget(self, key: Key) -> None:
        """Reset the retry backoff of a key."""
        self._failures.pop(key, None)

    async def get(self) -> Key:
        """Wait for the next key and return it. The caller must call `done` after processing it."""
        while not self._waiting:
            self._changed.clear()
            await self._changed.wait()
        key = self._waiting.popleft()
        self._queued.discard(key)
        self._busy.add(key)
        return key

    def done(self, key: Key) -> None:
        """Record that a worker has finished with a queued key, whether or not processing succeeded."""
        self._busy.discard(key)
        if key in self._repeat:
            self._repeat.discard(key)
            self.add(key)

    def _due(self, key: Key) -> None:
        self._timers.pop(key, None)
        self.add(key)


Handler = Callable[[Key], Awaitable[float | None]]
"""Function that reconciles one key and returns the requeue delay in seconds, or None."""


async def reconcile_loop(queue: WorkQueue, handler: Handler, workers: int = 4) -> None:
    """Process the queue until cancelled.

    If the handler raises an exception, the exception is logged and the key is retried later.

    Up to `workers` distinct keys are processed concurrently.
    """

    async def work() -> None:
        while True:
            key = await queue.get()
            try:
                requeue_after = await handler(key)
                queue.forget(key)
                if requeue_after is not None:
                    queue.add_after(key, requeue_after)
            except ApiError as error:
                delay = queue.retry(key)
                log.info("reconcile-delayed", extra={"key": "/".join(key), "pause": delay, "error": str(error)})
            except Exception:
                delay = queue.retry(key)
                log.exception("reconcile-failed", extra={"key": "/".join(key), "pause": delay})
            finally:
                queue.done(key)

    tasks = [asyncio.create_task(work()) for _ in range(workers)]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()
        for task in tasks:
            with suppress(asyncio.CancelledError, Exception):
                await task
