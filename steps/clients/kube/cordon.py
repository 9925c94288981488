"""Cordons nodes in a way that can be rolled back.

A single patch cordons the node and records the owning workflow and the previous state in an annotation. The patch is
conditional on the node's resourceVersion. As a result, a drill's cordon always has an owner, and a cordon set by
someone else is never mistaken for a drill's.
"""

import json
from dataclasses import asdict, dataclass, replace

from steps.clients.kube.api import KubeApi, Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.retry import retry_on_conflict
from steps.core.errors import Refused
from steps.core.log import log

ANNOTATION = "tiphys.dev/cordoned"
"""Node annotation that holds a `Cordon` as JSON."""


@dataclass(frozen=True)
class Cordon:
    """The annotation that records which drill cordoned a node.

    Attributes:
        workflow: Name of the workflow that owns the cordon.
        namespace: Namespace of that workflow.
        since: Time of the cordon, in ISO 8601 format.
        before: Whether the node was already cordoned. If so, it stays cordoned after the drill.
        expires: Expiry time, as in :class:`steps.cluster.locks.cluster_lock.ClusterLock`.
    """

    workflow: str
    namespace: str
    since: str
    before: bool = False
    expires: str = ""


def read(node: Object) -> Cordon | None:
    """Return a node's cordon annotation, or None if it has none.

    A malformed annotation is returned as a `Cordon` without an owner, so that the node is never uncordoned
    automatically.
    """
    text = Meta(node).annotations.get(ANNOTATION)
    if not text:
        return None
    try:
        values = json.loads(text)
        note = Cordon(**{key: values[key] for key in Cordon.__dataclass_fields__ if key in values})
        if not all(isinstance(value, str) for value in (note.workflow, note.namespace, note.since, note.expires)):
            raise TypeError(f"invalid cordon annotation: {values!r}")
        return replace(note, before=note.before is not False)
    except ValueError, TypeError:
        return Cordon("", "", "", before=True)


def is_cordoned(node: Object) -> bool:
    return bool((node.get("spec") or {}).get("unschedulable"))


def cordon(kube: KubeApi, name: str, note: Cordon) -> Cordon:
    """Cordon a node, and record the owning workflow in an annotation. A second call does not rewrite the annotation.

    Returns:
        The annotation on the node. Its `before` field is true if the node was already cordoned.

    Raises:
        Refused: Another drill has annotated the node.
        Temporary: Every attempt conflicted with another writer.
    """

    def change() -> Cordon:
        node = kube.get("nodes", name)
        existing = read(node)
        if existing is not None and (existing.workflow, existing.namespace) != (note.workflow, note.namespace):
            raise Refused(
                f"Node {name} is in use by workflow {existing.workflow!r} in namespace {existing.namespace!r} "
                f"(annotation {ANNOTATION}). Wait for that workflow to finish, or for reap to remove the annotation."
            )
        if existing is not None and is_cordoned(node):
            return existing
        written = existing or Cordon(
            workflow=note.workflow,
            namespace=note.namespace,
            since=note.since,
            before=is_cordoned(node),
            expires=note.expires,
        )
        _write(kube, node, json.dumps(asdict(written), sort_keys=True), cordoned=True)
        log("node-cordoned", node=name, before=written.before)
        return written

    return retry_on_conflict(change, f"Node {name} could not be cordoned")


def release(kube: KubeApi, name: str, workflow: str) -> str:
    """Uncordon a node if this workflow cordoned it, and remove the annotation. This is safe to repeat.

    Args:
        kube: Client for the workflow's namespace.
        workflow: Owner of the cordon. Cordons of other workflows are not changed.

    Returns:
        A description of the change, or an empty string if there was nothing to do.

    Raises:
        Temporary: Every attempt conflicted with another writer.
    """

    def change() -> str:
        node = kube.find("nodes", name)
        note = None if node is None else read(node)
        if node is None or note is None or (note.workflow, note.namespace) != (workflow, kube.namespace):
            return ""
        _write(kube, node, None, cordoned=note.before and is_cordoned(node))
        outcome = "stays cordoned, as it was before the drill" if note.before else "uncordoned"
        return f"node {name}: {outcome}"

    return retry_on_conflict(change, f"Node {name} could not be uncordoned")


def cordons_of_namespace(kube: KubeApi) -> list[tuple[str, Cordon]]:
    """Return the name and annotation of each node that was cordoned by a workflow in this client's namespace."""
    notes = [(name_of(node), read(node)) for node in kube.all("nodes")]
    return [(name, note) for name, note in notes if note is not None and note.namespace == kube.namespace]


def _write(kube: KubeApi, node: Object, note: str | None, *, cordoned: bool) -> None:
    kube.patch(
        "nodes",
        name_of(node),
        {"metadata": {"annotations": {ANNOTATION: note}}, "spec": {"unschedulable": True if cordoned else None}},
        resource_version=Meta(node).resource_version,
    )
