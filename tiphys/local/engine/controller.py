"""The workflow controller, which watches workflows, pods and templates and applies the results of `advance`.

Each reconciliation first writes the workflow, then creates its pods, and finally releases locks and pod finalizers.
This order lets the engine recover from being killed at any point:

- A node that was written without its pod gets the pod after the restart. Pod names are deterministic, so AlreadyExists
  means that the pod was created earlier.
- A finalizer keeps each pod until its result has been written to the workflow.
- A lock is always recorded before a step that relies on it starts.
"""

import asyncio
import logging
from collections import defaultdict
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from steps.clients.kube.api import Object
from steps.core.timestamps import format_time, require_time
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import Conflict, Invalid, NotFound
from tiphys.local.api.informer import Informer, Key, WorkQueue, key_of
from tiphys.local.api.objects import version_of
from tiphys.local.engine.locks import Locks
from tiphys.local.engine.model import COMPLETED_LABEL, PHASE_LABEL, PodView, SpecError, any_int
from tiphys.local.engine.operate import ENDED, Outcome, advance
from tiphys.local.engine.pod_manager import PodManager
from tiphys.local.engine.spec import Lookup
from tiphys.local.process.settings import Settings

log = logging.getLogger(__name__)

TEMPLATE_RESOURCES = {
    "WorkflowTemplate": "workflowtemplates",
    "ClusterWorkflowTemplate": "clusterworkflowtemplates",
    "ConfigMap": "configmaps",
}

REPOSITORIES = "artifact-repositories"
"""Name of the ConfigMap that defines the artifact repositories.

This ConfigMap is optional, so the engine does not query the API server if it is missing from the cache.
"""


class Engine:
    """Runs all workflows that are stored in the API server.

    Attributes:
        queue: Keys of the workflows to reconcile.
        workflows: Workflow informer, shared with the cron controller.
    """

    def __init__(self, kube: Kube, settings: Settings) -> None:
        self.kube = kube
        self.queue = WorkQueue()
        self.workflows = Informer(kube, "workflows")
        self.pods = PodManager(kube, settings, self.queue.add)
        self.others = {kind: Informer(kube, name) for kind, name in TEMPLATE_RESOURCES.items()}
        self.locks = Locks(self._limit, self._granted)
        self._written: dict[Key, Object] = {}
        self._uid: dict[Key, str] = {}
        self._cache_misses: set[tuple[str, str, str]] = set()
        self._fetched: dict[tuple[str, str, str], Object] = {}
        self.workflows.on_change(self._workflow_changed)
        self.others["ConfigMap"].on_change(self._config_map_changed)

    def informers(self) -> list[Informer]:
        """Return the informers that this controller reads from. The caller is responsible for running them."""
        return [*self.others.values(), self.pods.informer, self.workflows]

    async def start(self) -> None:
        """Wait for the caches to sync, then restore the locks that were held when the engine last stopped.

        The queue must not be processed until this method has returned.
        """
        for informer in self.informers():
            await informer.synced()
        unfinished = [
            workflow
            for workflow in self.workflows.objects.values()
            if (workflow.get("status") or {}).get("phase") not in ENDED
        ]
        unfinished.sort(key=lambda workflow: (workflow["metadata"]["creationTimestamp"], key_of(workflow)))
        for workflow in unfinished:
            self._restore_locks(workflow)
        for workflow in unfinished:
            self.queue.add(key_of(workflow))
        self.locks.serve()

    def _restore_locks(self, workflow: Object) -> None:
        """Add the locks recorded in a workflow's status to the lock table."""
        spec, waiting_for = (workflow.get("spec") or {}), defaultdict[str, list[str]](list)
        for kind, lock_state in ((workflow.get("status") or {}).get("synchronization") or {}).items():
            for state in ("holding", "waiting"):
                for entry in lock_state.get(state) or []:
                    for holder in [entry["holder"]] if kind == "mutex" else entry["holders"]:
                        if state == "holding":
                            self.locks.hold(holder, entry[kind])
                        else:
                            waiting_for[holder].append(entry[kind])
        for holder, keys in waiting_for.items():
            priority = any_int(spec.get("priority", 0), "spec.priority")
            self.locks.wait(holder, tuple(keys), priority, workflow["metadata"]["creationTimestamp"])

    def _workflow_changed(self, change: str, workflow: Object) -> None:
        key = key_of(workflow)
        written = self._written.get(key)
        if change != "DELETED" and written and version_of(workflow) <= version_of(written):
            return  # Ignore the watch event if it only reports a write that the engine made.
        self.queue.add(key)

    def _config_map_changed(self, change: str, config_map: Object) -> None:
        # A change to a ConfigMap may raise a semaphore's limit, so try again to grant the pending lock requests.
        self.locks.serve()

    def _granted(self, holder: str) -> None:
        namespace, name = holder.split("/")[:2]
        self.queue.add((namespace, name))

    def _limit(self, key: str) -> int:
        namespace, kind, name, *keys = key.split("/")
        if kind == "Mutex":
            return 1
        config_map = self._find("ConfigMap", namespace, name)
        value = ((config_map or {}).get("data") or {}).get(keys[0])
        if value is None:
            raise SpecError(f"ConfigMap {namespace}/{name} has no key {keys[0]!r} for the semaphore's limit")
        return any_int(value, f"ConfigMap {namespace}/{name}: {keys[0]}")

    def _find(self, kind: str, namespace: str, name: str) -> Object | None:
        object_namespace = "" if kind == "ClusterWorkflowTemplate" else namespace
        obj = self.others[kind].objects.get((object_namespace, name)) or self._fetched.get(
            (kind, object_namespace, name)
        )
        if obj is None and name != REPOSITORIES:
            self._cache_misses.add((kind, object_namespace, name))
        return obj

    def _lookup(self, namespace: str) -> Lookup:
        return lambda kind, name: self._find(kind, namespace, name)

    async def reconcile(self, key: Key) -> float | None:
        """Advance one workflow as far as possible. Return the requeue delay in seconds, or None."""
        workflow = self.workflows.objects.get(key)
        if workflow is None:
            await self._clean_up(key, "")
            return None
        uid = workflow["metadata"]["uid"]
        if self._uid.get(key, uid) != uid and not await self._clean_up(key, uid):
            return 0.2  # Retry shortly, because an earlier workflow with this name still has running pods.
        self._uid[key] = uid
        written = self._written.get(key)
        if written is not None:
            if version_of(written) > version_of(workflow):
                workflow = written  # The cache is stale, so use the Workflow as the engine last wrote it.
            else:
                del self._written[key]
        views = self.pods.views(key, uid)
        now = datetime.now(UTC)
        outcome = await self._advance(key, workflow, views, now)
        if outcome.workflow != workflow:
            try:
                self._written[key] = await self.kube.replace("workflows", outcome.workflow)
            except Conflict:
                self._written[key] = await self.kube.get("workflows", key[1], key[0])
                return 0.0
            except NotFound:
                return None  # The workflow was deleted. The watch event will trigger the cleanup.
            except Invalid as error:
                await self._reject(workflow, error.message)
                return 0.0
        await self._apply_outcome(key, outcome)
        await self.pods.remove_finalizers(views, outcome.workflow)
        return await self._requeue_delay(outcome, now)

    async def _advance(self, key: Key, workflow: Object, views: dict[str, PodView], now: datetime) -> Outcome:
        """Compute the workflow's next state with `advance`.

        If a template or ConfigMap is missing from the caches, it may have just been created. In that case, fetch it
        from the API server and call `advance` again.
        """
        looked_up: set[tuple[str, str, str]] = set()
        fetched: dict[tuple[str, str, str], Object] = {}
        while True:
            # All workflows can safely share `_cache_misses` and `_fetched`, because `advance` never awaits.
            self._cache_misses, self._fetched = set(), fetched
            try:
                outcome = advance(workflow, views, now, self._lookup(key[0]), self.locks)
            except Exception as error:
                # An exception here is a bug in the engine. Like Argo, fail the workflow instead of retrying forever.
                log.exception("reconcile-failed", extra={"workflow": "/".join(key)})
                await self._reject(
                    workflow, f"internal error in the local engine: {error!r}. See the engine's log for details."
                )
                return Outcome(workflow)
            finally:
                self._fetched = {}
            missed = self._cache_misses - looked_up
            looked_up |= missed
            previous_count = len(fetched)
            for kind, namespace, name in missed:
                with suppress(NotFound):
                    obj = await self.kube.get(TEMPLATE_RESOURCES[kind], name, namespace or None)
                    fetched[kind, namespace, name] = obj
            if len(fetched) == previous_count:
                return outcome

    async def _reject(self, workflow: Object, message: str) -> None:
        """Set a workflow's phase to Error.

        This is used if the workflow's next state cannot be computed or stored, for example because a label is invalid.
        """
        now, meta = format_time(datetime.now(UTC)), workflow["metadata"]
        labels = {PHASE_LABEL: "Error", COMPLETED_LABEL: "true"}
        status = {"phase": "Error", "message": message, "startedAt": now, "finishedAt": now}
        patch = {"metadata": {"labels": labels}, "status": status}
        await self.kube.patch("workflows", meta["name"], patch, meta["namespace"])

    async def _apply_outcome(self, key: Key, outcome: Outcome) -> None:
        """Carry out a reconciliation's outcome by creating pods, stopping pods and releasing locks."""
        await asyncio.gather(*(self.pods.create(key, pod) for pod in outcome.create))
        await asyncio.gather(*(self.pods.stop(key, name) for name in outcome.stop))
        for holder in outcome.release:
            self.locks.release(holder)

    async def _clean_up(self, key: Key, successor_uid: str) -> bool:
        """Delete the pods of a deleted workflow and release its locks. Return False while any pod is still running.

        `successor_uid` is the UID of a newer workflow with the same name, or an empty string if there is none.
        """
        self._written.pop(key, None)
        if not await self.pods.clear(key, successor_uid):
            return False
        prefix = "/".join(key)
        for holder in self.locks.holders_and_waiters():
            if holder == prefix or holder.startswith(f"{prefix}/"):
                self.locks.release(holder)
        self._uid.pop(key, None)
        return True

    async def _requeue_delay(self, outcome: Outcome, now: datetime) -> float | None:
        """Return the seconds until the next reconciliation, or None. Delete the workflow if its TTL has expired."""
        workflow = outcome.workflow
        status = workflow.get("status") or {}
        if status.get("phase") not in ENDED:
            if outcome.wake is None:
                return None
            return max(0.0, (outcome.wake - datetime.now(UTC)).total_seconds())
        meta = workflow["metadata"]
        self.pods.forget((meta["namespace"], meta["name"]))
        end = expiry(workflow)
        if end is None:
            return None
        if now < end:
            return (end - now).total_seconds()
        try:
            await self.kube.delete("workflows", meta["name"], meta["namespace"], uid=meta["uid"])
        except NotFound, Conflict:
            return None
        return None


def expiry(workflow: Object) -> datetime | None:
    """Return the time at which a completed workflow expires under its ttlStrategy, or None if it never expires."""
    status = workflow["status"]
    spec = status.get("storedWorkflowTemplateSpec") or workflow.get("spec") or {}
    strategy = spec.get("ttlStrategy") or {}
    field = "secondsAfterSuccess" if status["phase"] == "Succeeded" else "secondsAfterFailure"
    seconds = strategy.get(field, strategy.get("secondsAfterCompletion"))
    if seconds is None:
        return None
    return require_time(status["finishedAt"]) + timedelta(seconds=any_int(seconds, f"ttlStrategy.{field}"))
