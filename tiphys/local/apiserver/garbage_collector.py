"""Garbage collection of orphaned dependents, the contents of terminating namespaces, and old Events."""

import asyncio
import logging
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.core.timestamps import format_time
from tiphys.local.api.errors import ApiError
from tiphys.local.api.registry import KINDS, Kind, by_plural
from tiphys.local.apiserver.lifecycle import FOREGROUND, NAMESPACES, ORPHAN, DeleteOptions, Lifecycle, copy_of
from tiphys.local.apiserver.metadata import owner_kind
from tiphys.local.apiserver.store import Change, Record, StoreBroken

log = logging.getLogger(__name__)

EVENT_HOURS = 1
SWEEP_SECONDS = 60.0


class GarbageCollector:
    """Watches changes to all API objects and completes cascading deletions.

    The collector has no persistent state. It checks every object at startup, so a deletion that was interrupted by a
    crash is completed after the restart.
    """

    def __init__(self, lifecycle: Lifecycle):
        self._lifecycle = lifecycle
        self._store = lifecycle.store
        self._queue: dict[tuple[str, str, str], Kind] = {}
        self._deleted_uids: set[str] = set()
        self._wake = asyncio.Event()
        self._store.listen(self._on_change)

    async def run(self) -> None:
        """Collect garbage until cancelled."""
        for kind in KINDS:
            for record in self._store.list_records(kind):
                self._enqueue(kind, record.obj)
        while True:
            try:
                async with asyncio.timeout(SWEEP_SECONDS):
                    await self._wake.wait()
            except TimeoutError:
                self._drop_old_events()
            self._wake.clear()
            while self._queue or self._deleted_uids:
                self._step()
                # Yield to the event loop, so that deleting a large namespace does not block requests.
                await asyncio.sleep(0)

    def _on_change(self, kind: Kind, change: Change) -> None:
        if change.removed:
            self._deleted_uids.add(change.new.obj["metadata"]["uid"])
            self._wake.set()
            namespace = change.new.obj["metadata"].get("namespace")
            namespace_record = self._store.get(NAMESPACES, None, namespace) if namespace else None
            if namespace_record is not None:
                self._enqueue(NAMESPACES, namespace_record.obj)
            for owner in change.new.obj["metadata"].get("ownerReferences") or ():
                self._enqueue_owner(owner["uid"])
        else:
            self._enqueue(kind, change.new.obj)

    def _enqueue(self, kind: Kind, obj: dict[str, Any]) -> None:
        meta = obj["metadata"]
        if meta.get("ownerReferences") or (
            meta.get("deletionTimestamp") and (kind is NAMESPACES or _has_own_finalizer(meta))
        ):
            self._queue[kind.qualified, meta.get("namespace", ""), meta["name"]] = kind
            self._wake.set()

    def _enqueue_owner(self, uid: str) -> None:
        found = self._store.by_uid(uid)
        if found:
            self._enqueue(found[0], found[1].obj)

    def _step(self) -> None:
        if self._deleted_uids:
            for other, dependant in self._store.dependants(self._deleted_uids.pop()):
                self._enqueue(other, dependant.obj)
            return
        key, kind = self._queue.popitem()
        record = self._store.get(kind, key[1], key[2])
        if record is None:
            return
        try:
            if kind is NAMESPACES:
                self._finalize_namespace(record)
            else:
                self._collect(kind, record)
        except StoreBroken:
            raise
        except ApiError as error:
            log.warning("garbage-collection-failed", extra={"object": "/".join(key), "error": str(error)})
        except Exception:
            # Log the error and continue, so that one malformed object cannot crash the server.
            log.exception("garbage-collection-failed", extra={"object": "/".join(key)})

    def _collect(self, kind: Kind, record: Record) -> None:
        meta = record.obj["metadata"]
        if meta.get("deletionTimestamp"):
            if _has_own_finalizer(meta):
                self._finalize_owner(kind, record)
            for owner in meta.get("ownerReferences") or ():
                self._enqueue_owner(owner["uid"])
            return
        owners = meta.get("ownerReferences") or []
        existing_owners = [owner for owner in owners if self._owner_exists(owner, meta)]
        if not owners:
            return
        if not existing_owners:
            log.info("orphan-deleted", extra={"resource": kind.qualified, "object": meta["name"]})
            self._lifecycle.delete(kind, meta.get("namespace"), meta["name"], DeleteOptions(uid=meta["uid"]))
        elif all(self._is_deleting_in_foreground(owner) for owner in existing_owners):
            options = DeleteOptions(propagation="Foreground", uid=meta["uid"])
            self._lifecycle.delete(kind, meta.get("namespace"), meta["name"], options)
        elif len(existing_owners) < len(owners):
            obj = copy_of(record)
            obj["metadata"]["ownerReferences"] = existing_owners
            self._lifecycle.update(kind, meta.get("namespace"), meta["name"], obj, patched=True)

    def _owner_exists(self, owner: dict[str, Any], meta: dict[str, Any]) -> bool:
        kind = owner_kind(owner)
        if kind is None:
            return True  # An owner of an unknown kind cannot be looked up, so assume that it exists.
        found = self._store.by_uid(owner["uid"])
        if found is None:
            return False
        owner_namespace = found[1].obj["metadata"].get("namespace")
        return owner_namespace is None or owner_namespace == meta.get("namespace")

    def _is_deleting_in_foreground(self, owner: dict[str, Any]) -> bool:
        found = self._store.by_uid(owner["uid"])
        if found is None:
            return False
        meta = found[1].obj["metadata"]
        return bool(meta.get("deletionTimestamp")) and FOREGROUND in (meta.get("finalizers") or [])

    def _finalize_owner(self, kind: Kind, record: Record) -> None:
        """Handle the `orphan` and `foregroundDeletion` finalizers of an owner that is being deleted.

        Each finalizer is removed once the owner's dependents have been orphaned or deleted.
        """
        meta = record.obj["metadata"]
        dependants = self._store.dependants(meta["uid"])
        finished: set[str] = set()
        if ORPHAN in meta["finalizers"]:
            for other, dependant in dependants:
                obj = copy_of(dependant)
                refs = [ref for ref in obj["metadata"]["ownerReferences"] if ref["uid"] != meta["uid"]]
                obj["metadata"]["ownerReferences"] = refs
                dependant_meta = obj["metadata"]
                self._lifecycle.update(
                    other, dependant_meta.get("namespace"), dependant_meta["name"], obj, patched=True
                )
            finished.add(ORPHAN)
        if FOREGROUND in meta["finalizers"]:
            if not any(_blocks(dependant.obj, meta["uid"]) for _, dependant in dependants):
                finished.add(FOREGROUND)
            for other, dependant in dependants:
                if not dependant.obj["metadata"].get("deletionTimestamp"):
                    self._enqueue(other, dependant.obj)
        if finished:
            obj = copy_of(record)
            obj["metadata"]["finalizers"] = [item for item in meta["finalizers"] if item not in finished]
            self._lifecycle.update(kind, meta.get("namespace"), meta["name"], obj, patched=True)

    def _finalize_namespace(self, record: Record) -> None:
        meta = record.obj["metadata"]
        if not meta.get("deletionTimestamp"):
            return
        remaining = 0
        for kind in KINDS:
            if not kind.namespaced:
                continue
            for item in self._store.list_records(kind, meta["name"]):
                if not item.obj["metadata"].get("deletionTimestamp"):
                    self._lifecycle.delete(kind, meta["name"], item.obj["metadata"]["name"], DeleteOptions())
                remaining += self._store.get(kind, meta["name"], item.obj["metadata"]["name"]) is not None
        if not remaining and not meta.get("finalizers"):
            obj = copy_of(record)
            obj["spec"] = {"finalizers": []}
            self._store.remove(NAMESPACES, obj)

    def _drop_old_events(self) -> None:
        oldest = format_time(datetime.now(UTC) - timedelta(hours=EVENT_HOURS))
        events = by_plural("events")
        for record in self._store.list_records(events):
            obj = record.obj
            last_seen = obj.get("lastTimestamp") or obj.get("eventTime") or obj["metadata"]["creationTimestamp"]
            if str(last_seen) < oldest:
                self._store.remove(events, copy_of(record))


def _blocks(dependant: dict[str, Any], uid: str) -> bool:
    refs = dependant["metadata"].get("ownerReferences") or ()
    return any(ref["uid"] == uid and ref.get("blockOwnerDeletion") for ref in refs)


def _has_own_finalizer(meta: dict[str, Any]) -> bool:
    return bool({ORPHAN, FOREGROUND} & set(meta.get("finalizers") or ()))
