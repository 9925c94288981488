"""The set-resources step, which changes the CPU, the memory and the buffer pool of all servers, or rolls them back."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property

import click

from steps.clients.kube.pods import name_of
from steps.clients.kube.quantities import amount
from steps.cluster.locks.queue import unfinished_rollback
from steps.cluster.locks.record import SUSPENDED, ClusterLock
from steps.cluster.model import options as shared
from steps.cluster.model.operator.images import resume_updates
from steps.cluster.model.operator.resources import spec_fragment
from steps.cluster.model.options import resubmit
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec import gitops
from steps.cluster.model.spec.amounts import format_amount, parse_cpu, parse_memory, parse_pool
from steps.cluster.model.spec.options import MEMORY
from steps.cluster.operations.restarts.refusals import outage_advice
from steps.cluster.operations.restarts.restart import reasons_not_to_restart
from steps.cluster.operations.restarts.restart_plan import RestartOptions
from steps.cluster.operations.restarts.revisions import outdated_pods, update_revision
from steps.cluster.operations.switching import rules as switching
from steps.cluster.operations.switching.rules import SwitchRules
from steps.cluster.state.login import find_login
from steps.cluster.state.waiting import read_cluster
from steps.core import advice
from steps.core.advice import Risk
from steps.core.declare import option_field, parameter, step
from steps.core.errors import BadParameters, Incomplete, StepError, Temporary
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.submission import submit
from steps.core.text import numbered, wrapped
from steps.orchestration.frame.measured import MeasuredChange
from steps.orchestration.frame.plan import Plan
from steps.orchestration.measured import MeasuredRun, measured_output
from steps.runbooks.set_resources.apply import OutOfMemory, Rollout
from steps.runbooks.set_resources.plan import ResourceChange
from steps.runbooks.set_resources.rescue import keeping_memory, plan_rescue
from steps.runbooks.set_resources.rollback import roll_back
from steps.runbooks.set_resources.runbook import RUNBOOK
from steps.runbooks.set_resources.survey import Request, survey

NAME = RUNBOOK.name


@dataclass(frozen=True, kw_only=True)
class SetResourcesOptions(shared.RunOptions):
    cpu: str | None = option_field(
        default=None,
        help="CPU request of each server, such as 2 or 500m. An existing limit gets the same value if it was equal to "
        "the request or would be below it. If empty, the CPU is unchanged.",
    )
    memory: str | None = option_field(
        type=MEMORY,
        default=None,
        help="Memory request and limit of each server, such as 4Gi. If empty, the memory is unchanged.",
    )
    buffer_pool: str | None = option_field(
        default=None,
        help="Size of InnoDB's buffer pool, such as 3G, or auto to derive it from the memory. As in MySQL, G "
        "means Gi. If empty, the pool is unchanged.",
    )
    pending_timeout_seconds: int = option_field(
        type=click.IntRange(1, 600),
        default=300,
        help="Seconds that a new pod may wait for a node before the change is rolled back.",
    )
    member_timeout_seconds: int = option_field(shared.member_timeout_option())
    measure: bool = option_field(
        type=click.BOOL,
        default=True,
        help="Run test clients that write through the Router, to measure write downtime and detect lost writes.",
    )
    allow_outage: bool = option_field(shared.allow_restart_outage)
    dry_run: bool = option_field(shared.dry_run)
    sync_paused: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Confirm that you have paused the Argo CD or Flux sync until Git has the new memory limit. This is "
        "required to grow the buffer pool if either tool manages the cluster.",
    )
    transaction_seconds: int = option_field(switching.transaction_seconds)
    accept: str | None = option_field(switching.accept)
    max_pause_seconds: int | None = option_field(switching.max_pause_seconds)


@dataclass(frozen=True)
class SetResourcesOutputs(OutputsWithRisk):
    summary: str = parameter("Summary of the change or the dry run, with any warnings.", is_global=True)
    restarted: str = parameter("Pods that the last attempt restarted, separated by commas.", is_global=True)
    write_downtime_seconds: float | None = measured_output("write_downtime_seconds")
    lost_writes: int | None = measured_output("lost_writes")
    in_doubt_writes: int | None = measured_output("in_doubt_writes")
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")


@dataclass(frozen=True, kw_only=True)
class _Found:
    """The facts that the plan has read."""

    change: ResourceChange
    suspended: ClusterLock | None = None
    warnings: Sequence[str] = ()
    git_change: str = ""


class SetResources(MeasuredChange[SetResourcesOptions, SetResourcesOutputs, _Found]):
    declaration = RUNBOOK
    rollout: Rollout | None = None
    _remaining_work: Sequence[str] = ()

    @cached_property
    def restart_options(self) -> RestartOptions:
        options = self.options
        return RestartOptions(member_seconds=options.member_timeout_seconds, allow_outage=options.allow_outage)

    def switch_rules(self) -> SwitchRules:
        return SwitchRules.of(self.options)

    def plan(self) -> Plan[_Found]:
        options = self.options
        request = _parse_request(options.cpu, options.memory, options.buffer_pool)
        if self.interrupted:
            saved = self.interrupted.previous_state
            found = self._adopt(ResourceChange.of(saved), saved.get("warnings", []))
            return Plan(found=found, measures=_can_be_measured(found.change))
        planned = None
        suspended = None
        if request.memory:
            login = find_login(self.kube, self.resource).credentials
            planned = plan_rescue(self.kube, read_cluster(self.handle.with_credentials(login)), request)
        if planned is None:
            reasons = reasons_not_to_restart(self.snapshot, allow_outage=True)
            if reasons or self.lock_refusals():
                return Plan(refusals=reasons)  # The survey needs every server. The frame reports the lock.
            accepted = self.switch_rules().accepted
            planned = survey(self.kube, self.snapshot, self.credentials, request, self.restart_options, accepted)
        else:
            suspended = unfinished_rollback(self.kube, self.resource, self.workflow)
        change, reasons = planned.change, planned.refusals
        found = _Found(change=change, suspended=suspended)
        if options.measure and not change.restarts:
            consequence = "downtime cannot be measured: set measure=false"
            reasons += self.snapshot.cluster_set.replica_refusals(self.cluster, consequence)
        if reasons:
            ways = outage_advice(NAME, options, reasons, self.resource.server_count)
            return Plan(found=found, refusals=reasons, advice=ways)
        manager = gitops.manager_of(self.resource)
        if change.grows and manager and manager.syncs and not options.sync_paused:
            reason = (
                f"{manager} manages {self.cluster}, and a sync could restore a memory limit that the larger buffer "
                f"pool exceeds. Pause the sync ({manager.pause}), and confirm that with sync-paused"
            )
            return Plan(
                found=found, refusals=[reason], advice=[resubmit(NAME, options, f"{reason}.", sync_paused=True)]
            )
        log("plan-made", cluster=self.cluster, changes=change.lines(), plan="; ".join(planned.steps))
        return Plan(
            found=self._adopt(change, planned.warnings, suspended),
            measures=_can_be_measured(change),
            warnings=planned.warnings,
            scope=[*change.lines(), *planned.steps] if change.is_rescue else change.scope(),
            text="\n".join([f"On cluster {self.cluster}:", *_values(change), "It would:", *numbered(planned.steps)]),
            nothing_to_do=f"{self.cluster} already has these resources." if change.is_empty else "",
            state={
                **change.state(),
                "warnings": planned.warnings,
                SUSPENDED: suspended and suspended.stored(),
            },
            seconds=RUNBOOK.rollback_seconds * self.resource.server_count,
            switches=change.restarts and not change.is_rescue,
            risk=Risk.DOWNTIME if change.restarts else Risk.NONE,
        )

    def lock_refusals(self, found: _Found | None = None) -> list[str]:
        return [] if found and found.suspended else super().lock_refusals(found)

    def apply(self, found: _Found) -> None:
        if suspended := self.held.lock.suspended:
            self.held.save({SUSPENDED: keeping_memory(suspended, self.options.memory).stored()})
        self.rollout = Rollout(
            cluster=self.handle,
            lock=self.held.lock,
            change=found.change,
            options=self.restart_options,
            pending_seconds=self.options.pending_timeout_seconds,
            on_progress=self.record,
            stop_reason=self.stop_reason,
        )
        self.start_phase("start")  # Include a resize before the first restart.
        try:
            self.rollout.apply()
        except StepError as error:
            if reason := self.stop_reason():
                raise Temporary(f"Stopped: {reason}. A retry resumes, or the exit handler rolls back.") from error
            if found.change.is_rescue and isinstance(error, OutOfMemory):
                memory = format_amount("memory", 2 * amount(self.options.memory))
                error.advice.append(
                    resubmit(NAME, self.options, "A server was killed with the new limit too.", memory=memory)
                )
            raise

    def verify(self, found: _Found) -> None:
        assert self.rollout is not None
        self.rollout.verify()

    def conclude(self, found: _Found) -> None:
        if not found.change.is_rescue:
            super().conclude(found)
            return
        assert self.rollout is not None
        remaining: list[advice.Advice] = []
        if down := ", ".join(self.rollout.down):
            remaining.append(submit("repair-cluster", f"Not ONLINE: {down}.", cluster=self.cluster, dry_run=False))
        if outdated := outdated_pods(self.handle.servers(), update_revision(self.handle)):
            reason = f"{', '.join(map(name_of, outdated))} must still restart to get the new resources."
            is_small = self.resource.server_count < 3
            remaining.append(resubmit(NAME, self.options, reason, Risk.DOWNTIME, allow_outage=is_small))
        else:
            resume_updates(self.kube, self.cluster)
        self._remaining_work = [each.reason for each in remaining]
        if remaining:
            raise Incomplete(f"The new resources are stored. {' '.join(self._remaining_work)}", advice=remaining)

    def roll_back(self) -> str:
        return roll_back(self.handle, self.held.lock)

    def outputs(self, summary: str, found: _Found | None) -> SetResourcesOutputs:
        if found is None:
            return outputs_of(self, summary, (), "")
        warnings = [*found.warnings, *self._remaining_work]
        if summary:
            return outputs_of(self, summary, warnings, found.git_change)
        outcome = "changed and verified" if self.verified else "this change failed"
        if self._remaining_work:
            outcome = "this change is incomplete"
        summary = self.summary_after([f"{self.cluster}: {outcome}", *_values(found.change)])
        is_kept = self.verified or found.change.is_rescue
        return outputs_of(self, summary, warnings, found.git_change if is_kept else "")

    def _adopt(self, change: ResourceChange, warnings: Sequence[str], suspended: ClusterLock | None = None) -> _Found:
        if change.is_rescue:  # The servers that are up may not accept the root Secret.
            self.handle.credentials = find_login(self.kube, self.resource).credentials
        git_change = _git_change(self.resource, change)
        return _Found(change=change, suspended=suspended, warnings=warnings, git_change=git_change)


def _can_be_measured(change: ResourceChange) -> bool:
    return (change.restarts or change.resizes) and not change.is_rescue


def _values(change: ResourceChange) -> list[str]:
    return [f"  {line}" for line in change.lines()]


@step(RUNBOOK.name, "change")
def set_resources(options: SetResourcesOptions) -> SetResourcesOutputs:
    """Change the CPU, the memory and the buffer pool of every server, with at most one switchover.

    The change is rolled back if a pod stays Pending or is killed for lack of memory, unless servers were already down
    because of OOM kills.
    """
    return SetResources(options).run()


def outputs_of(run: MeasuredRun, summary: str, warnings: Sequence[str], git_change: str) -> SetResourcesOutputs:
    lines = [summary, *(line for warning in warnings for line in wrapped(f"warning: {warning}"))]
    return SetResourcesOutputs("\n".join(lines), ",".join(run.done_now), git_change=git_change, **run.impact_outputs())


def _parse_request(cpu: str | None, memory: str | None, pool: str | None) -> Request:
    if not (cpu or memory or pool):
        raise BadParameters("Nothing was requested. Set at least one of cpu, memory and buffer-pool.")
    is_automatic = (pool or "").strip().lower() == "auto"
    return Request(
        cpu=parse_cpu(cpu) if cpu else None,
        memory=parse_memory(memory) if memory else None,
        pool=parse_pool(pool) if pool and not is_automatic else None,
        derives_pool=is_automatic,
    )


def _git_change(cluster: Cluster, change: ResourceChange) -> str:
    spec = {"mycnf": change.files.mycnf} if change.files.mycnf != change.old_files.mycnf else {}
    if change.resources is None or change.resources == change.old_spec:
        return gitops.announce(cluster, spec)
    note = "Keep the other containers and fields of podSpec."
    return gitops.announce(cluster, spec | spec_fragment(change.resources), note)
