"""The Workflows of a game day's drills: each is created once, and found by its name after a restart."""

from __future__ import annotations

from steps.errors import Refused
from steps.game_day.plan import Entry, child_name
from steps.game_day.state import State
from steps.kube.client import Kube, Object
from steps.kube.errors import Conflict, NotFound
from steps.kube.workflows import instance_labels, is_over, phase_of
from steps.log import log
from steps.mysql.innodbcluster import GAME_DAY_LABEL

LABEL = GAME_DAY_LABEL
"""Label of a drill's Workflow: its game day."""

OWNER_UID = "tiphys.dev/game-day-uid"
"""Annotation of a drill's Workflow: tells game days of one name apart."""

TTL = {"secondsAfterSuccess": 7 * 86400, "secondsAfterFailure": 30 * 86400}


def manifest(state: State, uid: str, number: int, entry: Entry, parent: Object | None = None) -> Object:
    """Return the Workflow of a drill.

    The game day's Workflow does not own it while it runs: deleting the owner would delete the drill in the middle of a
    fault, without its exit handler. It gets its owner when it has ended (`set_owner`).

    Args:
        state: of the game day.
        uid: of the game day's Workflow.
        number: of the drill.
        entry: the drill.
        parent: the game day's Workflow, whose controller also runs the drill.
    """
    parameters = {**entry.given, "cluster": state.cluster}
    if entry.template == "failover-drill":
        parameters["fault"] = entry.fault
    labels = {
        "app.kubernetes.io/part-of": "tiphys",
        "tiphys.dev/trigger": "game-day",
        "tiphys.dev/cluster": state.cluster,
        "tiphys.dev/template": entry.template,
        LABEL: state.game_day,
        **instance_labels(parent),
    }
    return {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "Workflow",
        "metadata": {
            "name": child_name(state.game_day, number, entry.fault),
            "labels": labels,
            "annotations": {OWNER_UID: uid},
        },
        "spec": {
            "workflowTemplateRef": {"name": entry.template},
            "arguments": {"parameters": [{"name": key, "value": value} for key, value in sorted(parameters.items())]},
            "ttlStrategy": dict(TTL),
        },
    }


def start(kube: Kube, workflow: Object) -> Object:
    """Create a drill's run, or return the one that an earlier attempt has created.

    Raises:
        Refused: another run has this name.
    """
    name = str(workflow["metadata"]["name"])
    try:
        created = kube.create("workflows", workflow)
        log("drill-started", run=name)
        return created
    except Conflict:
        existing = kube.get("workflows", name)
    metadata = existing["metadata"]
    if (metadata.get("annotations") or {}).get(OWNER_UID) != workflow["metadata"]["annotations"][OWNER_UID]:
        raise Refused(
            f"There is already a run {name}, which does not belong to this game day. Delete it, or give the game day "
            "another name."
        )
    log("drill-found", run=name, phase=phase_of(existing))
    return existing


def set_owner(kube: Kube, parent: Object, child: Object) -> None:
    """Let a drill's run be deleted with its game day's, once it has ended."""
    if not is_over(child):
        return
    metadata = parent["metadata"]
    owner = {key: parent[key] for key in ("apiVersion", "kind")} | {"name": metadata["name"], "uid": metadata["uid"]}
    if not child["metadata"].get("ownerReferences"):
        try:
            kube.patch("workflows", str(child["metadata"]["name"]), {"metadata": {"ownerReferences": [owner]}})
        except NotFound:
            return
