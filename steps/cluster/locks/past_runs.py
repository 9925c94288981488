"""Records what a run must not do twice, in an annotation of the InnoDBCluster that outlives the cluster lock.

Argo creates a deleted pod again whatever its retry strategy says, and `argo retry` starts a step after the exit handler
has released the lock. Runs are identified by UID, because a later run can have the same name.
"""

import json
import os
from dataclasses import asdict, dataclass, field
from typing import Any, Self

from steps.clients.kube.metadata import Meta
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.kube.workflows import phase_of
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.advice import manual
from steps.core.errors import Refused, StepError

ANNOTATION = "tiphys.dev/past-runs"


@dataclass(frozen=True, kw_only=True)
class PastRun:
    """A drill that began to inject its fault, or a run that made its change, at the time `at`.

    Attributes:
        operation: Name of the fault or of the runbook.
        state: The fault's target, or the state from which the change can be resumed.
    """

    workflow: str
    operation: str
    at: str = field(default_factory=cluster_lock.now)
    state: dict[str, Any] = field(default_factory=dict)


class DamagedPastRuns(Refused):
    """The annotation cannot be read, so any run may already have made its change."""

    @classmethod
    def of(cls, cluster: Cluster) -> Self:
        seen = (
            f"The annotation {ANNOTATION} of {cluster.name} is damaged, so this run could repeat a fault or a change."
        )
        command = f"kubectl annotate innodbcluster {cluster.name} -n {cluster.namespace} {ANNOTATION}-"
        action = "Remove it, and submit a new run instead of retrying an earlier one"
        return cls(f"{seen} {action}.", advice=[manual(f"{action}:\n{command}", seen)])


def require_readable(cluster: Cluster) -> None:
    _read(cluster)


def find(kube: Kube, cluster: Cluster, workflow: str) -> PastRun | None:
    """Return the record that an earlier attempt of this run has written. Raise DamagedPastRuns if that is unknown."""
    records = _read(cluster)
    return records.get(_uid_of(kube, workflow)) if records else None


def add(cluster: ClusterHandle, run: PastRun, *, needs_lock: bool = False) -> bool:
    """Store a run's record. Return False if the run already has one.

    The records of runs that cannot start again are removed. Outside a workflow, nothing is recorded.

    Raises:
        StepError: The record could not be written, or `needs_lock` is true and the run has lost the cluster lock.
    """
    if not (uid := _uid_of(cluster.kube, run.workflow)):
        return True

    def change() -> bool:
        resource = cluster.read()
        records = _read(resource)
        if uid in records:
            return False
        lock = cluster_lock.read_annotation(resource)
        if needs_lock and (lock is None or lock.workflow != run.workflow):
            raise StepError(f"The run {run.workflow} has lost the lock of cluster {cluster}. Submit a new run.")
        kept = {
            key: asdict(each) for key, each in records.items() if _can_start_again(cluster.kube, key, each.workflow)
        }
        kept[uid] = asdict(run)
        patch = {"metadata": {"annotations": {ANNOTATION: json.dumps(kept)}}}
        cluster.patch(patch, resource_version=resource.resource_version)
        return True

    return retry_on_conflict(change, f"The run could not be recorded on cluster {cluster}")


def _read(cluster: Cluster) -> dict[str, PastRun]:
    try:
        stored = json.loads(cluster.annotations.get(ANNOTATION, "{}"))
        return {uid: _parse(values) for uid, values in stored.items()}
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise DamagedPastRuns.of(cluster) from error


def _parse(values: dict[str, Any]) -> PastRun:
    """Ignore the fields that a later release has added."""
    run = PastRun(workflow=values["workflow"], operation=values["operation"], at=values["at"], state=values["state"])
    if not (isinstance(run.workflow, str) and isinstance(run.state, dict)):
        raise TypeError("workflow must be a string, and state an object")
    return run


def _uid_of(kube: Kube, workflow: str) -> str:
    run = kube.find("workflows", workflow) if os.environ.get("TIPHYS_WORKFLOW") else None
    return Meta(run).uid if run else ""


def _can_start_again(kube: Kube, uid: str, workflow: str) -> bool:
    run = kube.find("workflows", workflow)
    return run is not None and Meta(run).uid == uid and phase_of(run) != "Succeeded"
