"""Records on a server's pod that a repair could not rejoin it, so that the diagnosis does not advise another repair.

The record no longer applies once the pod has been replaced, or the server has received further transactions.
"""

import hashlib
from collections.abc import Sequence
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import Kube
from steps.cluster.operations.repair.plan import Kind, RepairPlan
from steps.cluster.operations.repair.state import Status, Survey

ANNOTATION = "tiphys.dev/rejoin-failed"


def record_failed_rejoin(kube: Kube, survey: Survey, pod: str) -> None:
    with suppress(NotFound):
        kube.annotate("pods", pod, {ANNOTATION: _digest(survey.servers[pod])})


def failed_rejoins(survey: Survey, plan: RepairPlan, pods: Sequence[Object]) -> list[str]:
    """Return the servers that `plan` would rejoin to a running group, although an earlier repair failed at that."""
    recorded = {pod.name: pod.annotations.get(ANNOTATION) for pod in map(Meta, pods)}
    # The plan waits for a server on which the operator is making an attempt of its own.
    joining = {each.pod for each in plan.actions if plan.is_running and each.kind in (Kind.REJOIN, Kind.WAIT)}
    return [pod for pod, status in survey.servers.items() if pod in joining and recorded.get(pod) == _digest(status)]


def _digest(status: Status) -> str:
    return hashlib.sha256(f"{status.uuid} {status.executed}".encode()).hexdigest()[:12]
