"""Runs a change, and owns its approval, its lock and its records.

    plan (also the dry run) -> approval -> plan again -> lock -> apply -> verify -> outputs;  on failure: roll back

A run that needs approval ends its pod after the plan. The template shows the form, and then starts the step again.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from typing import Any, cast

from steps.clients.kube.retry import retry_temporary
from steps.cluster.locks import cluster_lock
from steps.cluster.locks.history import History
from steps.cluster.locks.hold import hold_lock
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.approval import AWAITS_APPROVAL, Approval, Asks
from steps.cluster.model.policy.event_hazards import Hazard, volume_deletion
from steps.cluster.model.policy.protection import require_approval
from steps.cluster.model.standby_role import role_of
from steps.cluster.operations.event_handover import keeping_events
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.join_guard_event import update_guard_events
from steps.cluster.operations.new_servers import require_no_differences
from steps.cluster.operations.restarts.soundness import warn_of_unsound_members
from steps.cluster.operations.shortcuts.watch import skipping_timers
from steps.cluster.operations.standby_fence import changing_standby
from steps.cluster.operations.switching.rules import LONG_PAUSE_SECONDS
from steps.core.advice import offer_only
from steps.core.errors import Refused, StepError, Temporary
from steps.core.outputs import PLAN, OutputsWithRisk, reporting_unchanged, write_output
from steps.core.termination import refuse_if_stopped
from steps.core.text import DRY_RUN, format_duration, wrapped
from steps.orchestration.frame.attempts import resume, retry_if_evicted, store_record
from steps.orchestration.frame.definition import FAILURE, ChangeDefinition
from steps.orchestration.frame.plan import Decision, Plan
from steps.orchestration.frame.review import reviewed_plan
from steps.orchestration.rollback.custom import with_rollback_mark

RELEASE_SECONDS = 60.0
"""Time to keep retrying the release of the lock before leaving it to the exit handler."""
_MAX_PLAN = 10_000
"""Limit on the characters of a plan that are added to the Workflow."""


class Runner[Outputs, Found]:
    """Runs one attempt of a change."""

    def __init__(self, change: ChangeDefinition[Any, Outputs, Found]) -> None:
        self._change = change
        self._declaration = change.declaration
        self._final_history: History | None = None

    def run(self) -> Outputs:
        change = self._change
        with reporting_unchanged(unless=change.may_have_changed), self._naming_earlier_attempt():
            resume(change)
            plan = reviewed_plan(change)
            if plan.refusals:
                outputs = change.outputs(change.describe_refusal(plan), plan.found) if change.dry_run else None
                raise change.refusal(plan, outputs)
            if summary := self._reason_to_end(plan):
                return _with_risk(change.outputs(summary, plan.found), plan)
        self._write_plan(plan)
        if change.records_start:
            store_record(change, {})
        try:
            self._make(plan)
        except StepError as error:
            change.failure = str(error)
            if error.outputs is None and not isinstance(error, Temporary):
                with suppress(StepError):  # The error is more important than outputs that cannot be read.
                    error.outputs = self._outputs_with_history(plan)
            raise
        return self._outputs_with_history(plan)

    def preflight[PreflightOutputs](self, outputs: Callable[[Decision[Found]], PreflightOutputs]) -> PreflightOutputs:
        change = self._change
        plan = reviewed_plan(change)
        found = plan.found
        if plan.refusals:
            decision = Decision(text=change.describe_refusal(plan), found=found, is_refused=True)
            raise change.refusal(plan, outputs(decision))
        approval = Approval.of_preflight(change.kube, change.options, self._asks(plan), self._hazard(plan))
        if change.dry_run:
            text = plan.nothing_to_do or plan.describe(change.cluster, DRY_RUN)
            return _with_risk(outputs(Decision(text=text, found=found)), plan)
        if approval.is_needed:
            text = self._request_approval(approval, plan)
            return outputs(Decision(text=text, go=True, needs_approval=True, found=found))
        return outputs(Decision(text=plan.nothing_to_do or plan.describe(change.cluster), go=True, found=found))

    @contextmanager
    def _naming_earlier_attempt(self) -> Iterator[None]:
        """Correct a refusal's claim that nothing was changed, if only this attempt has changed nothing."""
        try:
            yield
        except Refused as error:
            if error.opening and (heading := self._change.earlier.refusal_heading):
                error.opening = f"{heading} "
            raise

    def _reason_to_end(self, plan: Plan[Found]) -> str:
        """Return the summary of a run that ends after its plan, or an empty string if the change is to be made."""
        change = self._change
        if change.dry_run:
            if plan.nothing_to_do:
                offer_only()
            return plan.nothing_to_do or plan.describe(change.cluster, DRY_RUN)
        if change.interrupted:
            return ""
        if plan.nothing_to_do:
            if change.earlier.change:
                return f"{change.earlier.change} This attempt found nothing more to do:\n{plan.nothing_to_do}"
            return plan.nothing_to_do
        if change.always_asks:
            require_approval(change.options.namespace)
        approval = Approval.of_change(change.options, self._hazard(plan))
        if approval.is_needed:
            return self._request_approval(approval, plan)
        approved_plan.require_covered(plan.approved_scope)
        refuse_if_stopped(change.stop_reason)
        return ""

    def _asks(self, plan: Plan[Found]) -> Asks:
        if self._change.always_asks and not plan.nothing_to_do:
            return Asks.ALWAYS
        return Asks.IF_PROTECTED if self._change.automatic else Asks.IN_PRODUCTION

    def _hazard(self, plan: Plan[Found]) -> Hazard | None:
        return partial(volume_deletion, self._change.kube, self._change.cluster) if plan.deletes_volumes else None

    def _request_approval(self, approval: Approval, plan: Plan[Found]) -> str:
        return approval.bind(plan.describe(self._change.cluster, AWAITS_APPROVAL), plan.approved_scope, plan.may_grow)

    def _write_plan(self, plan: Plan[Found]) -> None:
        has_description = plan.actions or plan.text or plan.details
        if has_description and os.environ.get("TIPHYS_WORKFLOW"):
            write_output(PLAN, plan.describe(self._change.cluster)[:_MAX_PLAN])

    def _make(self, plan: Plan[Found]) -> None:
        change = self._change
        found = cast(Found, plan.found)
        with self._locked(plan), self._collecting_history(), ExitStack() as stack:
            if self._declaration.joins_members or self._declaration.moves_primary:
                self._enter_guards(stack)
            if change.interrupted and (failure := change.interrupted.previous_state.get(FAILURE)):
                raise self._rolled_back(StepError(str(failure)))
            try:
                stack.enter_context(change.observe())
                change.apply(found)
                change.verify(found)
            except Temporary:
                raise  # Either a retry resumes the change, or the exit handler rolls it back.
            except StepError as error:
                self._rolled_back(error)
                raise
            change.verified = True
            change.conclude(found)
            if self._declaration.joins_members:
                self._check_joined_members()

    def _rolled_back(self, error: StepError) -> StepError:
        """Roll the change back, and return the error with the result of that."""
        return error.add_sequels(self._change.after_failure(str(error)))

    def _enter_guards(self, stack: ExitStack) -> None:
        rules = self._declaration
        if rules.on_standby and role_of(self._change.resource).must_be_fenced:
            stack.enter_context(changing_standby(self._change.handle))
        if rules.joins_members:
            stack.enter_context(guarding_joins(self._change.handle))
        if rules.skips_timers:
            stack.enter_context(skipping_timers(self._change.handle))
        if rules.moves_primary:
            stack.enter_context(keeping_events(self._change.handle, must_succeed=True))

    def _check_joined_members(self) -> None:
        change = self._change
        if not self._declaration.cures:
            warn_of_unsound_members(change.handle)
        if change.adds_guard_events:
            update_guard_events(change.handle)
        if change.adds_servers:
            require_no_differences(change.handle)

    @contextmanager
    def _locked(self, plan: Plan[Found]) -> Iterator[None]:
        """Hold the cluster lock. Fail if it cannot be released, because no exit handler follows a success."""
        if not self._declaration.cluster_lock:
            yield
            return
        change = self._change
        state = with_rollback_mark(plan.state)
        if rules := change.switch_rules():
            state = {**state, **rules.lock_state()}
        with hold_lock(
            change.handle, change.workflow, self._declaration.name, state=state, expires_after=plan.seconds
        ) as held:
            change.held = held
            try:
                yield
            except StepError as error:
                if change.stop_reason() and held.ends_with_workflow:
                    held.keep()  # Either a retry resumes from it, or the exit handler releases it.
                    retry_if_evicted(change, error)
                raise
            held.keep()
        store_record(change, {} if self._declaration.rollback else held.lock.previous_state)
        try:
            retry_temporary(lambda: cluster_lock.release(change.handle, change.workflow), RELEASE_SECONDS)
        except StepError as error:
            raise StepError(
                f"The change is complete, but {change.cluster} is still locked by this run: {str(error).rstrip('.')}. "
                "The exit handler or the CronWorkflow reap will release the lock within minutes."
            ) from error

    @contextmanager
    def _collecting_history(self) -> Iterator[None]:
        """Read the history at the end of the block, because the release of the lock removes it."""
        try:
            yield
        finally:
            if self._declaration.cluster_lock or self._declaration.moves_primary:
                self._final_history = self._change.history_store.read()

    def _outputs_with_history(self, plan: Plan[Found]) -> Outputs:
        """Return the outputs of an attempt that has started the change, with the run's history in `summary`."""
        change = self._change
        if change.has_own_lock:
            change.history_store.remove()  # For other runbooks, the release of the cluster lock has removed it.
        outputs: Any = change.outputs("", plan.found)
        has_summary = "summary" in getattr(outputs, "__dataclass_fields__", ()) and isinstance(outputs.summary, str)
        if self._final_history and has_summary:
            summary = complete_summary(outputs.summary, self._final_history, change.earlier.history.actions)
            outputs = replace(outputs, summary=summary)
        return cast(Outputs, outputs)


def _with_risk[Outputs](outputs: Outputs, plan: Plan[Any]) -> Outputs:
    return replace(outputs, risk=plan.risk) if isinstance(outputs, OutputsWithRisk) else outputs


def complete_summary(summary: str, history: History, earlier_actions: Sequence[str]) -> str:
    """Return a summary with a long pause before it, and with the ended sessions and interruptions after it."""
    notes = history.ended_sentences()
    for seconds in history.interruptions:
        notes.append(f"The run was interrupted for at most {format_duration(seconds)}, and then resumed.")
    if earlier_actions:
        notes.append(f"Earlier attempts: {'; '.join(earlier_actions)}.")
    if history.interruptions and history.write_downtime is not None:
        notes.append(
            f"The longest write downtime was at least {history.write_downtime:.1f} s. That is a lower bound, because "
            "no test client ran during the interruption."
        )
    lines = [*wrapped(_long_pause(history)), summary, *(line for note in notes for line in wrapped(note))]
    return "\n".join(filter(None, lines))


def _long_pause(history: History) -> str:
    is_complete = history.write_downtime is not None and not history.interruptions
    measured = history.write_downtime or 0.0
    seconds = measured if is_complete else max(measured, history.pause_seconds)
    if seconds <= LONG_PAUSE_SECONDS:
        return ""
    precision = ""
    if history.interruptions:
        precision = "at least "
    elif not is_complete:
        precision = "about "
    cause = history.pause_cause or "the cause was not recorded before the run was interrupted"
    return f"Warning: writes stopped for {precision}{seconds:.1f} s: {cause}."
