"""The steps that run and stop a game day.

`game-day-run` runs each drill as its own Workflow and waits for a steady state before each. It stores its state in the
bucket and gives the drills deterministic names. It can therefore resume after its pod is lost, or is evicted by one of
its own drills. The exit handler `game-day-stop` is safe to run at any time.

A game day is not a `Change`. It changes nothing itself, and each drill takes the cluster lock and measures in its own
process, with one clock.
"""

import os
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Conflict
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import (
    FAILED,
    artifact_key,
    is_offloaded,
    is_over,
    phase_of,
    resume_patch,
    suspended_nodes,
)
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.settings import is_switched_off
from steps.core import polling
from steps.core.declare import option, parameter, step
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME
from steps.core.termination import stop_on_sigterm
from steps.drills.facts import kill_switch_message, read_kill_switch
from steps.orchestration import child_runs
from steps.orchestration.child_runs import activity_of, failure_message
from steps.runbooks.game_day import drill_runs, plan, state
from steps.runbooks.game_day.drill_runs import report_of, set_owner
from steps.runbooks.game_day.options import SequenceOptions
from steps.runbooks.game_day.options import workflow as workflow_option
from steps.runbooks.game_day.state import DrillRun, State, now
from steps.runbooks.game_day.steady_state import ClusterStatus, check_steady_state, wait_until_steady

PAUSE_SECONDS = 1.0
STATUS_INTERVAL = 15.0
"""Interval at which a running drill's status is logged even if it has not changed."""
SWITCH_GRACE_SECONDS = 20.0
"""Time allowed for a drill to react to the kill switch on its own before the game day stops the drill."""
STOP_SECONDS = 300.0
"""Time allowed for a drill to roll back its changes after a stop request."""

STOP_ALL_SECONDS = 300.0


@dataclass(frozen=True)
class GameDayRunOutputs:
    drills: int = parameter("Number of drills that were started.")
    stopped: str = parameter("Reason why the game day ended before its last drill, if it did.")


@dataclass(frozen=True)
class Rules:
    """Settings that control whether a game day continues. See :mod:`steps.runbooks.game_day.options` for details."""

    on_failure: str = "continue"
    steady_limit_seconds: float = 360.0
    drill_limit_seconds: float = 3600.0
    approved: bool = False


@step("game-day-run")
def game_day_run(options: SequenceOptions) -> GameDayRunOutputs:
    """Run the drills in sequence, and wait for a steady state before each.

    The step succeeds even if drills fail or the game day is stopped. The report shows the outcome.
    """
    stop_reason = stop_on_sigterm()
    entries = plan.read(options.drills, allow_outage=options.allow_outage)
    approved_plan.require_covered(plan.scope(options.cluster, entries))
    rules = Rules(
        options.on_failure, options.steady_limit_seconds, 60.0 * options.drill_limit_minutes, options.approved
    )
    with closing(Bucket.from_environment(connections=2)) as bucket:
        kube = client.connect(options.namespace)
        day_state = state.load(bucket, options.workflow)
        if day_state is None:
            day_state = State(options.workflow, options.namespace, options.cluster, now(), entries)
            day_state.cluster_uid = kube.cluster(options.cluster).uid
        GameDay(kube, bucket, day_state, rules, stop_reason).run()
        return GameDayRunOutputs(len(day_state.children), day_state.stopped)


class GameDay:
    """Runs a game day, starting or resuming from its saved state.

    Args:
        state: Current state, which is updated in place.
        stop_reason: Returns the reason why this process must exit, or an empty string.
        check: Checks whether the cluster is steady.
    """

    def __init__(
        self,
        kube: Kube,
        bucket: Bucket,
        state: State,
        rules: Rules,
        stop_reason: Callable[[], str] = lambda: "",
        check: Callable[[ClusterHandle], ClusterStatus] = check_steady_state,
    ) -> None:
        self._check = check
        self._kube, self._bucket, self.state, self._rules, self._stop_reason = kube, bucket, state, rules, stop_reason
        self._switch_at: float | None = None

    def run(self) -> None:
        """Run the remaining drills.

        Raises:
            Temporary: This process must exit, but the game day was not stopped. A restarted step resumes it.
        """
        state = self.state
        for number, entry in enumerate(state.entries, 1):
            if state.stopped or not self._wait_until_steady(number - 1):
                break
            state.stopped = self._must_stop() or self._ended_reason()
            if state.stopped:
                break
            log("drill-scheduled", number=number, of=len(state.entries), drill=entry.label)
            child = self._run_drill(number)
            verdict = self._verdict(child)
            log("drill-ended", number=number, of=len(state.entries), run=child.run, phase=child.phase, verdict=verdict)
            passed = verdict == "PASS" and child.phase not in FAILED
            if self._rules.on_failure == "stop" and not passed and number < len(state.entries):
                state.stopped = state.stopped or (
                    f"drill {number} ({entry.label}) did not pass, and on-failure is set to stop"
                )
        if not state.stopped:
            self._wait_until_steady(len(state.entries))
        elif state.children and max(state.children) not in state.looks:
            self._wait_until_steady(max(state.children))
        state.ended_at = now()
        self._save()
        log("game-day-ended", drills=len(state.children), of=len(state.entries), stopped=state.stopped)

    def _save(self) -> None:
        state.save(self._bucket, self.state)

    def _wait_until_steady(self, after: int) -> bool:
        """Wait until the cluster is steady, record the check, and return whether it passed.

        `after` is the number of the preceding drill, or 0 before the first drill.
        """
        state = self.state
        if after not in state.looks:
            limit = self._rules.steady_limit_seconds
            steady_check = wait_until_steady(
                ClusterHandle(self._kube, state.cluster), limit, self._must_stop, check=self._check
            )
            state.looks[after] = steady_check
            if not steady_check.steady and not state.stopped:
                reason = self._must_stop() or (
                    f"the cluster was not steady within {steady_check.waited_seconds:.0f} s: "
                    f"{'; '.join(steady_check.lacking)}"
                )
                if after < len(state.entries):
                    state.stopped = reason
            self._save()
        return state.looks[after].steady

    def _run_drill(self, number: int) -> DrillRun:
        """Start a drill unless its Workflow already exists, and wait for the drill to finish."""
        state, entry = self.state, self.state.entries[number - 1]
        parent = self._parent()
        uid = Meta(parent).uid if parent else state.game_day
        child = state.children.get(number)
        if child is None:
            workflow = drill_runs.start(self._kube, drill_runs.manifest(state, uid, number, entry, parent))
            child = state.children[number] = DrillRun(name_of(workflow), Meta(workflow).uid)
            self._save()
        self._follow(number, child)
        ended_workflow = self._kube.find("workflows", child.run)
        # If the game day is being deleted, do not set it as the drill's owner. Kubernetes would delete the drill too.
        if ended_workflow and (parent := self._parent()) and not Meta(parent).is_being_deleted:
            drill_runs.set_owner(self._kube, parent, ended_workflow)
        self._save()
        return child

    def _follow(self, number: int, child: DrillRun) -> None:
        logged_at = 0.0
        stop_by: float | None = None
        logged_activity = ""
        for elapsed, workflow in child_runs.follow(self._kube, child.run, PAUSE_SECONDS):
            child.phase = phase_of(workflow)
            child.message = child.message or failure_message(workflow)
            if is_over(workflow):
                child.report, child.page = _report_key(workflow, "json"), _report_key(workflow, "html")
                return
            if self._approve(workflow):
                continue
            if (activity := activity_of(workflow)) != logged_activity or elapsed - logged_at >= STATUS_INTERVAL:
                log("drill-running", number=number, run=child.run, at=activity, seconds=round(elapsed))
                logged_activity, logged_at = activity, elapsed
            if stop_by is None and (reason := self._stop_child(elapsed)):
                # The game day continues after a drill times out, but ends if a drill is stopped for another reason.
                if elapsed <= self._rules.drill_limit_seconds:
                    self.state.stopped = self.state.stopped or reason
                child.message = reason
                child_runs.stop(self._kube, child.run)
                stop_by = elapsed + STOP_SECONDS
            if stop_by is not None and elapsed > stop_by:
                child.message += f"; the drill was still running {STOP_SECONDS:.0f} s after the stop request"
                self.state.stopped = self.state.stopped or child.message
                return
        child.phase, child.message = "Gone", "the drill's run was deleted"

    def _stop_child(self, seconds: float) -> str:
        """Return the reason why the running drill must be stopped now, or an empty string."""
        limit = self._rules.drill_limit_seconds
        if seconds > limit:
            return f"the drill exceeded its time limit of {limit / 60:.0f} min"
        reason = self._must_stop()
        if reason and self._switch_at is not None and polling.now() - self._switch_at < SWITCH_GRACE_SECONDS:
            return ""
        return reason

    def _approve(self, child: Object) -> bool:
        """Approve a waiting drill if the game day was approved, and return whether an approval was sent."""
        if not self._rules.approved or not suspended_nodes(child):
            return False
        name = name_of(child)
        try:
            self._kube.patch("workflows", name, resume_patch(child, {"approve": "YES"}))
        except Conflict:
            # The drill's Workflow changed after it was read. If it still needs approval, the next poll tries again.
            return False
        log("drill-approved", run=name, by=f"the approval of {self.state.game_day}")
        return True

    def _verdict(self, child: DrillRun) -> str:
        report = report_of(self._bucket, child)
        return str(report["verdict"]) if report else "none"

    def _ended_reason(self) -> str:
        """Return a reason if the game day's Workflow was stopped or deleted, even if SIGTERM has not arrived yet."""
        parent = self._parent()
        if parent is None:
            # If this step runs under Argo and its Workflow object is missing, the game day was deleted.
            return "the game day was deleted" if os.environ.get("TIPHYS_WORKFLOW") else ""
        if child_runs.is_abandoned(parent):
            return "the game day was stopped"
        return ""

    def _parent(self) -> Object | None:
        return self._kube.find("workflows", self.state.game_day)

    def _must_stop(self) -> str:
        """Return the reason why the game day must end, or an empty string.

        Raises:
            Temporary: This process must exit, but the game day was not stopped.
        """
        if reason := self._stop_reason():
            if child_runs.is_abandoned(self._parent()):
                return "the game day was stopped"
            if os.environ.get("TIPHYS_WORKFLOW"):
                raise Temporary(f"{reason}, but the game day was not stopped. It resumes when this step is restarted.")
            return reason
        try:
            value = read_kill_switch(self._kube)
        except StepError:
            return ""  # Continue the game day if the API server is unavailable.
        if is_switched_off(value):
            self._switch_at = self._switch_at or polling.now()
            return kill_switch_message(value)
        return ""


def _report_key(drill: Object, extension: str) -> str:
    if is_offloaded(drill):
        return f"runs/{name_of(drill)}/{Meta(drill).uid}/report.{extension}"
    return artifact_key(drill, f"report-{extension}")


@dataclass(frozen=True)
class GameDayStopOutputs:
    left: str = parameter("Names of the drills that did not stop in time. Empty if all stopped.")


@step("game-day-stop")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the game day.")
@workflow_option
def game_day_stop(namespace: str, workflow: str) -> GameDayStopOutputs:
    """Stop a game day's running drills, and wait until each has rolled back its changes."""
    running = drill_runs.stop_all(client.connect(namespace), workflow, STOP_ALL_SECONDS)
    if running:
        raise Temporary(
            f"These drills were still running {STOP_ALL_SECONDS:.0f} s after the stop request: {', '.join(running)}. "
            "Check their logs. The reap workflow rolls back any changes that they leave behind.",
            outputs=GameDayStopOutputs(" ".join(running)),
        )
    return GameDayStopOutputs("")


def finalize(kube: Kube, state: State) -> None:
    """Record each drill's outcome and mark the game day as stopped. Call this if `game-day-run` was killed."""
    parent = kube.find("workflows", state.game_day)
    for child in state.children.values():
        workflow = kube.find("workflows", child.run)
        if workflow is None:
            child.phase = child.phase or "Gone"
            continue
        child.phase = phase_of(workflow)
        child.message = child.message or failure_message(workflow)
        child.report = child.report or artifact_key(workflow, "report-json")
        child.page = child.page or artifact_key(workflow, "report-html")
        if parent:
            set_owner(kube, parent, workflow)
    if not state.ended_at:
        state.stopped = state.stopped or "the game day was stopped"
        state.ended_at = now()
        log("game-day-finalized", drills=len(state.children), of=len(state.entries))
