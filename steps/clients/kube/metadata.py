"""A typed view of the metadata that every Kubernetes object has."""

from datetime import datetime
from typing import Any


class Meta(dict[str, Any]):
    """A whole object, with properties for its metadata. A map or list that is absent or null reads as empty."""

    @property
    def name(self) -> str:
        return str(self["metadata"]["name"])

    @property
    def namespace(self) -> str:
        return str(self["metadata"].get("namespace") or "")

    @property
    def uid(self) -> str:
        return str(self["metadata"]["uid"])

    @property
    def resource_version(self) -> str:
        return str(self["metadata"]["resourceVersion"])

    @property
    def created_at(self) -> datetime:
        return datetime.fromisoformat(self["metadata"]["creationTimestamp"])

    @property
    def is_being_deleted(self) -> bool:
        return bool(self["metadata"].get("deletionTimestamp"))

    @property
    def labels(self) -> dict[str, str]:
        return (self.get("metadata") or {}).get("labels") or {}

    @property
    def annotations(self) -> dict[str, str]:
        return (self.get("metadata") or {}).get("annotations") or {}

    @property
    def finalizers(self) -> list[str]:
        return self["metadata"].get("finalizers") or []

    @property
    def owners(self) -> list[dict[str, Any]]:
        return self["metadata"].get("ownerReferences") or []
