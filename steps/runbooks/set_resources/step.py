"""The set-resources step, which changes the CPU, the memory and the buffer pool of all servers, or rolls them back."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import dataclass, field

import click

from steps.clients.kube.quantities import amount
from steps.clients.mysql.connection import Credentials
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.credentials import root_credentials
from steps.cluster.locks.hold import HeldLock, hold_lock, interrupted_run, lock_refusals
from steps.cluster.operator.resources import spec_fragment
from steps.cluster.options import allow_restart_outage, member_timeout_option
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.resource import Cluster
from steps.cluster.restarts.restart import RestartEvent, reasons_not_to_restart
from steps.cluster.restarts.restart_plan import RestartOptions
from steps.cluster.spec import gitops
from steps.cluster.waiting import read_settled_cluster
from steps.core.declare import option, parameter, step, target_options
from steps.core.errors import BadParameters, Refused, StepError, Temporary, VerdictFail
from steps.core.log import log
from steps.core.parameters import Text
from steps.core.report.text import DRY_RUN, DRY_RUN_REFUSED, numbered, wrapped
from steps.core.termination import refuse_if_stopped, stop_on_sigterm
from steps.drills.workload.measure import RESTART_INTERVAL_SECONDS, MeasuredImpact, WorkloadMeasurement
from steps.orchestration.measured import MeasuredRun, measured_output
from steps.runbooks.set_resources.apply import Rollout
from steps.runbooks.set_resources.plan import Change
from steps.runbooks.set_resources.rollback import roll_back
from steps.runbooks.set_resources.runbook import RUNBOOK
from steps.runbooks.set_resources.sizes import parse_cpu, parse_pool
from steps.runbooks.set_resources.survey import Request, Survey, survey

FAILURE = "failure"
"""Key in the lock's state for the error that started a rollback. A retry then continues the rollback."""
MEMORY = Text("an amount of memory", "0-9.kKMGTPi", 20, first="0-9", form="size", example="4Gi")


@dataclass(frozen=True)
class SetResourcesOutputs:
    summary: str = parameter("Summary of the change or the dry run, with any warnings.", is_global=True)
    restarted: str = parameter("Pods that the last attempt restarted, separated by commas.", is_global=True)
    write_downtime_seconds: float | None = measured_output("write_downtime_seconds")
    lost_writes: int | None = measured_output("lost_writes")
    in_doubt_writes: int | None = measured_output("in_doubt_writes")
    git_change: str = parameter(gitops.OUTPUT_HELP, is_global=True, default="")


@dataclass
class Progress(MeasuredRun):
    """The progress of a run, from which its outputs are built."""

    events: list[RestartEvent] = field(default_factory=list)
    writes: WorkloadMeasurement | None = None
    impact: MeasuredImpact | None = None
    resumed: bool = False
    warnings: list[str] = field(default_factory=list)
    git_change: str = ""

    def outputs(self, lines: list[str]) -> SetResourcesOutputs:
        """Return the outputs, with a summary that begins with `lines`."""
        actions = []
        for event in self.events:
            is_switch = event.kind == "switched"
            action = f"primary {event.previous} -> {event.pod}" if is_switch else f"{event.pod} restarted"
            actions.append(f"  {action:<40}{event.seconds:6.1f} s{self.downtime_of(event)}")
        warnings = [line for warning in self.warnings for line in wrapped(f"warning: {warning}")]
        return SetResourcesOutputs(
            summary="\n".join([*lines, *actions, *self.impact_lines(), *warnings]),
            restarted=",".join(event.pod for event in self.events if event.kind == "restarted"),
            write_downtime_seconds=self.impact.write_downtime if self.impact else None,
            lost_writes=self.impact.lost if self.impact else None,
            in_doubt_writes=self.impact.in_doubt if self.impact else None,
            git_change=self.git_change,
        )


@step(RUNBOOK.name)
@target_options
@workflow_option
@option(
    "--cpu",
    default=None,
    help="CPU request of each server, such as 2 or 500m. An existing limit gets the same value if it was equal to the "
    "request or would be below it. If empty, the CPU is unchanged.",
)
@option(
    "--memory",
    type=MEMORY,
    default=None,
    help="Memory request and limit of each server, such as 4Gi. If empty, the memory is unchanged.",
)
@option(
    "--buffer-pool",
    default=None,
    help="Size of InnoDB's buffer pool, such as 3G. As in MySQL, G means Gi. If empty, the pool is unchanged.",
)
@option(
    "--pending-timeout-seconds",
    type=click.IntRange(1, 600),
    default=300,
    help="Seconds that a new pod may wait for a node before the change is rolled back.",
)
@member_timeout_option()
@option(
    "--measure",
    type=click.BOOL,
    default=True,
    help="Run test clients that write through the Router, to measure write downtime and detect lost writes.",
)
@allow_restart_outage
@dry_run_option
def set_resources(
    namespace: str,
    cluster: str,
    workflow: str,
    cpu: str | None,
    memory: str | None,
    buffer_pool: str | None,
    pending_timeout_seconds: int,
    member_timeout_seconds: int,
    measure: bool,
    allow_outage: bool,
    dry_run: bool,
) -> SetResourcesOutputs:
    """Change the CPU, the memory and the buffer pool of every server, with at most one switchover.

    The change is rolled back if a pod stays Pending or is killed for lack of memory.
    """
    request = _parse_request(cpu, memory, buffer_pool)
    stop_reason = stop_on_sigterm()
    kube = client.connect(namespace)
    resource = kube.cluster(cluster)
    credentials = root_credentials(kube, resource)
    options = RestartOptions(member_seconds=member_timeout_seconds, allow_outage=allow_outage)
    lock = None if dry_run else interrupted_run(resource, workflow, RUNBOOK.name)
    run = Progress(resumed=lock is not None)
    if lock is None:
        planned = _preflight(kube, cluster, credentials, workflow, request, options, measure=measure, dry_run=dry_run)
        change, run.warnings = planned.change, planned.warnings
        run.git_change = _git_change(resource, change)
        if change.is_empty:
            return run.outputs([f"{cluster} already has these resources."])
        if dry_run:
            values = [f"  {line}" for line in change.lines()]
            return run.outputs([f"{DRY_RUN} On cluster {cluster}:", *values, "It would:", *numbered(planned.steps)])
        refuse_if_stopped(stop_reason)
    else:
        log("run-resumed", cluster=cluster, since=lock.since)
        change, run.warnings = Change.of(lock.previous_state), lock.previous_state.get("warnings", [])
        run.git_change = _git_change(resource, change)
    state = {**change.state(), "warnings": run.warnings}
    lifetime = RUNBOOK.rollback_seconds * resource.server_count
    with hold_lock(kube, cluster, workflow, RUNBOOK.name, state=state, expires_after=lifetime) as held:
        if failure := held.lock.previous_state.get(FAILURE):
            raise StepError(_roll_back(kube, cluster, held, failure))
        rollout = Rollout(
            kube=kube,
            cluster=cluster,
            credentials=credentials,
            lock=held.lock,
            change=change,
            options=options,
            pending_seconds=pending_timeout_seconds,
            on_progress=run.record,
            stop_reason=stop_reason,
        )
        _apply(rollout, held, run, measure=measure and (change.restarts or change.resizes))
    outputs = run.outputs([f"{cluster}: changed and verified", *(f"  {line}" for line in change.lines())])
    if run.impact is not None and (run.impact.lost or run.impact.verification.diverged):
        impact = "; ".join(run.impact.lines())
        raise VerdictFail(f"The change was applied, but writes are missing: {impact}. Run check-cluster.", outputs)
    return outputs


def _parse_request(cpu: str | None, memory: str | None, pool: str | None) -> Request:
    if not (cpu or memory or pool):
        raise BadParameters("Nothing was requested. Set at least one of cpu, memory and buffer-pool.")
    if memory and not 0 < amount(memory) < 1 << 60:
        raise BadParameters(f"memory: {memory} is out of range. Write an amount such as 4Gi.")
    return Request(parse_cpu(cpu) if cpu else None, memory or None, parse_pool(pool) if pool else None)


def _preflight(
    kube: Kube,
    cluster: str,
    credentials: Credentials,
    workflow: str,
    request: Request,
    options: RestartOptions,
    *,
    measure: bool,
    dry_run: bool,
) -> Survey:
    """Plan the change, or raise Refused."""
    snapshot = read_settled_cluster(kube, cluster, credentials)
    reasons = reasons_not_to_restart(snapshot, allow_outage=True) + lock_refusals(snapshot.cluster, workflow)
    if not reasons:
        planned = survey(kube, snapshot, credentials, request, options)
        reasons += planned.refusals
        if measure and not snapshot.ready_routers:
            reasons.append("no Router is ready, so downtime cannot be measured: check its pods, or set measure=false")
        if measure and not planned.change.restarts:
            reasons += snapshot.cluster_set.replica_refusals(cluster, "downtime cannot be measured: set measure=false")
    if reasons:
        raise Refused.because(reasons, Progress().outputs([DRY_RUN_REFUSED, *numbered(reasons)]) if dry_run else None)
    log("plan-made", cluster=cluster, changes=planned.change.lines(), plan="; ".join(planned.steps))
    for warning in planned.warnings:
        log("warning-given", message=warning)
    return planned


def _git_change(cluster: Cluster, change: Change) -> str:
    spec = {"mycnf": change.files.mycnf} if change.files.mycnf != change.old_files.mycnf else {}
    if change.resources is None or change.resources == change.old_spec:
        return gitops.announce(cluster, spec)
    advice = "Keep the other containers and fields of podSpec."
    return gitops.announce(cluster, spec | spec_fragment(change.resources), advice)


def _apply(rollout: Rollout, held: HeldLock, run: Progress, *, measure: bool) -> None:
    """Apply the change while the test clients write, and roll it back if it fails."""
    kube, cluster = rollout.kube, rollout.cluster
    with ExitStack() as clients:
        try:
            if measure:
                run.writes = clients.enter_context(
                    WorkloadMeasurement(
                        kube,
                        cluster,
                        rollout.credentials,
                        held.lock.workflow,
                        stop_reason=rollout.stop_reason,
                        interval=RESTART_INTERVAL_SECONDS,
                    )
                )
                clients.enter_context(run.writes.during("start"))  # Include a resize before the first restart.
            rollout.run()
        except Temporary:
            raise  # Either a retry resumes this run, or the exit handler rolls it back.
        except StepError as error:
            if reason := rollout.stop_reason():
                raise Temporary(f"Stopped: {reason}. A retry resumes, or the exit handler rolls back.") from error
            clients.close()
            error.args = (_roll_back(kube, cluster, held, str(error)),)
            raise
        run.measure()


def _roll_back(kube: Kube, cluster: str, held: HeldLock, failure: str) -> str:
    """Roll the change back, and return the failure together with the result."""
    log("rollback-started", cluster=cluster, why=failure)
    held.save({FAILURE: failure})
    try:
        return f"{failure} {roll_back(kube, cluster, held.lock)}"
    except StepError as error:
        held.keep()
        return f"{failure} The rollback is incomplete, and the exit handler or reap will continue it: {error}"
