"""The scheduler, which binds pods to nodes."""

import asyncio
import logging
from typing import Any

from tiphys.local.api.errors import ApiError, Conflict, NotFound
from tiphys.local.api.informer import WorkQueue, reconcile_loop
from tiphys.local.api.objects import condition, is_deleted, is_finished, with_condition
from tiphys.local.controllers.caches import Caches
from tiphys.local.controllers.placement import Decision, place

log = logging.getLogger(__name__)


class Scheduler:
    """Schedules unbound pods, and retries unschedulable pods when nodes, claims or pods change."""

    def __init__(self, caches: Caches):
        self._caches = caches
        self._queue = WorkQueue()
        # `_assumed` holds the pods that have been bound to a node but still appear unscheduled in the cache.
        # The scheduler counts the pods in `_assumed`, so that it does not assign a burst of new pods to the same node.
        self._assumed: dict[str, dict[str, Any]] = {}
        self._unschedulable: set[tuple[str, str]] = set()
        self._event_tasks: set[asyncio.Task[None]] = set()
        caches["pods"].on_change(self._pod_changed)
        for resource in ("nodes", "persistentvolumeclaims"):
            caches[resource].on_change(self._cluster_changed)
        self._node_views: dict[str, Any] = {}

    async def run(self) -> None:
        await reconcile_loop(self._queue, self._schedule, workers=8)

    def _pod_changed(self, change: str, pod: dict[str, Any]) -> None:
        key = (pod["metadata"]["namespace"], pod["metadata"]["name"])
        if change == "DELETED":
            self._assumed.pop(pod["metadata"]["uid"], None)
            self._unschedulable.discard(key)
        if pod["spec"].get("nodeName"):
            self._assumed.pop(pod["metadata"]["uid"], None)
            if change == "DELETED" or is_finished(pod) or change == "ADDED":
                self._retry_unschedulable()
        elif change != "DELETED":
            self._queue.add(key)

    def _cluster_changed(self, change: str, obj: dict[str, Any]) -> None:
        if obj["kind"] == "Node":
            # Ignore node updates that are only heartbeats, because they do not affect scheduling.
            ready = condition(obj, "Ready").get("status")
            view = (change == "DELETED", ready, obj.get("spec"), obj["metadata"].get("labels"))
            if self._node_views.get(obj["metadata"]["name"]) == view:
                return
            self._node_views[obj["metadata"]["name"]] = view
        self._retry_unschedulable()

    def _retry_unschedulable(self) -> None:
        for key in self._unschedulable:
            self._queue.add(key)

    async def _schedule(self, key: tuple[str, str]) -> None:
        pod = self._caches.find("pods", *key)
        if pod is None or pod["spec"].get("nodeName") or is_finished(pod) or is_deleted(pod):
            self._unschedulable.discard(key)
            return
        if pod["metadata"]["uid"] in self._assumed or pod["spec"].get("schedulingGates"):
            return
        decision = self._decide(pod)
        if decision.node is None:
            self._unschedulable.add(key)
            await self._report_unschedulable(pod, decision.message)
            return
        self._unschedulable.discard(key)
        uid = pod["metadata"]["uid"]
        bound = {**pod, "spec": {**pod["spec"], "nodeName": decision.node}}
        self._assumed[uid] = bound
        try:
            patch = {"metadata": {"uid": uid}, "spec": {"nodeName": decision.node}}
            await self._caches.kube.patch("pods", key[1], patch, key[0])
        except NotFound:
            self._assumed.pop(uid, None)
            return
        except ApiError:
            self._assumed.pop(uid, None)
            raise
        message = f"Successfully assigned {'/'.join(key)} to {decision.node}"
        self._record_event(pod, "Scheduled", message, "Normal")

    def _decide(self, pod: dict[str, Any]) -> Decision:
        namespace = pod["metadata"]["namespace"]
        bound = [other for other in self._caches["pods"].objects.values() if other["spec"].get("nodeName")]
        bound_uids = {other["metadata"]["uid"] for other in bound}
        bound += [other for uid, other in self._assumed.items() if uid not in bound_uids]
        claims = {
            claim["metadata"]["name"]: claim for claim in self._caches.within("persistentvolumeclaims", namespace)
        }
        return place(pod, list(self._caches["nodes"].objects.values()), bound, claims)

    async def _report_unschedulable(self, pod: dict[str, Any], message: str) -> None:
        old = condition(pod, "PodScheduled")
        if old.get("status") == "False" and old.get("message") == message:
            return
        status = dict(pod.get("status") or {})
        conditions = with_condition(
            list(status.get("conditions") or []), "PodScheduled", False, "Unschedulable", message
        )
        try:
            updated = {**pod, "status": {**status, "conditions": conditions}}
            await self._caches.kube.replace("pods", updated, subresource="status")
        except Conflict, NotFound:
            return  # The cache is stale. The next watch event will requeue this pod.
        self._record_event(pod, "FailedScheduling", message, "Warning")

    def _record_event(self, pod: dict[str, Any], reason: str, message: str, kind: str) -> None:
        involved_object = {"apiVersion": "v1", "kind": "Pod", **pod}
        task = asyncio.create_task(self._caches.kube.event(involved_object, reason, message, kind, "scheduler"))
        self._event_tasks.add(task)
        task.add_done_callback(self._event_tasks.discard)
