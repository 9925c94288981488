"""A single kubelet for all nodes, with one worker for each pod that is bound to a node."""

from __future__ import annotations

import asyncio
import logging
import shutil
from pathlib import Path
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.informer import Informer
from tiphys.local.kubelet.addresses import Addresses
from tiphys.local.kubelet.nodes import keep_registered, node_names
from tiphys.local.kubelet.pod import PodWorker
from tiphys.local.kubelet.policies import NetworkPolicies
from tiphys.local.kubelet.processes import kill_marked
from tiphys.local.kubelet.records import ContainerRecord
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)


class Kubelet:
    """Watches pods and runs those that are bound to the platform's nodes."""

    def __init__(self, kube: Kube, settings: Settings):
        self._kube, self._settings = kube, settings
        self._addresses = Addresses(settings)
        self._nodes = set(node_names(settings))
        self._pods = Informer(kube, "pods")
        self._workers: dict[str, PodWorker] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._ended: dict[str, asyncio.Event] = {}
        # Pods start only after leftover processes are killed, as a leftover could still use a pod's volume or address.
        self._started = False

    async def run(self) -> None:
        """Run the kubelet until cancelled. The pods' processes keep running after it exits."""
        self._pods.on_change(self._on_pod_change)
        background = [
            asyncio.create_task(self._pods.run()),
            asyncio.create_task(keep_registered(self._kube, self._settings)),
            asyncio.create_task(NetworkPolicies(self._kube, self._settings, self._pods, self._nodes).run()),
        ]
        try:
            await self._pods.synced()
            await self._remove_leftovers()
            self._started = True
            # Handle existing pods first, so that they reclaim their IP addresses before any are allocated to new pods.
            for pod in sorted(self._pods.objects.values(), key=self._is_new):
                self._on_pod_change("ADDED", pod)
            log.info("kubelet-started", extra={"nodes": len(self._nodes), "pods": len(self._workers)})
            await asyncio.gather(*background)
        finally:
            for task in [*background, *self._tasks.values()]:
                task.cancel()
            await asyncio.gather(*background, *self._tasks.values(), return_exceptions=True)

    def _on_pod_change(self, change: str, pod: dict[str, Any]) -> None:
        if not self._started:
            return
        uid = pod["metadata"]["uid"]
        worker = self._workers.get(uid)
        if change == "DELETED":
            if worker:
                worker.removed()
        elif worker:
            worker.update(pod)
        elif pod["spec"].get("nodeName") in self._nodes:
            self._start_worker(pod)

    def _is_new(self, pod: dict[str, Any]) -> bool:
        return not self._settings.pod_folder(pod["metadata"]["uid"]).exists()

    def _start_worker(self, pod: dict[str, Any]) -> None:
        uid = pod["metadata"]["uid"]
        try:
            worker = PodWorker(self._kube, self._settings, self._addresses, pod)
        except Exception:
            # Log the error and continue, so that one bad pod does not prevent other pods from running.
            log.exception("pod-rejected", extra={"pod": pod["metadata"]["name"], "uid": uid})
            return
        # Make the new pod wait for a terminating pod with the same name, because both use the same volumes.
        predecessors = [self._ended[other.uid] for other in self._workers.values() if other.key == worker.key]
        self._workers[uid] = worker
        self._ended[uid] = asyncio.Event()
        self._tasks[uid] = asyncio.create_task(self._run(worker, predecessors[-1] if predecessors else None))

    async def _run(self, worker: PodWorker, predecessor_ended: asyncio.Event | None) -> None:
        try:
            await worker.run(predecessor_ended)
        except Exception:
            log.exception("pod-worker-failed", extra={"pod": "/".join(worker.key), "uid": worker.uid})
        finally:
            self._ended.pop(worker.uid).set()
            self._addresses.release(worker.uid)
            del self._workers[worker.uid], self._tasks[worker.uid]

    async def _remove_leftovers(self) -> None:
        """Kill the processes and remove the directories of pods that were deleted while the kubelet was down."""
        folder = self._settings.home / "pods"
        uids = {pod["metadata"]["uid"] for pod in self._pods.objects.values()}
        for pod_folder in folder.iterdir() if folder.exists() else ():
            if pod_folder.is_dir() and pod_folder.name not in uids:
                await asyncio.to_thread(_remove, pod_folder)
                log.info("leftover-pod-removed", extra={"uid": pod_folder.name})


def _remove(folder: Path) -> None:
    for record in folder.glob("*.run.json"):
        container_id = ContainerRecord.load(record.with_name(record.name.removesuffix(".run.json"))).container_id
        while container_id and kill_marked({container_id}):
            pass
    shutil.rmtree(folder, ignore_errors=True)
