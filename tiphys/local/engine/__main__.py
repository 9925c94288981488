"""Run the workflow engine: ``python -m tiphys.local.engine --home HOME``."""

import asyncio
import importlib
import logging
import sys
from pathlib import Path

from tiphys.local.api.client import Kube
from tiphys.local.api.informer import reconcile_loop
from tiphys.local.engine.controller import Engine
from tiphys.local.engine.cron import CronController
from tiphys.local.process.service import run_part
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

WORKERS = 64
"""Number of workflows reconciled concurrently. Each worker mostly waits for the API server."""


async def run(home: Path) -> int | None:
    async with Kube.from_home(home) as kube:
        await kube.wait_ready()
        engine = Engine(kube, Settings.load(home))
        cron = CronController(kube, engine.workflows)
        async with asyncio.TaskGroup() as group:
            for informer in [*engine.informers(), cron.crons]:
                group.create_task(informer.run())
            # boto3 is slow to import, so preload it to avoid delaying the first artifact upload.
            group.create_task(asyncio.to_thread(importlib.import_module, "boto3"))
            await engine.start()
            await cron.start()
            log.info("engine-started", extra={"workflows": len(engine.workflows.objects)})
            group.create_task(reconcile_loop(engine.queue, engine.reconcile, WORKERS))
            group.create_task(reconcile_loop(cron.queue, cron.reconcile, 4))
    return None


if __name__ == "__main__":
    sys.exit(run_part("engine", run))
