"""The JSON form of a cluster lock, which is stored both in the cluster's annotation and in the journal ConfigMap."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from typing import Any

from steps.cluster.model.resource import Cluster
from steps.core.advice import Advice, Risk

ANNOTATION = "tiphys.dev/drill"
"""The InnoDBCluster annotation in which the lock is stored."""
SEEN_PRIMARY = "tiphys.dev/seen-primary"
"""Annotation with the primary seen by the last hourly health check. Locking the cluster removes the annotation."""
WAITING_FOR, SUSPENDED = "waiting_for", "suspended"
"""Keys in a lock's state. See :mod:`steps.cluster.locks.waiting_rollback`."""
REAP_NOW = Advice(
    reason="This rolls back the runs that have ended, and releases their locks.",
    risk=Risk.DOWNTIME,  # A rollback can restart servers.
    runbook="reap-once",
)
_STORED_KEYS = {"operation": "fault", "previous_state": "before"}


@dataclass(frozen=True)
class ClusterLock:
    """The run that is changing a cluster, and the state needed to roll its changes back.

    Attributes:
        workflow: Name of the workflow that holds the lock.
        operation: Name of the runbook, or of a drill's fault. It is stored under the key `fault`.
        since: ISO 8601 time at which the lock was acquired.
        previous_state: State needed for a rollback. It is stored under the key `before`.
        expires: ISO 8601 time after which the lock is stale, for a run outside a workflow. Inside a workflow it is
            empty, and the lock becomes stale when the workflow ends.
    """

    workflow: str
    operation: str
    since: str
    previous_state: dict[str, Any] = field(default_factory=dict)
    expires: str = ""

    @property
    def waiting_for(self) -> list[str]:
        """Pods of the members without which the run's rollback cannot finish."""
        pods = self.previous_state.get(WAITING_FOR)
        return [str(pod) for pod in pods] if isinstance(pods, list) else []

    @property
    def suspended(self) -> ClusterLock | None:
        """The lock that this one took over, and that is restored when this one is released."""
        try:
            return from_values(self.previous_state.get(SUSPENDED))
        except TypeError:
            return None

    def stored(self) -> dict[str, Any]:
        """Return the lock in its stored format, which every release can read."""
        return {_STORED_KEYS.get(name, name): value for name, value in asdict(self).items()}


def from_values(values: Any) -> ClusterLock:
    """Rebuild a lock from the result of :meth:`ClusterLock.stored`. Raise TypeError if a value has the wrong type."""
    if not isinstance(values, dict):
        raise TypeError(f"a lock must be a JSON object, not {values!r}")
    text_fields = ("workflow", "operation", "since", "expires")
    texts = {name: values.get(_STORED_KEYS.get(name, name), "") for name in text_fields}
    previous_state = values.get("before", {})
    if not isinstance(previous_state, dict) or not all(isinstance(text, str) for text in texts.values()):
        raise TypeError(f"a lock must have string fields, and `before` must be an object; got {values!r}")
    return ClusterLock(previous_state=previous_state, **texts)


def read_annotation(cluster: Cluster) -> ClusterLock | None:
    """Return the lock that a run holds on an InnoDBCluster, or None. A malformed lock has an empty `workflow`."""
    text = cluster.annotations.get(ANNOTATION)
    if not text:
        return None
    try:
        return from_values(json.loads(text))
    except ValueError, TypeError:
        return ClusterLock("", "", "")


def rebuild_advice(cluster: str, pods: Sequence[str]) -> str:
    """Return the sentences that name the members that are down. The cure depends on why they are."""
    return f"Not ONLINE: {', '.join(pods)}. A check of {cluster} shows whether they need space, memory or a rebuild."


def held_message(cluster: str, lock: ClusterLock, namespace: str) -> str:
    """Return the refusal message for a cluster whose lock another run holds."""
    if lock.waiting_for:
        return (
            f"Cluster {cluster} is locked by workflow {lock.workflow!r}, whose rollback the CronWorkflow reap finishes "
            f"when all members are ONLINE. {rebuild_advice(cluster, lock.waiting_for).rstrip('.')}"
        )
    holder = f"workflow {lock.workflow!r} since {lock.since}" if lock.workflow else "an unknown workflow"
    return (
        f"Cluster {cluster} is locked by {holder} (annotation {ANNOTATION}). Wait for that workflow to end. If it has "
        "ended or no longer exists, the CronWorkflow reap rolls its changes back and releases the lock within minutes. "
        f"To do that now, run `{REAP_NOW.command(namespace)}`"
    )
