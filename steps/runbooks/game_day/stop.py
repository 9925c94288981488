"""The `game-day-stop` exit handler, which stops a game day's running drills. It is safe to run at any time."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from steps.clients.kube.workflows import artifact_key, phase_of
from steps.cluster import client
from steps.cluster.client import Kube
from steps.core.declare import option, parameter, step
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME
from steps.drills import stop_drills
from steps.runbooks.game_day import options

if TYPE_CHECKING:
    from steps.runbooks.game_day.state import State

LIMIT_SECONDS = 300.0


@dataclass(frozen=True)
class GameDayStopOutputs:
    left: str = parameter("Names of the drills that did not stop in time. Empty if all stopped.")


@step("game-day-stop")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the game day.")
@options.workflow
def game_day_stop(namespace: str, workflow: str) -> GameDayStopOutputs:
    """Stop a game day's running drills, and wait until each has rolled back its changes."""
    running = stop_drills.stop_all(client.connect(namespace), workflow, LIMIT_SECONDS)
    if running:
        raise Temporary(
            f"These drills were still running {LIMIT_SECONDS:.0f} s after the stop request: {', '.join(running)}. "
            "Check their logs. The reap workflow rolls back any changes that they leave behind.",
            outputs=GameDayStopOutputs(" ".join(running)),
        )
    return GameDayStopOutputs("")


def finalize(kube: Kube, state: State) -> None:
    """Record each drill's outcome and mark the game day as stopped. Call this if `game-day-run` was killed."""
    from steps.runbooks.game_day.drill_runs import set_owner
    from steps.runbooks.game_day.state import now

    parent = kube.find("workflows", state.game_day)
    for child in state.children.values():
        workflow = kube.find("workflows", child.run)
        if workflow is None:
            child.phase = child.phase or "Gone"
            continue
        child.phase = phase_of(workflow)
        child.message = child.message or str((workflow.get("status") or {}).get("message") or "")
        child.report = child.report or artifact_key(workflow, "report-json")
        child.page = child.page or artifact_key(workflow, "report-html")
        if parent:
            set_owner(kube, parent, workflow)
    if not state.ended_at:
        state.stopped = state.stopped or "the game day was stopped"
        state.ended_at = now()
        log("game-day-finalized", drills=len(state.children), of=len(state.entries))
