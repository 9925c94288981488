"""The base class of a step that changes a cluster.

    plan (also the dry run) -> approval -> plan again -> lock -> apply -> verify -> outputs;  on failure: roll back

A run that needs approval ends its pod after the plan. The template shows the form, and then starts the step again.
"""

from __future__ import annotations

import os
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from functools import cached_property
from pkgutil import resolve_name
from typing import Any, ClassVar, Generic, TypeVar, cast

from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import Credentials
from steps.cluster.health.primary_state import primary_state_warnings
from steps.cluster.locks import cluster_lock, journal, past_runs
from steps.cluster.locks.history import History, HistoryStore
from steps.cluster.locks.hold import HeldLock, acquire_lock, hold_lock, interrupted_run, lock_refusals
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.move_record import active_move, move_refusals
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.approval import AWAITS_APPROVAL, Approval, Asks
from steps.cluster.model.policy.auto_repair import CURES, RepairPolicy, is_automatic
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.protection import require_approval
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import role_of
from steps.cluster.operations.event_handover import keeping_events
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.join_guard_event import update_guard_events
from steps.cluster.operations.restarts.soundness import warn_of_unsound_members
from steps.cluster.operations.standby_fence import changing_standby
from steps.cluster.operations.switching.pending import wait_for_group_action
from steps.cluster.operations.switching.review import review_switch
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.group import Group
from steps.cluster.state.lost_quorum import make_way_for_repair
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.advice import Advice, Risk, note_risk, offer_only
from steps.core.blocker import Blocker, split_blockers
from steps.core.declare import TargetOptions
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import log
from steps.core.outputs import PLAN, reporting_unchanged, write_output
from steps.core.runbook import Declaration, declarations
from steps.core.step_result import RUNBOOK
from steps.core.termination import refuse_if_stopped, stop_on_sigterm
from steps.core.text import DRY_RUN, DRY_RUN_REFUSED, numbered, wrapped
from steps.orchestration.auto_repair.permission import automatic_refusals
from steps.orchestration.frame.result import complete_summary
from steps.orchestration.rollback.custom import with_rollback_mark

Options = TypeVar("Options", bound=TargetOptions)
Outputs = TypeVar("Outputs")
Found = TypeVar("Found")
PreflightOutputs = TypeVar("PreflightOutputs")

FAILURE = "failure"
"""Key in the lock's state for the error that started a rollback. A retry then continues the rollback."""
RELEASE_SECONDS = 60.0
"""Time to keep retrying the release of the lock before leaving it to the exit handler."""
REFUSED = "The run was refused, and nothing was changed:"
_REFUSED_AGAIN = "This attempt was refused:"
_MAX_PLAN = 10_000
"""Limit on the characters of a plan that are added to the Workflow."""


@dataclass(kw_only=True)
class Plan(Generic[Found]):
    """The result of :meth:`Change.plan`.

    Attributes:
        actions: The actions in order, as the dry run lists them.
        scope: Short phrases for the actions, objects and kinds of loss that an approval covers, without any count or
            time that may change while the run waits. The default is `actions`.
        may_grow: The counts that can grow between the approval and the change, such as "the number of rows".
        text: The plan as shown after the first sentence of a dry run, if a list of `actions` is not enough.
        nothing_to_do: The summary of a run that ends here, because the cluster is already as requested.
        state: JSON values to store in the cluster lock, for a retry and for the rollback.
        seconds: Upper limit of the change's duration. Outside a workflow, the lock expires after it.
        advice: What to do instead, if the plan has refusals.
        found: What the plan has read, as an immutable value. A plan with refusals need not have it.
        details: Lines that are shown after the plan.
        measures: False if the change cannot affect the test clients of a `MeasuredChange`.
        waits_for_move: False if the change cannot disturb a move from another server, although its runbook could.
        switches: Whether the change switches the primary, so that the plan must name the sessions in its way.
        blockers: Reasons to refuse that have their own advice. Those that `accept` names become warnings.
        risk: What this plan can cost, for the advice after a dry run. The default is the worst that the runbook can do.
    """

    actions: Sequence[str] = ()
    refusals: list[str] = field(default_factory=list)
    warnings: Sequence[str] = ()
    scope: Collection[str] | None = None
    may_grow: str = ""
    text: str = ""
    nothing_to_do: str = ""
    state: Mapping[str, Any] = field(default_factory=dict)
    seconds: float = 3600
    advice: Sequence[Advice] = ()
    found: Found | None = None
    details: Sequence[str] = ()
    measures: bool = True
    waits_for_move: bool = True
    switches: bool = False
    blockers: Sequence[Blocker] = ()
    risk: Risk | None = None


@dataclass(frozen=True, kw_only=True)
class Decision(Generic[Found]):
    """The result of :meth:`Change.preflight`: whether the run continues, and the plan or the refusal as text."""

    text: str
    go: bool = False
    needs_approval: bool = False
    found: Found | None = None
    is_refused: bool = False


class Change(ABC, Generic[Options, Outputs, Found]):
    """One attempt to change a cluster. A subclass supplies `plan`, `apply`, `verify` and `outputs`.

    The last three get the plan's `found`. Attributes of a subclass hold only the progress of `apply`.

    Attributes:
        declaration: The runbook's rules, including the function that rolls it back.
        polls_stop_reason: Whether the runbook checks `stop_reason` while it works. If not, SIGTERM ends the process
            at once, and the exit handler rolls back.
        always_asks: Whether `preflight` asks for approval on every cluster, and not only in production.
        records_start: Whether a runbook without `cluster_lock` records that it began, for a later attempt's summary.
        has_own_lock: Whether a runbook without `cluster_lock` guards a switch with a lock of its own. The frame then
            keeps the run's history, and `may_have_changed` must recognize an earlier attempt.
        stop_reason: Returns the reason to stop after a SIGTERM, or an empty string.
        verified: Whether the change has passed `verify`.
        held: The cluster lock. It exists from `apply` onwards, if the declaration has `cluster_lock`.
    """

    declaration: ClassVar[Declaration]
    polls_stop_reason: ClassVar[bool] = False
    always_asks: ClassVar[bool] = False
    records_start: ClassVar[bool] = False
    has_own_lock: ClassVar[bool] = False
    verified = False
    _failure = ""
    _earlier_change = ""
    _adds_guard_events = True
    _earlier_history = History()
    _final_history: History | None = None
    held: HeldLock

    def __init__(self, options: Options) -> None:
        self.options = options
        self.cluster = options.cluster
        self.workflow = options.workflow or ""
        self.dry_run = options.dry_run
        self.stop_reason: Callable[[], str] = stop_on_sigterm() if self.polls_stop_reason else lambda: ""

    @abstractmethod
    def plan(self) -> Plan[Found]:
        """Read the cluster and decide what to do, without changing anything.

        After an interruption, `interrupted` has the state of the first plan, and the cluster may be half changed.
        """

    @abstractmethod
    def apply(self, found: Found) -> None:
        """Make the changes that are still missing."""

    @abstractmethod
    def verify(self, found: Found) -> None:
        """Read the result from the cluster, and raise StepError if it is not what was planned."""

    @abstractmethod
    def outputs(self, summary: str, found: Found | None) -> Outputs:
        """Return the step's outputs, also after a refusal or a failure.

        Args:
            summary: The text of a run that changed nothing. It is empty once `apply` has started.
        """

    def roll_back(self) -> str:
        """Revert a failed attempt with the declared function, and return a sentence about the result, if any."""
        if not self.declaration.rollback:
            return ""
        outcome = resolve_name(self.declaration.rollback)(self.kube, self.cluster, self.held.lock)
        return outcome if isinstance(outcome, str) else ""

    def lock_refusals(self, found: Found | None = None) -> list[str]:
        """Return the reason why the run cannot take the cluster lock, if there is one."""
        return lock_refusals(self.resource, self.workflow) if self.declaration.cluster_lock else []

    @cached_property
    def kube(self) -> Kube:
        return client.connect(self.options.namespace)

    @cached_property
    def resource(self) -> Cluster:
        """The InnoDBCluster before this attempt changed it."""
        return self.kube.cluster(self.cluster)

    @cached_property
    def credentials(self) -> Credentials:
        return root_credentials(self.kube, self.resource)

    @cached_property
    def snapshot(self) -> ClusterSnapshot:
        """The pods and the topology at the time of the plan."""
        return read_settled_cluster(self.kube, self.cluster, self.credentials)

    @cached_property
    def interrupted(self) -> ClusterLock | None:
        """The lock that an earlier attempt of this run has left, or None."""
        if self.dry_run or not self.declaration.cluster_lock:
            return None
        return interrupted_run(self.resource, self.workflow, self.declaration.name)

    @cached_property
    def automatic(self) -> RepairPolicy | None:
        """The limits that the run must keep if auto-repair has started it, or else None."""
        if self.declaration.name in CURES and is_automatic(self.kube, self._run_name):
            return RepairPolicy.of(with_declared(self.kube, self.resource, strict=True))
        return None

    def switch_rules(self) -> SwitchRules | None:
        """Return the rules that the run's parameters set for a switch, if the runbook has such parameters."""
        return None

    @property
    def _live_group(self) -> Group:
        return Group(kube=self.kube, cluster=self.cluster, credentials=self.credentials)

    @property
    def _history_store(self) -> HistoryStore:
        return HistoryStore(self.kube, self.cluster, self.workflow)

    @property
    def _run_name(self) -> str:
        return self.workflow or os.environ.get("TIPHYS_WORKFLOW", "")

    def automatic_refusals(self) -> list[str]:
        """Return the reasons why an automatic run must stop now, such as the kill switch."""
        if not self.automatic:
            return []
        return automatic_refusals(self.kube, self.cluster, self.declaration.name, self._run_name)

    def run(self) -> Outputs:
        """Plan the change, and make it unless the run is dry, refused or waits for approval."""
        with reporting_unchanged(unless=self.may_have_changed), self._naming_earlier_attempt():
            self._load_record()
            self._load_earlier_attempts()
            plan = self._checked_plan()
            if plan.refusals:
                outputs = self.outputs(self.describe_refusal(plan), plan.found) if self.dry_run else None
                raise self.refusal(plan, outputs)
            if summary := self._reason_to_end(plan):
                return self.outputs(summary, plan.found)
        self._write_plan(plan)
        if self.records_start:
            self._store_record({})
        try:
            self._change(plan)
        except StepError as error:
            self._failure = str(error)
            if error.outputs is None and not isinstance(error, Temporary):
                with suppress(StepError):  # The error is more important than outputs that cannot be read.
                    error.outputs = self._outputs_with_history(plan)
            raise
        return self._outputs_with_history(plan)

    def _write_plan(self, plan: Plan[Found]) -> None:
        has_description = plan.actions or plan.text or plan.details
        if has_description and os.environ.get("TIPHYS_WORKFLOW"):
            write_output(PLAN, self._describe_plan(plan, "")[:_MAX_PLAN])

    @contextmanager
    def _naming_earlier_attempt(self) -> Iterator[None]:
        """Correct a refusal's claim that nothing was changed, if only this attempt has changed nothing."""
        try:
            yield
        except Refused as error:
            if self._earlier_change:
                error.args = (str(error).replace(Refused.UNCHANGED, f"{self._earlier_change} {_REFUSED_AGAIN} ", 1),)
            raise

    @property
    def _has_record(self) -> bool:
        """Whether the run uses `past_runs`. A custom workflow does not, because it may make the same change twice."""
        name = self.declaration.name
        is_own_run = name in declarations() and os.environ.get(RUNBOOK) == name
        return is_own_run and (self.declaration.cluster_lock or self.records_start) and not self.dry_run

    def _load_record(self) -> None:
        """Find an attempt that made the change and holds no lock, but whose result never reached Argo.

        A released lock is restored, so that the run resumes and does not switch or restart again. A runbook with a
        rollback is not resumed, because it could revert the completed change. Its plan finds the requested state.
        """
        if not self._has_record:
            return
        resource = self.kube.cluster(self.cluster)
        if (record := past_runs.find(self.kube, resource, self._run_name)) is None:
            return
        verb = "began" if self.records_start else "completed"
        self._earlier_change = f"An earlier attempt of this run {verb} the change at {record.at}."
        if record.state and cluster_lock.read(resource) is None:
            acquire_lock(self.kube, self.cluster, ClusterLock(self.workflow, record.operation, record.at, record.state))

    def _store_record(self, state: dict[str, Any]) -> None:
        if not self._has_record:
            return
        record = past_runs.PastRun(workflow=self._run_name, operation=self.declaration.name, state=state)
        try:
            past_runs.add(self.kube, self.cluster, record)
        except StepError as error:  # The record is needed only if this pod is lost, so the change goes on.
            log("history-unavailable", cluster=self.cluster, why=str(error))

    def _load_earlier_attempts(self) -> None:
        """Read what earlier attempts did, and wait for a switch that one of them has left running."""
        if self.has_own_lock:
            # There is no cluster lock that would show an interruption, so the runbook decides if there was one.
            self._earlier_history = self._history_store.read()
            if self.may_have_changed() and not self.dry_run:
                wait_for_group_action(self.kube, self.cluster)
            return
        if not self.interrupted:
            return
        began = f"An earlier attempt of this run began the change at {self.interrupted.since}."
        self._earlier_change = self._earlier_change or began
        if self.declaration.name != "repair-cluster":
            make_way_for_repair(self.kube, self.cluster)
        with self._history_store.updating() as history:
            last_seen = history.updated or datetime.fromisoformat(self.interrupted.since).timestamp()
            history.interruptions.append(max(0.0, time.time() - last_seen))
        self._earlier_history = history
        if self.switch_rules():
            wait_for_group_action(self.kube, self.cluster, self.stop_reason)

    def _outputs_with_history(self, plan: Plan[Found]) -> Outputs:
        """Return the outputs of an attempt that has started the change, with the run's history in `summary`."""
        if self.has_own_lock:
            self._history_store.remove()  # For other runbooks, the release of the cluster lock has removed it.
        outputs: Any = self.outputs("", plan.found)
        has_summary = "summary" in getattr(outputs, "__dataclass_fields__", ()) and isinstance(outputs.summary, str)
        if self._final_history and has_summary:
            summary = complete_summary(outputs.summary, self._final_history, self._earlier_history.actions)
            outputs = replace(outputs, summary=summary)
        return cast(Outputs, outputs)

    def _reason_to_end(self, plan: Plan[Found]) -> str:
        """Return the summary of a run that ends after its plan, or an empty string if the change is to be made."""
        if self.dry_run:
            if plan.nothing_to_do:
                offer_only()
            return plan.nothing_to_do or self._describe_plan(plan, DRY_RUN)
        if self.interrupted:
            return ""
        if plan.nothing_to_do:
            if self._earlier_change:
                return f"{self._earlier_change} This attempt found nothing more to do:\n{plan.nothing_to_do}"
            return plan.nothing_to_do
        if self.always_asks:
            require_approval(self.options.namespace)
        approval = Approval.of_change(self.options)
        if approval.is_needed:
            return self._request_approval(approval, plan)
        approved_plan.require_covered(_scope(plan))
        refuse_if_stopped(self.stop_reason)
        return ""

    def preflight(self, outputs: Callable[[Decision[Found]], PreflightOutputs]) -> PreflightOutputs:
        """Only plan, in the step that precedes a runbook's own approval. A later step calls `run`.

        Args:
            outputs: Returns the outputs of that step, also after a refusal.
        """
        plan = self._checked_plan()
        found = plan.found
        if plan.refusals:
            decision = Decision(text=self.describe_refusal(plan), found=found, is_refused=True)
            raise self.refusal(plan, outputs(decision))
        approval = Approval.of_preflight(self.kube, self.options, self._asks(plan))
        if self.dry_run:
            return outputs(Decision(text=plan.nothing_to_do or self._describe_plan(plan, DRY_RUN), found=found))
        if approval.is_needed:
            text = self._request_approval(approval, plan)
            return outputs(Decision(text=text, go=True, needs_approval=True, found=found))
        return outputs(Decision(text=plan.nothing_to_do or self._describe_plan(plan, ""), go=True, found=found))

    def refusal(self, plan: Plan[Found], outputs: object) -> StepError:
        """Return the error for a plan with refusals."""
        return Refused.because(plan.refusals, outputs, plan.advice)

    def describe_refusal(self, plan: Plan[Found]) -> str:
        """Format the refusals of a plan for a terminal."""
        refused = f"{self._earlier_change} {_REFUSED_AGAIN}" if self._earlier_change else REFUSED
        return "\n".join([DRY_RUN_REFUSED if self.dry_run else refused, *numbered(plan.refusals)])

    def _describe_plan(self, plan: Plan[Found], heading: str) -> str:
        """Format a plan for a terminal. `heading` is the sentence that says that nothing was changed, if any."""
        if plan.text:
            lines = [f"{heading} {plan.text}"]
        elif plan.details and not plan.actions:
            lines = [heading]
        else:
            actions = numbered(plan.actions or ["do nothing"])
            lines = [f"{heading} On cluster {self.cluster} this would:", *actions, *_warning_lines(plan.warnings)]
        return "\n".join([*lines, *plan.details]).lstrip()

    def observe(self) -> AbstractContextManager[object]:
        """Return a context that surrounds `apply`, `verify` and a rollback. `MeasuredChange` runs its clients in it."""
        return nullcontext()

    def conclude(self, found: Found) -> None:
        """Finish a verified change while the lock is held. An error from here does not cause a rollback."""

    def _checked_plan(self) -> Plan[Found]:
        """Return the runbook's plan, with the refusals that apply to every change."""
        self.switch_rules()  # An invalid parameter must also fail a run that needs no switch.
        plan = self._with_blockers(self._own_plan())
        plan = replace(plan, refusals=[*plan.refusals, *self.automatic_refusals()])
        if self.interrupted:
            log("run-resumed", cluster=self.cluster, since=self.interrupted.since)
        else:
            plan = self._checked_for_start(plan)
        for warning in plan.warnings:
            log("warning-given", message=warning)
        note_risk(plan.risk)
        return plan

    def _own_plan(self) -> Plan[Found]:
        return self.plan()

    def _split_blockers(self, blockers: Sequence[Blocker]) -> tuple[list[Blocker], list[str]]:
        accept = self.options.accept
        return split_blockers(blockers, accept.split(",") if accept else ())

    def _is_blocked(self, blockers: Sequence[Blocker]) -> bool:
        """Return whether these blockers will refuse the run, so that its plan can omit slow checks."""
        unaccepted, _ = self._split_blockers(blockers)
        return bool(unaccepted)

    def _with_blockers(self, plan: Plan[Found]) -> Plan[Found]:
        if not plan.blockers:
            return plan
        unaccepted, warnings = self._split_blockers(plan.blockers)
        reasons = [each.text for each in unaccepted]
        cures = [advice for each in unaccepted for advice in each.advice]
        plan = replace(plan, refusals=[*plan.refusals, *reasons], advice=[*plan.advice, *cures])
        return _with_warnings(plan, warnings)

    def _checked_for_start(self, plan: Plan[Found]) -> Plan[Found]:
        plan = replace(plan, refusals=[*plan.refusals, *self._shared_refusals(plan.found)])
        if plan.nothing_to_do:
            return plan
        if plan.waits_for_move and self._disturbs_move():
            reasons, advice = move_refusals(self.resource, changes_data="data" in self.declaration.changes)
            plan = replace(plan, refusals=[*plan.refusals, *reasons], advice=[*advice, *plan.advice])
        if plan.switches and not plan.refusals:
            plan = self._with_sessions(plan)
        return plan if plan.refusals else _with_warnings(plan, self._primary_state_warnings())

    def _with_sessions(self, plan: Plan[Found]) -> Plan[Found]:
        rules = self.switch_rules()
        review = review_switch(self.snapshot.topology, self.credentials, rules or SwitchRules())
        if not review.refusals:
            return _with_warnings(plan, review.warnings)
        is_built_in = self.declaration.name in declarations()
        advice = review.advice(self.declaration.name, self.options) if rules and is_built_in else []
        return replace(plan, refusals=list(review.refusals), advice=advice)

    def _primary_state_warnings(self) -> list[str]:
        is_repair = "data" in self.declaration.changes
        if self.declaration.moves_primary and not is_repair:
            with suppress(StepError):  # The runbook's own plan decides whether the members are fit for the change.
                return primary_state_warnings(self.snapshot.topology, self.credentials)
        return []

    def _asks(self, plan: Plan[Found]) -> Asks:
        if self.always_asks and not plan.nothing_to_do:
            return Asks.ALWAYS
        return Asks.IF_PROTECTED if self.automatic else Asks.IN_PRODUCTION

    def _request_approval(self, approval: Approval, plan: Plan[Found]) -> str:
        return approval.bind(self._describe_plan(plan, AWAITS_APPROVAL), _scope(plan), plan.may_grow)

    def _disturbs_move(self) -> bool:
        """Return whether the planned change must wait for a move from another server. A repair never has to."""
        rules = self.declaration
        if rules.during_move or not (rules.moves_primary or "data" in rules.changes) or not active_move(self.resource):
            return False
        return not rules.cures or self.snapshot.topology.is_whole

    def _shared_refusals(self, found: Found | None = None) -> list[str]:
        return self.lock_refusals(found)

    def may_have_changed(self) -> bool:
        """Return whether an earlier attempt may have left something for the exit handler."""
        if self.dry_run or not self.declaration.cluster_lock:
            return False
        try:
            # The journal is written before the annotation, and it outlives a deleted cluster.
            if journal.find(self.kube, self.workflow) is not None:
                return True
            return self.kube.find_cluster(self.cluster) is not None and self.interrupted is not None
        except StepError:
            return True

    def _change(self, plan: Plan[Found]) -> None:
        found = cast(Found, plan.found)
        with self._locked(plan), self._collecting_history(), ExitStack() as stack:
            if self.declaration.joins_members or self.declaration.moves_primary:
                stack.enter_context(self._without_follower())
            if self.declaration.joins_members:
                stack.enter_context(guarding_joins(self.kube, self.cluster))
            if self.declaration.moves_primary:
                stack.enter_context(keeping_events(self.kube, self.cluster, must_succeed=True))
            if self.interrupted and (failure := self.interrupted.previous_state.get(FAILURE)):
                raise StepError(self.after_failure(str(failure)))
            try:
                stack.enter_context(self.observe())
                self.apply(found)
                self.verify(found)
            except Temporary:
                raise  # Either a retry resumes the change, or the exit handler rolls it back.
            except StepError as error:
                error.args = (self.after_failure(str(error)),)
                raise
            self.verified = True
            self.conclude(found)
            if self.declaration.joins_members:
                self._check_joined_members()

    def _without_follower(self) -> AbstractContextManager[object]:
        is_fenced = self.declaration.on_standby and role_of(self.resource).must_be_fenced
        return changing_standby(self.kube, self.cluster) if is_fenced else nullcontext()

    @contextmanager
    def _collecting_history(self) -> Iterator[None]:
        """Read the history at the end of the block, because the release of the lock removes it."""
        try:
            yield
        finally:
            if self.declaration.cluster_lock or self.declaration.moves_primary:
                self._final_history = self._history_store.read()

    def _check_joined_members(self) -> None:
        if not self.declaration.cures:
            warn_of_unsound_members(self.kube, self.cluster)
        if self._adds_guard_events:
            update_guard_events(self.kube, self.cluster)

    @contextmanager
    def _locked(self, plan: Plan[Found]) -> Iterator[None]:
        """Hold the cluster lock. Fail if it cannot be released, because no exit handler follows a success."""
        if not self.declaration.cluster_lock:
            yield
            return
        workflow, name = self.workflow, self.declaration.name
        state = with_rollback_mark(plan.state)
        if rules := self.switch_rules():
            state = {**state, **rules.lock_state()}
        with hold_lock(self.kube, self.cluster, workflow, name, state=state, expires_after=plan.seconds) as held:
            self.held = held
            yield
            held.keep()
        self._store_record({} if self.declaration.rollback else held.lock.previous_state)
        try:
            retry_temporary(lambda: cluster_lock.release(self.kube, self.cluster, workflow), RELEASE_SECONDS)
        except StepError as error:
            raise StepError(
                f"The change is complete, but {self.cluster} is still locked by this run: {str(error).rstrip('.')}. "
                "The exit handler or the CronWorkflow reap will release the lock within minutes."
            ) from error

    def after_failure(self, failure: str) -> str:
        """Roll the change back if the runbook can, and return the failure together with the result."""
        if not self.declaration.rollback:
            return failure
        if reason := self.stop_reason():
            self.held.keep()  # The pod is killed before a rollback could finish.
            return f"{failure} The exit handler will roll the change back ({reason})."
        log("rollback-started", cluster=self.cluster, why=failure)
        with suppress(StepError):  # Without the record, a retry repeats the change before it rolls back.
            self.held.save({FAILURE: failure})
        try:
            return f"{failure} {self.roll_back()}".strip()
        except StepError as error:
            self.held.keep()
            return f"{failure} The rollback is incomplete, and the exit handler or reap will continue it: {error}"


def _warning_lines(warnings: Sequence[str]) -> list[str]:
    return [line for warning in warnings for line in wrapped(f"warning: {warning}")]


def _with_warnings(plan: Plan[Found], warnings: Sequence[str]) -> Plan[Found]:
    text = "\n".join([plan.text, *_warning_lines(warnings)]) if plan.text else ""
    return replace(plan, warnings=[*plan.warnings, *warnings], text=text)


def _scope(plan: Plan[Found]) -> Collection[str]:
    return plan.actions if plan.scope is None else plan.scope
