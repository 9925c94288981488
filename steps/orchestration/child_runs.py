"""Starts, follows and stops the Workflows that a game day or a call has started. Each rolls back its own changes.

A running child has no owner reference, because deleting its parent would then skip its exit handler.
"""

import math
from collections.abc import Iterator, Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound, Unreachable
from steps.clients.kube.failures import failures_of
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import (
    FAILED,
    has_not_started,
    is_offloaded,
    is_over,
    lock_wait_message,
    nodes_of,
    phase_of,
    running_steps,
    shutdown_of,
    suspended_nodes,
)
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import GAME_DAY_LABEL
from steps.core.log import log
from steps.core.polling import poll

PAUSE_SECONDS = 1.0

LABEL = GAME_DAY_LABEL
"""Label on a drill's Workflow that names its game day."""

OWNER_UID = "tiphys.dev/game-day-uid"
"""Annotation on a drill's Workflow with the game day's UID, which distinguishes game days with the same name."""
CALLER_UID = "tiphys.dev/caller-uid"
"""Annotation with the UID of the Workflow that has called a run."""


def create_once(kube: Kube, workflow: Object) -> tuple[Object, bool]:
    """Create a Workflow unless an earlier attempt has done so. Return it, and whether it is new."""
    try:
        return kube.create("workflows", workflow), True
    except Conflict:
        return kube.get("workflows", name_of(workflow)), False


def follow(kube: Kube, run: str, interval: float) -> Iterator[tuple[float, Object]]:
    """Yield the elapsed seconds and the current Workflow, for as long as it exists."""
    for elapsed in poll(math.inf, interval=interval):
        try:
            workflow = kube.find("workflows", run)
        except Unreachable as error:
            log("api-server-unreachable", why=str(error))
            continue
        if workflow is None:
            return
        yield elapsed, workflow


def is_abandoned(parent: Object | None) -> bool:
    """Return whether a parent was stopped or deleted. If not, its pod got SIGTERM only because it was evicted."""
    return parent is None or stopping(parent) or Meta(parent).is_being_deleted


def stop(kube: Kube, run: str) -> None:
    """Ask a child to stop and roll back. This function is idempotent.

    A child that is still waiting for the cluster lock has nothing to roll back and is terminated instead. Argo would
    handle a Stop request only after acquiring the lock, which may be long after its parent has ended.
    """
    try:
        workflow = kube.find("workflows", run)
        if workflow is not None and has_not_started(workflow):
            try:
                version = Meta(workflow).resource_version
                kube.patch("workflows", run, {"spec": {"shutdown": "Terminate"}}, resource_version=version)
                log("drill-terminated", run=run, why="the drill had not started")
                return
            except Conflict:
                pass  # The drill may have started since it was read, so ask it to stop and roll back instead.
        kube.patch("workflows", run, {"spec": {"shutdown": "Stop"}})
        log("drill-stop-requested", run=run)
    except NotFound:
        log("drill-missing", run=run)


def stopping(workflow: Object) -> bool:
    """Return whether a Workflow has been asked to stop or terminate."""
    return bool(shutdown_of(workflow))


def orphans(workflows: Sequence[Object]) -> list[str]:
    """Return the names of the children that are still running although their parent has finished or was deleted.

    Those that are already stopping are omitted.

    Args:
        workflows: All Workflows in the namespace, from a single listing.
    """
    live_uids = {str(workflow["metadata"].get("uid")) for workflow in workflows if not is_over(workflow)}
    return [
        name_of(workflow)
        for workflow in workflows
        for annotation in (OWNER_UID, CALLER_UID)
        if (owner := Meta(workflow).annotations.get(annotation))
        and owner not in live_uids
        and not is_over(workflow)
        and not stopping(workflow)
    ]


def activity_of(workflow: Object) -> str:
    """Describe what a child is currently doing, for the log."""
    if suspended_nodes(workflow):
        return "waiting for approval: tiphys resume {name} -p approve=YES|NO -n {namespace}".format(
            **workflow["metadata"]
        )
    if is_offloaded(workflow):
        return "its steps are only in Argo's database; if it waits for approval, answer in the Argo UI"
    if steps := running_steps(workflow):
        return ", ".join(steps)
    message = lock_wait_message(workflow) or str((workflow.get("status") or {}).get("message") or "")
    return message or (phase_of(workflow) or "Pending").lower()


def failure_message(child: Object) -> str:
    """Return the error of a child's failed step, or else the run's own message, which rarely has the cause."""
    failures = failures_of(nodes_of(child).values()) if phase_of(child) in FAILED else []
    reasons = " ".join(each.reason for each in failures).rstrip(".")
    return reasons or str((child.get("status") or {}).get("message") or "")
