"""Run the gateway for webhooks, calendars and watches: ``python -m tiphys.local.events --home HOME``."""

import asyncio
import logging
import sys
from pathlib import Path

from aiohttp import web

from tiphys.local.api.client import Kube
from tiphys.local.events import http
from tiphys.local.events.calendar_source import CalendarSource
from tiphys.local.events.gateway import Gateway
from tiphys.local.events.resource_source import ResourceSource
from tiphys.local.events.routes import Directory
from tiphys.local.events.store import Store
from tiphys.local.events.worker import Worker
from tiphys.local.process.service import run_part
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

HOST = "127.0.0.1"
API_SECONDS = 300.0
"""How long to wait for the API server at startup. Later outages are retried indefinitely."""


async def run(home: Path) -> None:
    settings = Settings.load(home)
    home.mkdir(parents=True, exist_ok=True, mode=0o700)
    async with Kube.from_home(home) as kube:
        await kube.wait_ready(API_SECONDS)
        store = Store(home / "events.sqlite")
        directory, worker = Directory(kube), Worker(kube, store)
        async with asyncio.TaskGroup() as tasks:
            for informer in directory.informers:
                tasks.create_task(informer.run())
            for informer in directory.informers:
                await informer.synced()
            tasks.create_task(worker.run())
            tasks.create_task(CalendarSource(kube, directory, store, worker).run())
            tasks.create_task(ResourceSource(kube, directory, store, worker).run())
            gateway = Gateway(kube, directory, store, worker)
            runner = http.runner(gateway.handle, access_log=None, auto_decompress=False)
            await runner.setup()
            try:
                # Use the platform's webhook port, not the EventSource's, so that several platforms can share a machine.
                await web.TCPSite(runner, HOST, settings.webhook_port, backlog=1024).start()
                log.info("gateway-started", extra={"url": f"http://{HOST}:{settings.webhook_port}"})
                await asyncio.Event().wait()
            finally:
                await runner.cleanup()
                await store.close()


def main() -> None:
    sys.exit(run_part("gateway", run))


if __name__ == "__main__":
    main()
