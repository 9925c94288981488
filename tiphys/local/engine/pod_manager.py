"""Management of workflow pods: indexing, creation, termination and output collection."""

import asyncio
import logging
from collections.abc import Callable
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.pods import has_condition
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, ApiError, NotFound, Unreachable
from tiphys.local.api.informer import Informer, Key
from tiphys.local.engine.artifacts import collect
from tiphys.local.engine.model import (
    COMPLETED_LABEL,
    NODE_ID,
    POD_FINALIZER,
    WORKFLOW_LABEL,
    PodOutputs,
    PodView,
    fulfilled,
)
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)


class PodManager:
    """Performs all pod operations for the engine."""

    def __init__(self, kube: Kube, settings: Settings, changed: Callable[[Key], None]) -> None:
        """Create the pod manager. `changed` is called with a workflow's key whenever one of its pods changes."""
        self.kube, self.settings = kube, settings
        self.informer = Informer(kube, "pods", labels=WORKFLOW_LABEL)
        self._changed = changed
        self._pods_of: dict[Key, dict[str, Object]] = {}
        self._collected: dict[str, PodOutputs] = {}
        self._collecting: dict[str, asyncio.Task[None]] = {}
        self._blocked_reasons: dict[str, str] = {}
        self._refused: dict[Key, dict[str, PodView]] = {}
        self.informer.on_change(self._changed_pod)

    def _changed_pod(self, change: str, pod: Object) -> None:
        meta = pod["metadata"]
        key = (meta["namespace"], meta["labels"][WORKFLOW_LABEL])
        node = (meta.get("annotations") or {}).get(NODE_ID)
        if node is None:
            return
        if change == "DELETED":
            if self._pods_of.get(key, {}).get(node, pod)["metadata"]["uid"] == meta["uid"]:
                self._pods_of.get(key, {}).pop(node, None)
            if not self._pods_of.get(key, True):
                del self._pods_of[key]
            self._collected.pop(meta["uid"], None)
        else:
            self._pods_of.setdefault(key, {})[node] = pod
        self._changed(key)

    def views(self, key: Key, uid: str) -> dict[str, PodView]:
        """Return the workflow's pods by node ID, and start collecting the outputs of finished pods."""
        views = dict(self._refused.get(key, {}))
        for node, pod in self._pods_of.get(key, {}).items():
            meta = pod["metadata"]
            if all(owner["uid"] != uid for owner in meta.get("ownerReferences") or []):
                continue  # Skip a pod that belongs to an earlier workflow with the same name.
            view = views[node] = PodView(pod)
            if not view.finished:
                continue
            if POD_FINALIZER not in (meta.get("finalizers") or []):
                view.collected = PodOutputs()
            elif meta["uid"] in self._collected:
                view.collected = self._collected[meta["uid"]]
            elif meta["uid"] not in self._collecting:
                self._collecting[meta["uid"]] = asyncio.create_task(self._collect(key, pod))
            view.blocked_reason = self._blocked_reasons.get(meta["uid"], "")
        return views

    async def _collect(self, key: Key, pod: Object) -> None:
        uid = pod["metadata"]["uid"]

        def report_wait(message: str) -> None:
            self._blocked_reasons[uid] = message
            self._changed(key)

        try:
            self._collected[uid] = await collect(self.kube, pod, self.settings.pod_folder(uid), report_wait)
        except Exception as error:
            log.exception("output-collection-failed", extra={"pod": pod["metadata"]["name"]})
            self._collected[uid] = PodOutputs(problem=f"the outputs could not be collected: {error}")
        finally:
            del self._collecting[uid]
            self._blocked_reasons.pop(uid, None)
            self._changed(key)

    async def create(self, key: Key, pod: Object) -> None:
        """Create a pod unless it already exists. If the API server rejects it, record it as a failed pod.

        Raises:
            AlreadyExists: A pod of an earlier workflow has the same name. Retry later.
            Unreachable: The API server did not respond. Retry later.
        """
        name, node = pod["metadata"]["name"], pod["metadata"]["annotations"][NODE_ID]
        try:
            await self.kube.create("pods", pod)
        except AlreadyExists:
            existing = await self.kube.get("pods", name, key[0])
            owners = {owner["uid"] for owner in existing["metadata"].get("ownerReferences") or []}
            if pod["metadata"]["ownerReferences"][0]["uid"] not in owners:
                log.info("pod-creation-delayed", extra={"pod": name})
                raise
        except Unreachable:
            raise
        except ApiError as error:
            log.warning("pod-refused", extra={"pod": name, "error": str(error)})
            state = {"waiting": {"reason": error.reason, "message": error.message}}
            status = {"phase": "Failed", "containerStatuses": [{"name": "main", "state": state}]}
            refused = PodView({**pod, "status": status}, PodOutputs())
            self._refused.setdefault(key, {})[node] = refused
            self._changed(key)

    async def stop(self, key: Key, name: str) -> None:
        """Stop a pod.

        An unscheduled pod is deleted. For a scheduled pod, `activeDeadlineSeconds` is set to 1, which makes the kubelet
        terminate it gracefully. As in Argo, that pod and its logs are kept.
        """
        pod = next((pod for pod in self._pods_of.get(key, {}).values() if pod["metadata"]["name"] == name), None)
        try:
            if pod is None or not pod["spec"].get("nodeName"):
                await self.kube.delete("pods", name, key[0])
            elif pod["spec"].get("activeDeadlineSeconds") != 1:
                await self.kube.patch("pods", name, {"spec": {"activeDeadlineSeconds": 1}}, key[0])
        except NotFound:
            return

    async def remove_finalizers(self, views: dict[str, PodView], workflow: Object) -> None:
        """Remove the finalizer from pods whose results have been recorded in the workflow status."""
        nodes = workflow["status"].get("nodes") or {}
        finished = [
            view.pod
            for node, view in views.items()
            if view.collected is not None and node in nodes and fulfilled(nodes[node])
        ]
        finished += [view.pod for view in views.values() if await self._is_abandoned(view)]
        await asyncio.gather(*(self._release(pod) for pod in finished))

    async def _is_abandoned(self, view: PodView) -> bool:
        """Return whether a deleted pod is on a lost node. By default, Argo has no finalizer that would keep it."""
        if view.finished or not view.deleted:
            return False
        with suppress(NotFound):
            return not has_condition(await self.kube.get("nodes", view.pod["spec"]["nodeName"]), "Ready")
        return True

    async def _release(self, pod: Object) -> None:
        meta = pod["metadata"]
        finalizers = meta.get("finalizers") or []
        if POD_FINALIZER not in finalizers:
            return
        remaining = [name for name in finalizers if name != POD_FINALIZER]
        patch = {"metadata": {"finalizers": remaining or None, "labels": {COMPLETED_LABEL: "true"}}}
        try:
            await self.kube.patch("pods", meta["name"], patch, meta["namespace"])
        except NotFound:
            return

    async def clear(self, key: Key, successor_uid: str) -> bool:
        """Delete the pods of a deleted workflow, and remove the finalizer from each pod that has finished.

        Args:
            successor_uid: UID of a newer workflow with the same name, or an empty string if there is none.

        Returns:
            Whether all pods of the deleted workflow have finished.
        """
        self._refused.pop(key, None)
        pods = [
            pod
            for pod in self._pods_of.get(key, {}).values()
            if all(owner["uid"] != successor_uid for owner in pod["metadata"].get("ownerReferences") or [])
        ]
        for pod in pods:
            if not pod["metadata"].get("deletionTimestamp"):
                with suppress(NotFound):
                    await self.kube.delete("pods", pod["metadata"]["name"], key[0])
        finished = [pod for pod in pods if PodView(pod).finished or await self._is_abandoned(PodView(pod))]
        await asyncio.gather(*(self._release(pod) for pod in finished))
        return len(finished) == len(pods)

    def forget(self, key: Key) -> None:
        """Forget which of a workflow's pods the API server rejected. Call this when the workflow has completed."""
        self._refused.pop(key, None)
