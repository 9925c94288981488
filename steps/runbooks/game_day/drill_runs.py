"""Creates the Workflows of a game day's drills, and reads their reports. A restarted step finds them by name."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict, NotFound
from steps.clients.kube.failures import failures_of
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import FAILED, is_over, nodes_of, phase_of
from steps.clients.s3.bucket import Bucket, ObjectNotFound
from steps.cluster.model.client import Kube
from steps.core.errors import Refused
from steps.core.log import log
from steps.drills.stop_drills import LABEL, OWNER_UID
from steps.orchestration.manifest import run_manifest
from steps.runbooks.game_day.plan import Entry, child_name
from steps.runbooks.game_day.state import DrillRun, State


def manifest(state: State, uid: str, number: int, entry: Entry, parent: Object | None = None) -> Object:
    """Return the Workflow manifest of a drill.

    The manifest has no owner reference, because deleting the game day would then delete the drill during a fault and
    skip its exit handler. `set_owner` adds the reference after the drill has finished.

    Args:
        uid: UID of the game day's Workflow.
        number: Position of the drill in the game day, starting at 1.
        parent: The game day's Workflow. The drill is assigned to the same Argo controller.
    """
    parameters = {**entry.given, "cluster": state.cluster}
    if entry.template == "failover-drill":
        parameters["fault"] = entry.fault
    name = child_name(state.game_day, number, entry.fault)
    run = run_manifest(name, entry.template, "game-day", parameters, parent)
    run["metadata"]["labels"][LABEL] = state.game_day
    run["metadata"]["annotations"] = {OWNER_UID: uid}
    return run


def start(kube: Kube, workflow: Object) -> Object:
    """Create a drill's Workflow, or return the one from an earlier attempt. Raise Refused if the name is taken."""
    name = name_of(workflow)
    try:
        created = kube.create("workflows", workflow)
        log("drill-started", run=name)
        return created
    except Conflict:
        existing = kube.get("workflows", name)
    metadata = existing["metadata"]
    if (metadata.get("annotations") or {}).get(OWNER_UID) != workflow["metadata"]["annotations"][OWNER_UID]:
        raise Refused(
            f"A run named {name} already exists and does not belong to this game day. Delete it, or use a different "
            "name for the game day."
        )
    log("drill-found", run=name, phase=phase_of(existing))
    return existing


def set_owner(kube: Kube, parent: Object, child: Object) -> None:
    """Make the game day the owner of a finished drill's Workflow, so that they are deleted together."""
    if not is_over(child):
        return
    metadata = parent["metadata"]
    owner = {key: parent[key] for key in ("apiVersion", "kind")} | {"name": metadata["name"], "uid": metadata["uid"]}
    if not child["metadata"].get("ownerReferences"):
        with suppress(NotFound):
            kube.patch("workflows", name_of(child), {"metadata": {"ownerReferences": [owner]}})


def failure_message(child: Object) -> str:
    """Return the error of a drill's failed step, or else the run's own message, which rarely has the cause."""
    failures = failures_of(nodes_of(child).values()) if phase_of(child) in FAILED else []
    reasons = " ".join(each.reason for each in failures).rstrip(".")
    return reasons or str((child.get("status") or {}).get("message") or "")


def report_of(bucket: Bucket, child: DrillRun) -> dict[str, Any] | None:
    """Return a drill's report.json, or None if it is missing or unreadable."""
    if not child.report:
        return None
    try:
        report: Any = json.loads(bucket.get(child.report))
    except ObjectNotFound:
        log("report-missing", run=child.run, key=child.report)
        return None
    except ValueError as error:
        log("report-unreadable", run=child.run, key=child.report, why=str(error))
        return None
    return report if isinstance(report, dict) else None


def copy_page(bucket: Bucket, child: DrillRun, target: str) -> bool:
    """Copy a drill's HTML report to the key `target`, and return whether the report existed."""
    if not child.page:
        return False
    try:
        bucket.put(target, bucket.get(child.page))
    except ObjectNotFound:
        return False
    return True
