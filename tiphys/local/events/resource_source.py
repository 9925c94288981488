"""Runs the resource watches of EventSources, emitting the same events as Argo Events.

See pkg/eventsources/sources/resource/start.go in argo-events. As in Argo Events, changes that occur while the gateway
is down are lost.
"""

import asyncio
import logging

from steps.clients.kube.api import Object
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.api.informer import Informer, Key, key_of
from tiphys.local.events.routes import Directory, Watch
from tiphys.local.events.store import Store, StoreError
from tiphys.local.events.triggers import EventIgnored, EventRefused, trigger_patches, trigger_workflows
from tiphys.local.events.worker import Worker

log = logging.getLogger(__name__)

EVENT_TYPES = {"ADDED": "ADD", "MODIFIED": "UPDATE", "DELETED": "DELETE"}
"""The name that Argo Events uses for each type of change."""


def resource_event(change: str, obj: Object, old: Object | None) -> Object:
    """Return the event payload for a pod change. `oldBody` is set only for an UPDATE."""
    body = {"body": obj, "oldBody": old if change == "UPDATE" else None}
    return {"type": change, **body, "group": "", "version": "v1", "resource": "pods"}


class ResourceSource:
    """Runs the resource event sources, each in its own task."""

    def __init__(self, kube: Kube, directory: Directory, store: Store, worker: Worker):
        self._kube = kube
        self._directory = directory
        self._store = store
        self._worker = worker

    async def run(self) -> None:
        running: dict[Watch, asyncio.Task[None]] = {}
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._directory.watches_changed.clear()
                for watch in running.keys() - self._directory.watches:
                    running.pop(watch).cancel()
                for watch in self._directory.watches - running.keys():
                    running[watch] = tasks.create_task(self._run_watch(watch))
                await self._directory.watches_changed.wait()

    async def _run_watch(self, watch: Watch) -> None:
        informer = Informer(self._kube, "pods", watch.watched_namespace or None, watch.labels or None)
        changes: asyncio.Queue[tuple[str, Object]] = asyncio.Queue()
        informer.on_change(lambda change, obj: changes.put_nowait((EVENT_TYPES[change], obj)))
        known: dict[Key, Object] = {}
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(informer.run())
            await informer.synced()
            log.info("watch-started", extra={"source": watch.source, "watch": watch.event})
            while True:
                change, obj = await changes.get()
                old = known.pop(key_of(obj), None)
                if change != "DELETE":
                    known[key_of(obj)] = obj
                if change in watch.event_types:
                    await self._trigger(watch, resource_event(change, obj, old))

    async def _trigger(self, watch: Watch, event: Object) -> None:
        sensors = self._directory.sensors(watch.namespace)
        try:
            patches = trigger_patches(sensors, watch.source, watch.event, event)
            for patch in patches:
                meta = patch["metadata"]
                await self._kube.patch("configmaps", meta["name"], {"data": patch.get("data")}, meta["namespace"])
            for item in [] if patches else trigger_workflows(sensors, watch.source, watch.event, event):
                accepted = await self._store.accept(item.workflow, item.dead_letter, item.delivery)
                log.info("workflow-accepted", extra={"workflow": accepted.name, "watch": watch.event})
                self._worker.wake()
        except EventIgnored:
            pass
        except (ApiError, EventRefused, StoreError) as error:
            log.warning("watch-event-lost", extra={"watch": watch.event, "error": str(error)})
