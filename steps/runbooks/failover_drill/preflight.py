"""The read-only `drill-preflight` step, which checks that a drill is allowed and safe, then describes its plan."""

from __future__ import annotations

from dataclasses import dataclass

from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.policy.declared import with_declared
from steps.core.declare import parameter, step, target_options
from steps.core.log import log
from steps.drills import options
from steps.drills.faults.registry import get_fault
from steps.drills.workload.app_endpoint import app_url as app_url_option
from steps.drills.workload.app_endpoint import app_verify_tls as app_verify_tls_option
from steps.drills.workload.app_endpoint import find_app_endpoint
from steps.drills.workload.http_clients import require_answers


@dataclass(frozen=True)
class DrillPreflightOutputs:
    go: bool = parameter("Whether the drill continues. False for a dry run.")
    needs_approval: bool = parameter("Whether the drill requires approval because this is a production cluster.")
    primary: str = parameter("Pod name of the target, usually the primary.")
    plan: str = parameter("The drill's plan and the results of the preflight checks.", is_global=True)


@step("drill-preflight")
@target_options
@workflow_option
@options.fault
@options.survivor
@options.allow_outage
@app_url_option
@app_verify_tls_option
@dry_run_option
def drill_preflight(
    namespace: str,
    cluster: str,
    workflow: str,
    fault: str,
    survivor: str,
    allow_outage: bool,
    app_url: str | None,
    app_verify_tls: bool,
    dry_run: bool,
) -> DrillPreflightOutputs:
    """Check that a drill is allowed and safe, and show its plan. A dry run ends after this step."""
    from steps.cluster.client import connect
    from steps.drills.guards import describe_plan, read_facts, require_safe
    from steps.drills.target import choose_target, require_preconditions

    kube = connect(namespace)
    facts, context = read_facts(kube, cluster, workflow, allow_outage=allow_outage)
    selected_fault = get_fault(fault, survivor=survivor)
    require_safe(facts, selected_fault)
    target = choose_target(context, selected_fault, facts.topology)
    require_preconditions(context, selected_fault, target)
    plan = describe_plan(facts, selected_fault, selected_fault.describe(target), dry_run=dry_run)
    if selected_fault.outage:
        resource = with_declared(kube, kube.cluster(cluster))
        backups = judge_backups(backup_status(resource, read_backups([resource])))
        summary = "; ".join(f"{finding.check}: {finding.seen}" for finding in backups)
        plan = f"{plan} Backup status: {summary or 'no backups are configured (label tiphys.dev/backups)'}."
    if app_endpoint := find_app_endpoint(kube, cluster, app_url, verify_tls=app_verify_tls):
        plan = f"{plan} Application monitoring: {require_answers(app_endpoint)}."
    log("plan-made", group=facts.topology.summary(), routers=facts.routers_ready, plan=plan, dry_run=dry_run)
    return DrillPreflightOutputs(not dry_run, facts.production and not dry_run, target.pod, plan)
