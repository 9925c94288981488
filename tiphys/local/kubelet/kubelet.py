"""A single kubelet for all nodes, with one worker for each pod that is bound to a node."""

import asyncio
import logging
import shutil
from pathlib import Path
from typing import Any

from tiphys.local.api.client import Kube
from tiphys.local.api.informer import Informer, Key, WorkQueue, key_of, reconcile_loop
from tiphys.local.kubelet import node_loss
from tiphys.local.kubelet.addresses import Addresses
from tiphys.local.kubelet.nodes import keep_registered, node_names
from tiphys.local.kubelet.pod import PodWorker
from tiphys.local.kubelet.policies import NetworkPolicies
from tiphys.local.kubelet.processes import kill_marked
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

_CATCH_UP_SECONDS = 5.0
"""Time for which the processes of a node that has returned run before its kubelet acts."""


class Kubelet:
    """Watches pods and runs those that are bound to the platform's nodes."""

    def __init__(self, kube: Kube, settings: Settings):
        self._kube, self._settings = kube, settings
        self._addresses = Addresses(settings)
        self._nodes = set(node_names(settings))
        self._pods = Informer(kube, "pods")
        self._node_cache = Informer(kube, "nodes")
        self._silent = set(node_loss.frozen_pods(settings.home).values())
        self._frozen: set[str] = set()
        self._workers: dict[str, PodWorker] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._ended: dict[str, asyncio.Event] = {}
        # Pods start only after leftover processes are killed, as a leftover could still use a pod's volume or address.
        self._started = False

    async def run(self) -> None:
        """Run the kubelet until cancelled. The pods' processes keep running after it exits."""
        self._pods.on_change(self._on_pod_change)
        changed_nodes = WorkQueue()
        self._node_cache.on_change(lambda _, node: changed_nodes.add(key_of(node)))
        background = [
            asyncio.create_task(self._node_cache.run()),
            asyncio.create_task(self._pods.run()),
            asyncio.create_task(keep_registered(self._kube, self._settings, self._silent)),
            asyncio.create_task(NetworkPolicies(self._kube, self._settings, self._pods, self._nodes).run()),
        ]
        try:
            await self._pods.synced()
            await self._node_cache.synced()
            self._silent.update(key[1] for key, node in self._node_cache.objects.items() if node_loss.lost_at(node))
            await self._remove_leftovers()
            self._started = True
            # Handle existing pods first, so that they reclaim their IP addresses before any are allocated to new pods.
            for pod in sorted(self._pods.objects.values(), key=self._is_new):
                self._on_pod_change("ADDED", pod)
            background.append(asyncio.create_task(reconcile_loop(changed_nodes, self._follow_loss)))
            log.info("kubelet-started", extra={"nodes": len(self._nodes), "pods": len(self._workers)})
            await asyncio.gather(*background)
        finally:
            for task in [*background, *self._tasks.values()]:
                task.cancel()
            await asyncio.gather(*background, *self._tasks.values(), return_exceptions=True)

    async def _follow_loss(self, key: Key) -> float | None:
        name = key[1]
        node = self._node_cache.objects.get(key)
        if node and (since := node_loss.lost_at(node)):
            if name not in self._frozen:
                await self._lose(name)
            await node_loss.mark_lost(self._kube, node, self._pods_on(name), since)
            return 1.0
        if node and name in self._silent:
            await node_loss.set_taints(self._kube, node, ())
            await self._bring_back(name)
        return None

    async def _lose(self, node: str) -> None:
        """Leave a node's pods as an exiting kubelet does, and freeze them."""
        self._silent.add(node)
        await asyncio.sleep(0)  # A task that is cancelled before its start would not remove its worker.
        uids = [pod["metadata"]["uid"] for pod in self._pods_on(node)]
        while cancelled := [task for uid, task in self._tasks.items() if uid in uids and task.cancel()]:
            await asyncio.wait(cancelled, timeout=1.0)
        for uid in uids:
            await asyncio.to_thread(node_loss.freeze, self._settings.pod_folder(uid), node)
        self._frozen.add(node)

    async def _bring_back(self, node: str) -> None:
        self._frozen.discard(node)
        folders = [folder for folder, host in node_loss.frozen_pods(self._settings.home).items() if host == node]
        for folder in folders:
            await asyncio.to_thread(node_loss.thaw, folder)
        await asyncio.sleep(_CATCH_UP_SECONDS)
        for folder in folders:
            (folder / node_loss.FROZEN).unlink()
        await self._remove_leftovers()
        self._silent.discard(node)
        for pod in sorted(self._pods_on(node), key=self._is_new):
            self._on_pod_change("ADDED", pod)

    def _pods_on(self, node: str) -> list[dict[str, Any]]:
        return [pod for pod in self._pods.objects.values() if pod["spec"].get("nodeName") == node]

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
        elif pod["spec"].get("nodeName") in self._nodes - self._silent:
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
        uids.update(self._workers, (frozen.name for frozen in node_loss.frozen_pods(self._settings.home)))
        for pod_folder in folder.iterdir() if folder.exists() else ():
            if pod_folder.is_dir() and pod_folder.name not in uids:
                await asyncio.to_thread(_remove, pod_folder)
                log.info("leftover-pod-removed", extra={"uid": pod_folder.name})


def _remove(folder: Path) -> None:
    while kill_marked(node_loss.container_ids(folder)):
        pass
    shutil.rmtree(folder, ignore_errors=True)
