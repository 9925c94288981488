"""Removes the pods of steps on lost nodes, so that Argo retries them or rolls their runs back.

Kubernetes keeps such a pod for as long as its Node exists, and Argo keeps its mutexes for as long as the pod does.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from steps.clients.kube.api import KubeApi, Object
from steps.clients.kube.errors import Conflict, NotFound
from steps.clients.kube.lost_nodes import node_of, silent_nodes
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import has_ended, name_of
from steps.clients.kube.workflows import WORKFLOW_LABEL
from steps.core.documents import lookup
from steps.core.log import log
from steps.core.polling import poll

LOST_SECONDS = 30.0
"""Time for which a node must have been silent. Kubernetes takes up to a minute more to notice the silence."""
CONFIRM_SECONDS = 15.0
"""Minimum time for which a step is observed, whatever the clocks say. A kubelet corrects a status in ten seconds."""
POLL_SECONDS = 3.0
_NODE_ID = "workflows.argoproj.io/node-id"
_OUTPUTS_COMPLETED = "workflows.argoproj.io/report-outputs-completed"


@dataclass(frozen=True, kw_only=True)
class LostStep:
    """A step whose node has been silent since `since`. `result` is the name of its WorkflowTaskResult."""

    run: str
    pod: str
    uid: str
    node: str
    since: datetime
    result: str


def run_of_step(pod: Object) -> str:
    """Return the run of a step that has not ended, or an empty string for any other pod, such as a MySQL server."""
    labels = Meta(pod).labels
    is_ours = labels.get("app.kubernetes.io/part-of") == "tiphys"
    # A cluster's `podLabels` could give its servers any label, but not this owner.
    is_argos = any(owner["kind"] == "Workflow" for owner in lookup(pod, "metadata", "ownerReferences") or [])
    return str(labels.get(WORKFLOW_LABEL, "")) if is_ours and is_argos and not has_ended(pod) else ""


def lost_steps(pods: Sequence[Object], now: datetime) -> list[LostStep]:
    """Return the steps on silent nodes. `pods` are all pods of the namespace."""
    silent = silent_nodes(pods, now)
    steps = []
    for pod in pods:
        run = run_of_step(pod)
        node = node_of(pod)
        if run and node in silent:
            uid = Meta(pod).uid
            result = lookup(pod, "metadata", "annotations", _NODE_ID) or name_of(pod)
            steps.append(LostStep(run=run, pod=name_of(pod), uid=uid, node=node, since=silent[node], result=result))
    return steps


def read_lost_steps(kube: KubeApi) -> list[LostStep]:
    return lost_steps(kube.all("pods"), datetime.now(UTC))


def remove_lost_steps(kube: KubeApi) -> None:
    """Remove the namespace's lost steps, and log them. This returns at once if no step is on a silent node."""
    suspects = read_lost_steps(kube)
    if suspects:
        log("silent-nodes-awaited", nodes=sorted({each.node for each in suspects}), limit_seconds=LOST_SECONDS)
    for step in confirm_and_remove(kube, suspects):
        log("lost-step-removed", run=step.run, pod=step.pod, node=step.node)


def confirm_and_remove(kube: KubeApi, suspects: list[LostStep]) -> list[LostStep]:
    """Wait until each step is back or lost. Delete the lost ones' pods by force, and return those steps.

    Several callers can do this at the same time.
    """
    if not suspects:
        return []
    lost_at = max(each.since for each in suspects) + timedelta(seconds=LOST_SECONDS)
    remaining = min((lost_at - datetime.now(UTC)).total_seconds(), LOST_SECONDS)
    for _ in poll(max(remaining, CONFIRM_SECONDS), interval=POLL_SECONDS):
        still_silent = {each.uid for each in read_lost_steps(kube)}
        suspects = [each for each in suspects if each.uid in still_silent]
        if not suspects:
            break
    for step in suspects:
        _remove(kube, step)
    return suspects


def _remove(kube: KubeApi, step: LostStep) -> None:
    # While a result is incomplete, Argo 4.1 creates the same pod again, whatever its retryStrategy says
    # (`NodeStatus.Fulfilled`). A drill would then start a second time instead of being rolled back.
    with suppress(NotFound):  # The step had not started.
        kube.label("workflowtaskresults", step.result, {_OUTPUTS_COMPLETED: "true"})
    with suppress(NotFound, Conflict):
        kube.delete("pods", step.pod, grace_seconds=0, uid=step.uid)
