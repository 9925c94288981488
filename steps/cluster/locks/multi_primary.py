"""The annotation that locks a cluster while Tiphys has it in multi-primary mode.

This annotation is separate from the regular cluster lock, because a cluster may stay in multi-primary mode long after
the workflow has ended.
"""

import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from typing import Any

from steps.clients.kube.errors import NotFound
from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.locks.record import held_message, read_annotation
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused

ANNOTATION = "tiphys.dev/topology"
"""Annotation of the InnoDBCluster that records multi-primary mode."""
NAME = "multi-primary"
"""The value of `ClusterLock.fault` for a cluster that is locked because it is in multi-primary mode."""
SWITCHING, SETTLED = "switching", "settled"

OPERATOR_LIMITATIONS = (
    "Oracle's operator cannot read the status of a multi-primary group. Until the group is single-primary again, a "
    "restarted server does not rejoin it, an evicted pod hangs in Terminating, and backup with method=operator fails"
)
"""Warning about the consequences of multi-primary mode.

The cluster metadata still says single-primary, so ``cluster.status()`` of MySQL Shell 8.4 to 9.6 raises a RuntimeError.
The operator (9.1.0-2.2.2, ``diagnose.py``) does not catch it, and stops updating the cluster's status.
"""


@dataclass(frozen=True)
class MultiPrimaryMode:
    """The record of a cluster's switch to multi-primary mode.

    Attributes:
        workflow: Name of the workflow that switched the mode.
        since: ISO 8601 time of the switch.
        primary: Pod of the primary before the switch.
        state: "switching" until the switch is verified, then "settled".
        lifetime: Duration until the cluster switches back, such as "30m". Empty if it stays in this mode.
        expires: ISO 8601 time at which the cluster switches back. Empty if it stays in this mode.
        numbers: Previous auto_increment_increment and auto_increment_offset of each pod on which they were changed.
    """

    workflow: str
    since: str
    primary: str
    state: str = SWITCHING
    lifetime: str = ""
    expires: str = ""
    numbers: Mapping[str, list[int]] = field(default_factory=dict)

    @property
    def goes_back(self) -> bool:
        """Whether to return to single-primary mode when the workflow ends.

        This is true if the switch to multi-primary mode was temporary or was interrupted.
        """
        return bool(self.lifetime) or self.state != SETTLED


def read(cluster: Cluster) -> MultiPrimaryMode | None:
    """Return the multi-primary record of an InnoDBCluster, or None.

    A malformed annotation yields a record without a workflow, which is never undone automatically. ``set-topology``
    with mode=single-primary removes it.
    """
    text = cluster.annotations.get(ANNOTATION)
    if not text:
        return None
    try:
        values: Any = json.loads(text)
        fields = {key: values[key] for key in MultiPrimaryMode.__dataclass_fields__ if key in values}
        numbers = {str(pod): [int(number) for number in pair] for pod, pair in fields.pop("numbers", {}).items()}
        texts = {key: str(value) for key, value in fields.items()}
        return MultiPrimaryMode(**{"workflow": "", "since": "", "primary": "", **texts}, numbers=numbers)
    except ValueError, TypeError, AttributeError:
        return MultiPrimaryMode("", "", "", SETTLED)


def write(cluster: ClusterHandle, mode: MultiPrimaryMode) -> None:
    """Write or replace the annotation that records a cluster's multi-primary mode.

    Raises:
        Refused: A run holds the cluster lock.
        Temporary: Every attempt conflicted with a concurrent update.
    """

    def change() -> None:
        resource = cluster.read()
        lock = read_annotation(resource)
        if lock is not None:
            raise Refused(held_message(cluster.name, lock, cluster.namespace))
        # The patch is conditional on the resourceVersion, so it fails if another run has just locked the cluster.
        _patch(cluster.kube, resource, json.dumps(asdict(mode), sort_keys=True))

    retry_on_conflict(change, f"Annotation {ANNOTATION} of cluster {cluster} could not be written")


def remove(cluster: ClusterHandle) -> None:
    """Remove a cluster's multi-primary annotation, if any. Raise Temporary if every attempt hits an update conflict."""

    def change() -> None:
        resource = cluster.find()
        if resource is not None and read(resource) is not None:
            with suppress(NotFound):
                _patch(cluster.kube, resource, None)

    retry_on_conflict(change, f"Annotation {ANNOTATION} of cluster {cluster} could not be removed")


def locked_message(cluster: str, workflow: str, since: str, expires: str) -> str:
    """Return the refusal message for a cluster in multi-primary mode."""
    until = f", until {expires}" if expires else ""
    return (
        f"Cluster {cluster} is in multi-primary mode (set-topology, workflow {workflow or 'unknown'!r}, since "
        f"{since or 'an unknown time'}{until}; annotation {ANNOTATION}). Every member accepts writes, so there is no "
        "single primary to fail over from or to restart last. It needs mode=single-primary first"
    )


def _patch(kube: Kube, resource: Cluster, text: str | None) -> None:
    metadata = resource["metadata"]
    kube.patch_cluster(
        str(metadata["name"]),
        {"metadata": {"annotations": {ANNOTATION: text}}},
        resource_version=str(metadata["resourceVersion"]),
    )
