"""The steps of a drain drill: the read-only `drain-preflight`, and `drain-measure`, which drains the node.

The drill is not a `Change`. It drains, watches and uncordons in one process, so that all times come from one clock,
and a failure after the cordon is a result to report. It is never resumed.
"""

import os
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta

from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.cluster.model import client
from steps.cluster.model import options as shared
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.policy.approval import Approval, ApprovalOutputs
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.operations.switching.rules import SwitchRules
from steps.core.declare import option_field, parameter, step
from steps.core.errors import Refused, StepError
from steps.core.log import log
from steps.core.termination import stop_on_sigterm
from steps.core.text import wrapped
from steps.drills.application import application_of
from steps.drills.faults.drain.fault import DrainNode
from steps.drills.faults.drain.inventory import DrainOptions, inspect_node, require_measuring_node
from steps.drills.faults.drain.plan import plan, scope
from steps.drills.faults.drain.spread import separate_members
from steps.drills.faults.switchover import session_warnings
from steps.drills.guards import read_facts, require_safe
from steps.drills.measurement import MeasureOutputs, save_outputs
from steps.drills.options import DrillOptions, MeasureOptions
from steps.drills.run import reporting_refusal, run_drill
from steps.drills.workload.http_clients import require_answers
from steps.orchestration.rollback.repeated_drill import end_if_injected
from steps.runbooks.node_drain_drill import options as drain_options


@dataclass(frozen=True, kw_only=True)
class NodeDrainOptions(DrillOptions):
    target: str = option_field(drain_options.target)
    node: str | None = option_field(drain_options.node)
    switchover_first: bool = option_field(drain_options.switchover_first)
    eviction_seconds: int = option_field(drain_options.eviction_seconds)
    delete_emptydir_data: bool | None = option_field(drain_options.delete_emptydir_data)
    force: bool | None = option_field(drain_options.force)
    empty_dir: str | None = option_field(drain_options.empty_dir)
    unmanaged: str | None = option_field(drain_options.unmanaged)

    def requested(self) -> DrainOptions:
        """Return the drain to make. Raise BadParameters if a parameter contradicts its deprecated equivalent."""
        may_evict = drain_options.may_evict
        return DrainOptions(
            workflow=self.workflow,
            target=self.target,
            node=self.node or "",
            switchover_first=self.switchover_first,
            eviction_seconds=self.eviction_seconds,
            empty_dir=may_evict("delete-emptydir-data", self.delete_emptydir_data, "empty-dir", self.empty_dir),
            unmanaged=may_evict("force", self.force, "unmanaged", self.unmanaged),
        )


@dataclass(frozen=True, kw_only=True)
class DrainPreflightOptions(NodeDrainOptions):
    dry_run: bool = option_field(shared.dry_run)


@dataclass(frozen=True, kw_only=True)
class DrainMeasureOptions(MeasureOptions, NodeDrainOptions):
    hold_seconds: float = option_field(drain_options.hold)
    spread_members: bool = option_field(drain_options.spread)


@step("drain-measure", "change", first_check=end_if_injected)
def drain_measure(options: DrainMeasureOptions) -> MeasureOutputs:
    """Drain a member's node, uncordon it after hold-seconds, and measure the impact on clients.

    The step succeeds even if the node could not be drained or the drill was aborted. The measurement records this for
    the report.
    """
    requested = options.requested()
    stop_reason = stop_on_sigterm()
    kube = client.connect(options.namespace)
    if not os.environ.get("TIPHYS_WORKFLOW"):
        seconds = options.timeout_seconds + options.hold_seconds + options.eviction_seconds
        expires = datetime.now(UTC) + timedelta(hours=1, seconds=seconds)
        requested = replace(requested, expires=expires.isoformat(timespec="seconds"))
    handle = ClusterHandle(kube, options.cluster)
    with reporting_refusal(kube, options.workflow):
        facts, context = read_facts(handle, options.workflow)
        inventory = inspect_node(handle, facts.topology, requested)
        approved_plan.require_covered(scope(inventory))
        fault = DrainNode(inventory, requested)
        measurement = run_drill(options, facts, context, fault, stop_reason)
    if fault.node_was_removed:
        measurement.event += " and then removed"
    for name in ("survivor", "allow_outage"):
        measurement.parameters.pop(name, None)
    measurement.parameters |= {
        "target": options.target,
        "node": inventory.node,
        "switchover_first": options.switchover_first,
        "spread_members": options.spread_members,
    }
    # Save the measurement before moving members to other nodes, because the step may be interrupted during the move.
    save_outputs(measurement)
    try:
        colocated = separate_members(
            context,
            inventory.servers,
            allowed=options.spread_members,
            recovered=measurement.end == "recovered",
            stop_reason=stop_reason,
        )
        measurement.placement = [member.as_json() for member in colocated]
    except StepError as error:
        measurement.gaps.append(f"the members' placement after the drain could not be checked: {error}")
    return save_outputs(measurement)


@dataclass(frozen=True)
class DrainPreflightOutputs(ApprovalOutputs):
    node: str = parameter("Name of the node to drain.", is_global=True)
    plan: str = parameter("The drill's plan and the results of the preflight checks.", is_global=True)


@step("drain-preflight", "preflight")
def drain_preflight(options: DrainPreflightOptions) -> DrainPreflightOutputs:
    """Check that a node may be drained, and list the pods to evict. A dry run ends after this step."""
    requested = options.requested()
    if options.target != "node":
        requested = replace(requested, node="")
    dry_run = options.dry_run
    kube = client.connect(options.namespace)
    handle = ClusterHandle(kube, options.cluster)
    facts, context = read_facts(handle, options.workflow)
    inventory = inspect_node(handle, facts.topology, requested)
    fault = DrainNode(inventory, requested)
    require_safe(facts, fault)
    if reasons := fault.client_refusals(context):
        raise Refused.because(reasons)
    require_measuring_node(kube, inventory.node)
    fault.preferred_primary(context, facts.topology)  # Refuses a switchover if only unsound members could take over.
    resource = with_declared(kube, kube.cluster(options.cluster))
    findings = judge_backups(backup_status(resource, read_backups([resource])))
    backups = [each.seen if each.check == "backups" else f"{each.check}: {each.seen}" for each in findings]
    backups = backups or ["no backups are configured (label tiphys.dev/backups)"]
    text = plan(
        facts, inventory, requested, fault.seconds, hands_over=fault.hands_over, dry_run=dry_run, backups=backups
    )
    text = "\n".join([text, *wrapped(fault.impact, f"{'clients':<11}", indent=11)])
    rules = SwitchRules.of(options)
    if fault.hands_over:
        sessions = " ".join(session_warnings(context, facts.topology, rules))
        text = "\n".join([text, *wrapped(sessions, f"{'sessions':<11}", indent=11)])
    if app_endpoint := application_of(kube, options):
        text += f"\n{'users':<11}{require_answers(app_endpoint)}"
    approval = Approval.of_preflight(kube, options)
    text = approval.bind(text, scope(inventory), "the list of Routers and other pods that lose no data")
    evicts = len(inventory.to_evict)
    log("plan-made", group=facts.topology.summary(), node=inventory.node, evicts=evicts, dry_run=dry_run)
    return DrainPreflightOutputs(go=not dry_run, needs_approval=approval.is_needed, node=inventory.node, plan=text)
