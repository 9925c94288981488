"""Stops the Workflows of a game day's drills. Each drill rolls back its own changes."""

from __future__ import annotations

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound, Unreachable
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import has_not_started, is_over
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import GAME_DAY_LABEL
from steps.core.log import log
from steps.core.polling import poll

PAUSE_SECONDS = 1.0

LABEL = GAME_DAY_LABEL
"""Label on a drill's Workflow that names its game day."""

OWNER_UID = "tiphys.dev/game-day-uid"
"""Annotation on a drill's Workflow with the game day's UID, which distinguishes game days with the same name."""


def drill_workflows(kube: Kube, game_day: str) -> list[Object]:
    return kube.all("workflows", f"{LABEL}={game_day}")


def stop(kube: Kube, run: str) -> None:
    """Ask a drill's Workflow to stop and roll back its fault. This function is idempotent.

    A drill that is still waiting for the cluster lock has nothing to roll back and is terminated instead. Argo would
    handle a Stop request only after acquiring the lock, which may be long after the game day has ended.
    """
    try:
        workflow = kube.find("workflows", run)
        if workflow is not None and has_not_started(workflow):
            try:
                version = str(workflow["metadata"]["resourceVersion"])
                kube.patch("workflows", run, {"spec": {"shutdown": "Terminate"}}, resource_version=version)
                log("drill-terminated", run=run, why="the drill had not started")
                return
            except Conflict:
                pass  # The drill may have started since it was read, so ask it to stop and roll back instead.
        kube.patch("workflows", run, {"spec": {"shutdown": "Stop"}})
        log("drill-stop-requested", run=run)
    except NotFound:
        log("drill-missing", run=run)


def stop_all(kube: Kube, game_day: str, limit_seconds: float) -> list[str]:
    """Stop a game day's drills, wait for them to finish, and return the names of those that did not finish in time."""
    for child in drill_workflows(kube, game_day):
        if not is_over(child) and not stopping(child):
            stop(kube, name_of(child))
    logged: list[str] = []
    for _ in poll(limit_seconds, interval=PAUSE_SECONDS):
        try:
            running = [name_of(child) for child in drill_workflows(kube, game_day) if not is_over(child)]
        except Unreachable as error:
            running = [f"(unknown: {error})"]
        if running != logged:
            log("drills-awaited", runs=running)
            logged = running
        if not running:
            break
    return running


def stopping(workflow: Object) -> bool:
    """Return whether a Workflow has been asked to stop or terminate."""
    return bool((workflow.get("spec") or {}).get("shutdown"))


def orphans(workflows: Sequence[Object]) -> list[str]:
    """Return the names of orphaned drills, which are still running although their game day has finished or was deleted.

    Drills that are already stopping are omitted.

    Args:
        workflows: All Workflows in the namespace, from a single listing.
    """
    live_uids = {str(workflow["metadata"].get("uid")) for workflow in workflows if not is_over(workflow)}
    return [
        name_of(workflow)
        for workflow in workflows
        if (owner := (workflow["metadata"].get("annotations") or {}).get(OWNER_UID))
        and owner not in live_uids
        and not is_over(workflow)
        and not stopping(workflow)
    ]
