"""Creates the Workflows of a game day's drills, and reads their reports. A restarted step finds them by name."""

import json
from contextlib import suppress
from pathlib import Path
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound, Unreachable
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import is_over, phase_of
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.cluster.model.client import Kube
from steps.core.errors import Refused
from steps.core.log import log
from steps.core.polling import poll
from steps.orchestration.child_runs import LABEL, OWNER_UID, PAUSE_SECONDS, create_once, stop, stopping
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
    existing, is_new = create_once(kube, workflow)
    if is_new:
        log("drill-started", run=name)
        return existing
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
    if not Meta(child).owners:
        with suppress(NotFound):
            kube.patch("workflows", name_of(child), {"metadata": {"ownerReferences": [owner]}})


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


def copy_page(bucket: Bucket, child: DrillRun, target: Path) -> bool:
    """Copy a drill's HTML report to the file `target`, and return whether the report existed."""
    if not child.page:
        return False
    target.parent.mkdir(exist_ok=True)
    try:
        target.write_bytes(bucket.get(child.page))
    except ObjectNotFound:
        return False
    return True


def drill_workflows(kube: Kube, game_day: str) -> list[Object]:
    return kube.all("workflows", f"{LABEL}={game_day}")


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
