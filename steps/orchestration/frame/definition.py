"""The methods that a runbook writes or overrides, and the cluster's state that they can read."""

import os
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import cached_property
from pkgutil import resolve_name
from typing import ClassVar

from steps.clients.mysql.connection import Credentials
from steps.cluster.locks import journal
from steps.cluster.locks.history import HistoryStore
from steps.cluster.locks.hold import HeldLock, interrupted_run, lock_refusals
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.auto_repair import CURES, RepairPolicy, is_automatic
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.waiting import ClusterSnapshot, read_settled_cluster
from steps.core.blocker import Blocker, split_blockers
from steps.core.declare import TargetOptions
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.runbook import Declaration
from steps.core.termination import stop_on_sigterm
from steps.core.text import DRY_RUN_REFUSED, numbered
from steps.orchestration.auto_repair.permission import automatic_refusals
from steps.orchestration.frame.earlier import EarlierAttempts
from steps.orchestration.frame.plan import Plan

FAILURE = "failure"
"""Key in the lock's state for the error that started a rollback. A retry then continues the rollback."""
REFUSED = "The run was refused, and nothing was changed:"


class ChangeDefinition[Options: TargetOptions, Outputs, Found](ABC):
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
        adds_servers: Whether the run configures new servers, and ends with exit code 40 if one still differs.
        adds_guard_events: Whether members that have joined get the event of the join guard.
        stop_reason: Returns the reason to stop after a SIGTERM, or an empty string.
        earlier: What earlier attempts did. The runner sets this and the following attributes.
        held: The cluster lock. It exists from `apply` onwards, if the declaration has `cluster_lock`.
        verified: Whether the change has passed `verify`.
        failure: The error that has ended the change, for `outputs`.
    """

    declaration: ClassVar[Declaration]
    polls_stop_reason: ClassVar[bool] = False
    always_asks: ClassVar[bool] = False
    records_start: ClassVar[bool] = False
    adds_servers: ClassVar[bool] = False
    has_own_lock: ClassVar[bool] = False
    adds_guard_events = True
    earlier = EarlierAttempts()
    held: HeldLock
    verified = False
    failure = ""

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

    def find_credentials(self) -> Credentials:
        """Return the account with which the run logs in. This is called once, when the account is first needed."""
        return root_credentials(self.kube, self.resource)

    def roll_back(self) -> str:
        """Revert a failed attempt with the declared function, and return a sentence about the result, if any."""
        if not self.declaration.rollback:
            return ""
        outcome = resolve_name(self.declaration.rollback)(self.kube, self.cluster, self.held.lock)
        return outcome if isinstance(outcome, str) else ""

    def lock_refusals(self, found: Found | None = None) -> list[str]:
        """Return the reason why the run cannot take the cluster lock, if there is one."""
        return lock_refusals(self.resource, self.workflow) if self.declaration.cluster_lock else []

    def start_refusals(self, found: Found | None) -> list[str]:
        """Return the refusals that apply unless the run is resumed."""
        return self.lock_refusals(found)

    def note_plan(self, plan: Plan[Found]) -> None:  # noqa: B027
        """Take note of the runbook's plan, before the frame reviews it."""

    def switch_rules(self) -> SwitchRules | None:
        """Return the rules that the run's parameters set for a switch, if the runbook has such parameters."""
        return None

    def refusal(self, plan: Plan[Found], outputs: object) -> StepError:
        """Return the error for a plan with refusals."""
        return Refused.because(plan.reasons, outputs, plan.advice)

    def describe_refusal(self, plan: Plan[Found]) -> str:
        """Format the refusals of a plan for a terminal."""
        heading = DRY_RUN_REFUSED if self.dry_run else self.earlier.refusal_heading or REFUSED
        return "\n".join([heading, *numbered(plan.reasons)])

    def observe(self) -> AbstractContextManager[object]:
        """Return a context that surrounds `apply`, `verify` and a rollback. `MeasuredChange` runs its clients in it."""
        return nullcontext()

    def conclude(self, found: Found) -> None:  # noqa: B027
        """Finish a verified change while the lock is held. An error from here does not cause a rollback."""

    def may_have_changed(self) -> bool:
        """Return whether an earlier attempt may have left something for the exit handler."""
        if self.dry_run or not self.declaration.cluster_lock:
            return False
        try:
            # The journal is written before the annotation, and it outlives a deleted cluster.
            if journal.find(self.kube, self.workflow) is not None:
                return True
            return self.handle.find() is not None and self.interrupted is not None
        except StepError:
            return True

    def after_failure(self, failure: str) -> str:
        """Roll the change back if the runbook can, and return a sentence about the result, if any."""
        if not self.declaration.rollback:
            return ""
        if reason := self.stop_reason():
            self.held.keep()  # The pod is killed before a rollback could finish.
            return f"The exit handler will roll the change back ({reason})."
        log("rollback-started", cluster=self.cluster, why=failure)
        with suppress(StepError):  # Without the record, a retry repeats the change before it rolls back.
            self.held.save({FAILURE: failure})
        try:
            return self.roll_back()
        except StepError as error:
            self.held.keep()
            return f"The rollback is incomplete, and the exit handler or reap will continue it: {error}"

    @cached_property
    def kube(self) -> Kube:
        return client.connect(self.options.namespace)

    @cached_property
    def resource(self) -> Cluster:
        """The InnoDBCluster before this attempt changed it."""
        return self.handle.read()

    @cached_property
    def handle(self) -> ClusterHandle:
        return ClusterHandle(self.kube, self.cluster, find_credentials=self.find_credentials)

    @property
    def credentials(self) -> Credentials:
        return self.handle.credentials

    @cached_property
    def snapshot(self) -> ClusterSnapshot:
        """The pods and the topology at the time of the plan."""
        return read_settled_cluster(self.handle)

    @cached_property
    def interrupted(self) -> ClusterLock | None:
        """The lock that an earlier attempt of this run has left, or None."""
        if self.dry_run or not self.declaration.cluster_lock:
            return None
        return interrupted_run(self.resource, self.workflow, self.declaration.name)

    @cached_property
    def automatic(self) -> RepairPolicy | None:
        """The limits that the run must keep if auto-repair has started it, or else None."""
        if self.declaration.name in CURES and is_automatic(self.kube, self.run_name):
            return RepairPolicy.of(with_declared(self.kube, self.resource, strict=True))
        return None

    @property
    def history_store(self) -> HistoryStore:
        return HistoryStore(self.handle, self.workflow)

    @property
    def run_name(self) -> str:
        return self.workflow or os.environ.get("TIPHYS_WORKFLOW", "")

    def automatic_refusals(self) -> list[str]:
        """Return the reasons why an automatic run must stop now, such as the kill switch."""
        if not self.automatic:
            return []
        return automatic_refusals(self.kube, self.cluster, self.declaration.name, self.run_name)

    def apply_accept(self, blockers: Sequence[Blocker]) -> tuple[list[Blocker], list[str]]:
        """Return the blockers that the parameter `accept` does not name, and a warning for each of the others."""
        accept = self.options.accept
        return split_blockers(blockers, accept.split(",") if accept else ())

    def is_blocked(self, blockers: Sequence[Blocker]) -> bool:
        """Return whether these blockers will refuse the run, so that its plan can omit slow checks."""
        unaccepted, _ = self.apply_accept(blockers)
        return bool(unaccepted)
