"""The steps of a failover drill: the read-only `drill-preflight`, and `drill-measure`, which injects the fault.

The drill is not a `Change`. It injects, watches and ends the fault in one process, so that all times come from one
clock, and a failure after the injection is a result to report. It is never resumed.
"""

from dataclasses import dataclass

from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.cluster.model import client
from steps.cluster.model import options as shared
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.approval import Approval, ApprovalOutputs
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.operations.switching.rules import SwitchRules
from steps.core.declare import option_field, parameter, step
from steps.core.log import log
from steps.core.termination import stop_on_sigterm
from steps.drills import options as drill_options
from steps.drills.application import application_of
from steps.drills.faults.registry import get_fault
from steps.drills.faults.switchover import session_warnings
from steps.drills.guards import describe_plan, read_facts, require_safe
from steps.drills.measurement import MeasureOutputs, save_outputs
from steps.drills.run import reporting_refusal, run_drill
from steps.drills.target import choose_target, require_preconditions
from steps.drills.workload.http_clients import require_answers
from steps.orchestration.rollback.repeated_drill import end_if_injected


@dataclass(frozen=True, kw_only=True)
class FailoverOptions(drill_options.DrillOptions):
    fault: str = option_field(drill_options.fault)
    survivor: str = option_field(drill_options.survivor)
    allow_outage: bool = option_field(drill_options.allow_outage)

    @property
    def scope(self) -> list[str]:
        """The scope of an approval. These options determine the role of the target, which any pod may have."""
        return [f"the fault {self.fault} on {self.cluster}", f"survivor={self.survivor}"]


@dataclass(frozen=True, kw_only=True)
class FailoverPreflightOptions(FailoverOptions):
    dry_run: bool = option_field(shared.dry_run)


@dataclass(frozen=True, kw_only=True)
class FailoverMeasureOptions(drill_options.MeasureOptions, FailoverOptions):
    hold_seconds: float = option_field(drill_options.hold)


@step("drill-measure", "change", first_check=end_if_injected)
def drill_measure(options: FailoverMeasureOptions) -> MeasureOutputs:
    """Inject the fault and measure its impact on clients.

    The step succeeds even if the fault did not take effect or the drill was aborted. The measurement records this for
    the report.
    """
    approved_plan.require_covered(options.scope)
    stop_reason = stop_on_sigterm()
    kube = client.connect(options.namespace)
    with reporting_refusal(kube, options.workflow):
        facts, context = read_facts(
            ClusterHandle(kube, options.cluster), options.workflow, allow_outage=options.allow_outage
        )
        fault = get_fault(options.fault, survivor=options.survivor)
        return save_outputs(run_drill(options, facts, context, fault, stop_reason))


@dataclass(frozen=True)
class DrillPreflightOutputs(ApprovalOutputs):
    primary: str = parameter("Pod name of the target, usually the primary.")
    plan: str = parameter("The drill's plan and the results of the preflight checks.", is_global=True)


@step("drill-preflight", "preflight")
def drill_preflight(options: FailoverPreflightOptions) -> DrillPreflightOutputs:
    """Check that a drill is allowed and safe, and show its plan. A dry run ends after this step."""
    kube = client.connect(options.namespace)
    facts, context = read_facts(
        ClusterHandle(kube, options.cluster), options.workflow, allow_outage=options.allow_outage
    )
    fault = get_fault(options.fault, survivor=options.survivor)
    require_safe(facts, fault)
    target = choose_target(context, fault, facts.topology)
    require_preconditions(context, fault, target)
    plan = describe_plan(facts, fault, fault.describe(target), dry_run=options.dry_run)
    rules = SwitchRules.of(options)
    if target.preferred_primary:
        plan = " ".join([plan, *session_warnings(context, facts.topology, rules)])
    if fault.outage:
        resource = with_declared(kube, kube.cluster(options.cluster))
        backups = judge_backups(backup_status(resource, read_backups([resource])))
        summary = "; ".join(f"{finding.check}: {finding.seen}" for finding in backups)
        plan += f" Backup status: {summary or 'no backups are configured (label tiphys.dev/backups)'}."
    if app_endpoint := application_of(kube, options):
        plan += f" Application monitoring: {require_answers(app_endpoint)}."
    approval = Approval.of_preflight(kube, options)
    if approval.is_needed:
        plan += " If another pod has the target's role after the approval, it gets the fault."
    plan = approval.bind(plan, options.scope)
    log("plan-made", group=facts.topology.summary(), routers=facts.routers_ready, plan=plan, dry_run=options.dry_run)
    return DrillPreflightOutputs(not options.dry_run, approval.is_needed, primary=target.pod, plan=plan)
