"""Kubernetes semantics for create, update and delete: versions, grace periods, finalizers and preconditions."""

import json
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.clients.kube.quantities import quantity
from steps.core.timestamps import format_time
from tiphys.local.api.registry import Kind, by_plural
from tiphys.local.apiserver import defaults, validation
from tiphys.local.apiserver.errors import (
    already_exists,
    bad,
    bad_request,
    conflict,
    forbidden,
    forbidden_field,
    invalid,
)
from tiphys.local.apiserver.metadata import carry_over, metadata_errors, name_from, stamp_new
from tiphys.local.apiserver.store import Record, Store
from tiphys.local.apiserver.validation import type_errors

NAMESPACES = by_plural("namespaces")
ORPHAN, FOREGROUND = "orphan", "foregroundDeletion"


@dataclass(frozen=True)
class DeleteOptions:
    """Options from the body or query string of a DELETE request.

    Attributes:
        grace: Grace period for a pod, in seconds, or None to use the pod's own setting.
        propagation: Background, Foreground or Orphan. If empty, the policy of any earlier DELETE request is kept.
        uid: If set, delete the object only if it has this UID.
        version: If set, delete the object only if it has this resource version.
    """

    grace: int | None = None
    propagation: str = ""
    uid: str = ""
    version: str = ""


@dataclass(frozen=True)
class Deleted:
    """The result of a deletion: the object's latest state, and whether it has been removed."""

    obj: dict[str, Any]
    gone: bool


class Lifecycle:
    """Applies API semantics to requests before they reach the store. A dry run is validated but not stored."""

    def __init__(self, store: Store, services: defaults.ServiceAddresses):
        self.store = store
        self._services = services

    def create(self, kind: Kind, namespace: str | None, obj: dict[str, Any], dry: bool = False) -> dict[str, Any]:
        """Store a new object and return it.

        Raises:
            ApiError: 404 if the namespace does not exist, 403 if it is terminating, 409 if the name is in use, or 422
                if the object is invalid.
        """
        meta = _check_identity(kind, namespace, None, obj)
        _check_shape(kind, obj)
        if kind.namespaced:
            self._check_namespace(kind, namespace or "", meta)
        if not meta.get("name") and isinstance(meta.get("generateName"), str) and meta["generateName"]:
            meta["name"] = name_from(meta["generateName"])
            while self.store.get(kind, namespace, meta["name"]):
                meta["name"] = name_from(meta["generateName"])
        stamp_new(kind, obj)
        if kind.status and kind.plural != "nodes":  # Keep a Node's status, which the kubelet sets on creation.
            obj.pop("status", None)
        defaults.apply(kind, obj)
        causes = metadata_errors(kind, {"name": None, **meta}) + validation.validation_errors(kind, obj)
        if causes:
            raise invalid(kind, str(meta.get("name") or meta.get("generateName") or ""), causes)
        if self.store.get(kind, namespace, meta["name"]):
            raise already_exists(kind, meta["name"])
        if kind.plural == "services":
            self._services.assign(obj, self.store.list_records(kind))
        if dry:
            meta["resourceVersion"] = str(self.store.version)
            return obj
        return self.store.put(kind, obj).obj

    def update(  # noqa: C901
        self,
        kind: Kind,
        namespace: str | None,
        name: str,
        new: dict[str, Any],
        subresource: str | None = None,
        *,
        dry: bool = False,
        patched: bool = False,
    ) -> dict[str, Any]:
        """Replace an object or its status, and return the stored object.

        An update that changes nothing is not written. Removing the last finalizer from a terminating object deletes it.

        Raises:
            ApiError: 404 if the object does not exist, 409 if it was modified concurrently, or 422 if it is invalid.
        """
        record = self.store.require(kind, namespace, name)
        meta = _check_identity(kind, namespace, name, new)
        _check_shape(kind, new)
        if kind.custom and not patched and not meta.get("resourceVersion"):
            raise invalid(kind, name, [bad("metadata.resourceVersion", "0x0", "must be specified for an update")])
        carry_over(kind, record.obj, new, strict_uid=patched)
        if subresource == "status":
            new = {**copy_of(record), "status": new.get("status") or {}}
            meta = new["metadata"]
        elif kind.status:
            new.pop("status", None)
            if "status" in record.obj:
                new["status"] = record.obj["status"]
        new["apiVersion"], new["kind"] = kind.api_version, kind.kind
        if subresource is None:
            defaults.apply(kind, new)
            causes = metadata_errors(kind, meta) + validation.validation_errors(kind, new)
            causes = causes or validation.update_errors(kind, record.obj, new)
            if causes:
                raise invalid(kind, name, causes)
            if kind.plural == "persistentvolumeclaims":
                check_resize(self.store, kind, record.obj, new)
        if kind.generation and _content(kind, new) != _content(kind, record.obj):
            meta["generation"] = int(meta.get("generation") or 0) + 1
        if can_be_removed(kind, meta):
            return new if dry else self.store.remove(kind, new).obj
        if new == record.obj:
            return record.obj
        return new if dry else self.store.put(kind, new).obj

    def delete(  # noqa: C901
        self, kind: Kind, namespace: str | None, name: str, options: DeleteOptions, dry: bool = False
    ) -> Deleted:
        """Remove an object, or mark it for deletion if it has finalizers or a grace period.

        Raises:
            ApiError: 404 if the object does not exist, or 409 if a precondition fails.
        """
        record = self.store.require(kind, namespace, name)
        old_meta = record.obj["metadata"]
        if options.uid and options.uid != old_meta["uid"]:
            message = f"Precondition failed: UID in precondition: {options.uid}, UID in object meta: {old_meta['uid']}"
            raise conflict(kind, name, message)
        if options.version and options.version != old_meta["resourceVersion"]:
            message = (
                f"Precondition failed: ResourceVersion in precondition: {options.version}, "
                f"ResourceVersion in object meta: {old_meta['resourceVersion']}"
            )
            raise conflict(kind, name, message)
        if kind is NAMESPACES and name in ("default", "kube-system"):
            raise forbidden(kind, name, "this namespace may not be deleted")
        new = copy_of(record)
        meta = new["metadata"]
        finalizers = [
            item for item in meta.get("finalizers") or [] if item not in (ORPHAN, FOREGROUND) or not options.propagation
        ]
        if options.propagation == "Orphan":
            finalizers.append(ORPHAN)
        elif options.propagation == "Foreground":
            finalizers.append(FOREGROUND)
        if finalizers:
            meta["finalizers"] = finalizers
        else:
            meta.pop("finalizers", None)
        _mark_deleted(new, _grace(kind, record.obj, options.grace))
        if kind is NAMESPACES:
            new.setdefault("status", {})["phase"] = "Terminating"
        if can_be_removed(kind, meta):
            return Deleted(new if dry else self.store.remove(kind, new).obj, True)
        if new == record.obj:
            return Deleted(record.obj, False)
        if kind.generation and not old_meta.get("deletionTimestamp"):
            meta["generation"] = int(meta.get("generation") or 0) + 1
        return Deleted(new if dry else self.store.put(kind, new).obj, False)

    def _check_namespace(self, kind: Kind, namespace: str, meta: dict[str, Any]) -> None:
        record = self.store.require(NAMESPACES, None, namespace)
        if record.obj["metadata"].get("deletionTimestamp"):
            message = f"unable to create new content in namespace {namespace} because it is being terminated"
            raise forbidden(kind, str(meta.get("name", "")), message)


def copy_of(record: Record) -> dict[str, Any]:
    """Return a mutable copy of a stored object. Objects in the store are shared and must not be modified."""
    obj: dict[str, Any] = json.loads(record.raw)
    return obj


def can_be_removed(kind: Kind, meta: dict[str, Any]) -> bool:
    """Return whether a terminating object can be removed now.

    The result is always False for a namespace, because the garbage collector removes namespaces.
    """
    is_held = kind is NAMESPACES or meta.get("finalizers") or meta.get("deletionGracePeriodSeconds")
    return bool(meta.get("deletionTimestamp")) and not is_held


def _check_shape(kind: Kind, obj: dict[str, Any]) -> None:
    causes = type_errors(kind, obj)
    if causes:
        raise invalid(kind, str(obj["metadata"].get("name") or ""), causes)


def _check_identity(kind: Kind, namespace: str | None, name: str | None, obj: dict[str, Any]) -> dict[str, Any]:
    """Fill in the object's type, namespace and name from the request URL. Reject an object that conflicts with it."""
    for field, expected in (("apiVersion", kind.api_version), ("kind", kind.kind)):
        actual = obj.setdefault(field, expected)
        if actual != expected:
            raise bad_request(f"the {field} in the data ({actual}) does not match the expected one ({expected})")
    meta = obj.setdefault("metadata", {})
    if not isinstance(meta, dict):
        raise bad_request(f"metadata must be an object, not {type(meta).__name__}")
    if not kind.namespaced:
        meta.pop("namespace", None)
    elif meta.setdefault("namespace", namespace) != namespace:
        raise bad_request(
            f"the namespace of the provided object ({meta['namespace']}) does not match the namespace sent "
            f"on the request ({namespace})"
        )
    if name is not None and meta.setdefault("name", name) != name:
        raise bad_request(f"the name of the object ({meta['name']}) does not match the name on the URL ({name})")
    return meta


def _grace(kind: Kind, obj: dict[str, Any], requested: int | None) -> int:
    """Return the deletion grace period in seconds. Only scheduled, unfinished pods have a grace period."""
    if kind.plural != "pods":
        return 0
    spec, phase = obj.get("spec") or {}, (obj.get("status") or {}).get("phase")
    if not spec.get("nodeName") or phase in ("Succeeded", "Failed"):
        return 0
    default = spec.get("terminationGracePeriodSeconds")
    grace = requested if requested is not None else int(default if default is not None else 30)
    previous = obj["metadata"].get("deletionGracePeriodSeconds")
    # A repeated deletion can shorten the grace period but not extend it.
    return grace if previous is None else min(grace, int(previous))


def _mark_deleted(obj: dict[str, Any], grace: int) -> None:
    meta = obj["metadata"]
    if meta.get("deletionTimestamp") and meta.get("deletionGracePeriodSeconds") == grace:
        return
    deadline = datetime.now(UTC) + timedelta(seconds=grace)
    meta["deletionTimestamp"] = format_time(deadline)
    meta["deletionGracePeriodSeconds"] = grace


def _content(kind: Kind, obj: dict[str, Any]) -> dict[str, Any]:
    """Return the fields whose changes increment metadata.generation."""
    skipped = {"metadata", "status"} if kind.status else {"metadata"}
    return {key: value for key, value in obj.items() if key not in skipped}


def check_resize(store: Store, kind: Kind, old: dict[str, Any], new: dict[str, Any]) -> None:
    """Reject a new size unless the claim is bound, keeps its capacity, and has a class that allows expansion.

    A claim without a storage class can be expanded, because the local platform has no default class.
    """
    before, after = (quantity(str(claim["spec"]["resources"]["requests"]["storage"])) for claim in (old, new))
    if after == before:
        return
    name, status = old["metadata"]["name"], old.get("status") or {}
    if status.get("phase") != "Bound":
        raise invalid(kind, name, [forbidden_field("spec", "only a bound claim can be resized")])
    if after < before and after <= quantity(str((status.get("capacity") or {}).get("storage"))):
        cause = forbidden_field("spec.resources.requests.storage", "field can not be less than status.capacity")
        raise invalid(kind, name, [cause])
    if after > before and (class_name := old["spec"].get("storageClassName")):
        storage_class = store.get(by_plural("storageclasses"), None, class_name)
        if storage_class is None or not storage_class.obj.get("allowVolumeExpansion"):
            reason = "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc"
            raise forbidden(kind, name, f"{reason} must support resize")
