"""Entry point of the local operator: ``python -m tiphys.local.operator --home HOME``."""

import asyncio
import logging
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.informer import Informer
from tiphys.local.innodbcluster import names
from tiphys.local.operator.backups import BackupController
from tiphys.local.operator.cluster import ClusterController
from tiphys.local.operator.context import SharedContext
from tiphys.local.operator.router_pods import RouterPodController
from tiphys.local.process.files import try_lock
from tiphys.local.process.pace import Pace
from tiphys.local.process.service import RESTARTS, run_part
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)
# Silence the MySQL driver, which logs the name of its authentication plugin at every login.
logging.getLogger("mysql.connector").setLevel(logging.WARNING)


class Operator:
    """Runs one controller per InnoDBCluster, plus the controllers for Router pods and MySQLBackups."""

    def __init__(self, shared: SharedContext, backups: Informer):
        self._shared, self._backups = shared, backups
        self._clusters: dict[tuple[str, str], tuple[ClusterController, asyncio.Task[None]]] = {}

    async def run(self) -> None:
        shared = self._shared
        shared.clusters.on_change(self._cluster_changed)
        shared.pods.on_change(self._pod_changed)
        routers = RouterPodController(shared.kube, shared.pods)
        watches = [asyncio.create_task(shared.pods.run())]
        # Load the pods before the clusters, so that a controller does not mistake an empty cache for missing pods.
        await shared.pods.synced()
        watches.append(asyncio.create_task(shared.clusters.run()))
        watches.append(asyncio.create_task(self._backups.run()))
        watches.append(asyncio.create_task(routers.run()))
        watches.append(asyncio.create_task(BackupController(shared.kube, self._backups, shared.pods).run()))
        try:
            await asyncio.gather(*watches)
        finally:
            tasks = [*watches, *(task for _, task in self._clusters.values())]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def _cluster_changed(self, change: str, obj: dict[str, Any]) -> None:
        key = (obj["metadata"]["namespace"], obj["metadata"]["name"])
        if key in self._clusters:
            cluster, task = self._clusters[key]
            if change != "DELETED" and not task.done():
                cluster.wake.set()
                return
            task.cancel()
            del self._clusters[key]
        if change != "DELETED":
            cluster = ClusterController(self._shared, *key)
            self._clusters[key] = (cluster, asyncio.create_task(cluster.run()))

    def _pod_changed(self, _change: str, pod: dict[str, Any]) -> None:
        meta = pod["metadata"]
        found = self._clusters.get((meta["namespace"], meta["labels"][names.LABEL_CLUSTER]))
        if found:
            found[0].wake.set()


async def serve(kube: Kube, pace: Pace, *, is_first_process: bool = False) -> None:
    await kube.wait_ready()
    pods = Informer(kube, "pods", labels=names.LABEL_CLUSTER)
    clusters = Informer(kube, "innodbclusters")
    with ThreadPoolExecutor(64, "sql") as threads:
        shared = SharedContext(kube, clusters, pods, threads, pace, is_first_process)
        await Operator(shared, Informer(kube, "mysqlbackups")).run()


async def run(home: Path) -> int:
    """Run the operator for the platform in `home` until cancelled. A lock prevents a second instance."""
    home.mkdir(parents=True, exist_ok=True, mode=0o700)
    lock = try_lock(home / "operator.lock")
    if lock is None:
        text = "another operator is already running for this platform, and a second one could bootstrap a second group"
        log.error("operator-refused", extra={"text": text, "home": str(home)})
        return 1
    try:
        async with Kube.from_home(home) as kube:
            restarts = int(os.environ.get(RESTARTS, 0))
            await serve(kube, Settings.load(home).waits, is_first_process=not restarts)
    finally:
        os.close(lock)
    return 0


if __name__ == "__main__":
    sys.exit(run_part("operator", run))
