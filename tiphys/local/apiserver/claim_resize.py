"""Admission of a change to the requested size of a PersistentVolumeClaim."""

from __future__ import annotations

from typing import Any

from steps.clients.kube.quantities import quantity
from tiphys.local.api.registry import Kind, by_plural
from tiphys.local.apiserver.errors import forbidden, forbidden_field, invalid
from tiphys.local.apiserver.store import Store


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
