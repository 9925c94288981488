"""Runs all controllers of the platform in one process."""

import asyncio
import logging
from typing import Protocol

from tiphys.local.api.client import Kube
from tiphys.local.controllers.caches import Caches
from tiphys.local.controllers.claims import ClaimController
from tiphys.local.controllers.deployment import DeploymentController
from tiphys.local.controllers.disruption import DisruptionController
from tiphys.local.controllers.endpoints import EndpointsController
from tiphys.local.controllers.job import JobController
from tiphys.local.controllers.replicaset import ReplicaSetController
from tiphys.local.controllers.scheduler import Scheduler
from tiphys.local.controllers.statefulset import StatefulSetController
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)


class Controller(Protocol):
    """A control loop that reconciles one kind of object."""

    async def run(self) -> None:
        """Reconcile objects until cancelled."""


async def run_controllers(kube: Kube, settings: Settings) -> None:
    caches = Caches(kube)
    controllers: list[Controller] = [
        Scheduler(caches),
        ClaimController(caches, settings),
        StatefulSetController(caches),
        ReplicaSetController(caches),
        DeploymentController(caches),
        JobController(caches),
        DisruptionController(caches),
        EndpointsController(caches),
    ]
    async with asyncio.TaskGroup() as group:
        group.create_task(caches.run())
        # Wait for the caches to sync, so that the controllers do not create duplicates of existing objects.
        await caches.synced()
        log.info("controllers-started", extra={"controllers": len(controllers)})
        for controller in controllers:
            group.create_task(controller.run())
