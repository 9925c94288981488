"""Tracks the installed objects as an ApplySet, like `kubectl apply --applyset` (Kubernetes KEP-3659).

Each member has a label with the set's ID, and a parent ConfigMap lists the kinds to search. There is no list of
individual objects, so an interrupted install cannot leave such a list out of date.
"""

import base64
import hashlib
from collections.abc import Iterable

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta

MANAGED_BY = "app.kubernetes.io/managed-by"
TOOL = "tiphys"
PART_OF = "applyset.kubernetes.io/part-of"
ID = "applyset.kubernetes.io/id"
TOOLING = "applyset.kubernetes.io/tooling"
KINDS = "applyset.kubernetes.io/contains-group-kinds"
NAMESPACES = "applyset.kubernetes.io/additional-namespaces"
PARENT = "tiphys-install"
"""Name of the ApplySet's parent ConfigMap."""

GroupKind = tuple[str, str]
"""API group ("" for the core group) and kind."""


def set_id(namespace: str, name: str = PARENT, kind: str = "ConfigMap") -> str:
    """Return the ID of the ApplySet whose parent is in `namespace`, computed as specified in Kubernetes KEP-3659."""
    identity = f"{name}.{namespace}.{kind}."
    digest = base64.urlsafe_b64encode(hashlib.sha256(identity.encode()).digest()).rstrip(b"=").decode()
    return f"applyset-{digest}-v1"


def labels(namespace: str) -> dict[str, str]:
    """Return the labels that mark an object as a member of the ApplySet."""
    return {MANAGED_BY: TOOL, PART_OF: set_id(namespace)}


def member(obj: Object, namespace: str) -> Object:
    """Return a copy of an object with the ApplySet labels added."""
    meta = obj["metadata"]
    return {**obj, "metadata": {**meta, "labels": {**(meta.get("labels") or {}), **labels(namespace)}}}


def owner(live: Object) -> str:
    """Return the ID of the ApplySet that an object belongs to, or ""."""
    return Meta(live).labels.get(PART_OF, "")


def is_member(live: Object, namespace: str) -> bool:
    """Return whether an object was created by an install into `namespace`.

    Objects with an owner reference are excluded, because they are deleted with their owner. Such objects can have the
    ApplySet label too. For example, Argo Events copies an EventBus's labels to the Secrets and the ConfigMap that it
    creates for the bus.
    """
    return owner(live) == set_id(namespace) and not Meta(live).owners


def group_kind(obj: Object) -> GroupKind:
    return str(obj["apiVersion"]).rpartition("/")[0], str(obj["kind"])


def parent(
    namespace: str, kinds: Iterable[GroupKind], remembered: dict[str, str], namespaces: Iterable[str] = ()
) -> Object:
    """Return the parent ConfigMap of the ApplySet.

    Args:
        kinds: Kinds that may have members.
        remembered: Version and options to save for the next install. Must not contain secrets.
        namespaces: Other namespaces that may have members.
    """
    kind_names = sorted({f"{kind}.{group}" if group else kind for group, kind in kinds})
    others = ",".join(sorted(set(namespaces) - {namespace}))
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": PARENT,
            "namespace": namespace,
            "labels": {MANAGED_BY: TOOL, "app.kubernetes.io/part-of": TOOL, ID: set_id(namespace)},
            "annotations": {TOOLING: "tiphys/v1", KINDS: ",".join(kind_names)}
            | ({NAMESPACES: others} if others else {}),
        },
        "data": dict(remembered),
    }


def namespaces_of(parent: Object | None) -> set[str]:
    """Return the namespaces in the `additional-namespaces` annotation of an ApplySet parent."""
    annotations = Meta(parent or {}).annotations
    return {name for name in str(annotations.get(NAMESPACES, "")).split(",") if name}


def kinds_of(parent: Object | None) -> set[GroupKind]:
    """Return the kinds of object that an ApplySet contains, according to its parent ConfigMap."""
    annotations = Meta(parent or {}).annotations
    kind_names = [name for name in str(annotations.get(KINDS, "")).split(",") if name]
    return {(group, kind) for kind, _, group in (name.partition(".") for name in kind_names)}
