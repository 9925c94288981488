"""Maintain one listener per Service address as Services and Endpoints change."""

import asyncio
import logging
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.informer import Informer, Key, WorkQueue, key_of, reconcile_loop
from tiphys.local.proxy.forward import Listener
from tiphys.local.proxy.routes import Address, routes

log = logging.getLogger(__name__)

RETRY_SECONDS = 1.0


class ServiceProxy:
    def __init__(self, kube: Kube):
        self._services = Informer(kube, "services")
        self._endpoints = Informer(kube, "endpoints")
        self._listeners: dict[Key, dict[Address, Listener]] = {}
        self._queue = WorkQueue()

    async def run(self) -> None:
        for informer in (self._services, self._endpoints):
            informer.on_change(self._changed)
        async with asyncio.TaskGroup() as group:
            group.create_task(self._services.run())
            group.create_task(self._endpoints.run())
            await self._services.synced()
            await self._endpoints.synced()
            log.info("proxy-started", extra={"services": len(self._services.objects)})
            # Use a single worker, so that a reassigned address is released before its new Service listens on it.
            group.create_task(reconcile_loop(self._queue, self._reconcile, workers=1))

    def _changed(self, _change: str, obj: dict[str, Any]) -> None:
        self._queue.add(key_of(obj))

    async def _reconcile(self, key: Key) -> float | None:
        service = self._services.objects.get(key)
        desired = routes(service, self._endpoints.objects.get(key)) if service else {}
        listeners = self._listeners.setdefault(key, {})
        for address in [address for address in listeners if address not in desired]:
            listeners.pop(address).close()
        failed = False
        for address, targets in desired.items():
            listener = listeners.setdefault(address, Listener(address))
            try:
                await listener.set_targets(targets)
            except OSError as error:
                failed = True
                details = {"service": "/".join(key), "address": f"{address[0]}:{address[1]}", "error": str(error)}
                log.warning("service-listen-failed", extra=details)
        if not listeners:
            del self._listeners[key]
        return RETRY_SECONDS if failed else None
