"""The steps of a failover drill: the read-only `drill-preflight`, and `drill-measure`, which injects the fault."""

from __future__ import annotations

import os
from dataclasses import dataclass

from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.cluster import client
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.policy.declared import with_declared
from steps.core.declare import parameter, step, target_options
from steps.core.log import log
from steps.core.termination import stop_on_sigterm
from steps.drills import options
from steps.drills.faults.registry import get_fault
from steps.drills.guards import describe_plan, read_facts, require_safe
from steps.drills.measurement import MeasureOutputs, save_outputs
from steps.drills.options import DrillParameters
from steps.drills.run import Drill
from steps.drills.target import choose_target, require_preconditions
from steps.drills.workload.app_endpoint import find_app_endpoint
from steps.drills.workload.http_clients import require_answers


@step("drill-measure")
@target_options
@workflow_option
@options.fault
@options.max_write_downtime
@options.max_lost_writes
@options.steady
@options.settle
@options.timeout
@options.write_interval
@options.writers
@options.readers
@options.hold
@options.survivor
@options.allow_outage
@options.abort_no_quorum
@options.abort_no_primary
@options.abort_write_downtime
@options.app_url
@options.app_verify_tls
def drill_measure(
    namespace: str,
    cluster: str,
    workflow: str,
    fault: str,
    max_write_downtime_seconds: float,
    max_lost_writes: int,
    steady_seconds: float,
    settle_seconds: float,
    timeout_seconds: float,
    write_interval_ms: int,
    writers: int,
    readers: int,
    hold_seconds: float,
    survivor: str,
    allow_outage: bool,
    abort_no_quorum_seconds: float,
    abort_no_primary_seconds: float,
    abort_write_downtime_seconds: float,
    app_url: str | None,
    app_verify_tls: bool,
) -> MeasureOutputs:
    """Inject the fault and measure its impact on clients.

    The step succeeds even if the fault did not take effect or the drill was aborted. The measurement records this for
    the report.
    """
    kube = client.connect(namespace)
    app_endpoint = find_app_endpoint(kube, cluster, app_url, verify_tls=app_verify_tls)
    parameters = DrillParameters(
        max_write_downtime_seconds,
        max_lost_writes,
        steady_seconds,
        settle_seconds,
        timeout_seconds,
        write_interval_ms,
        writers,
        readers,
        hold_seconds,
        survivor,
        allow_outage,
        abort_no_quorum_seconds,
        abort_no_primary_seconds,
        abort_write_downtime_seconds,
        app_endpoint.url if app_endpoint else "",
        app_verify_tls,
    )
    stop_reason = stop_on_sigterm()
    facts, context = read_facts(kube, cluster, workflow, allow_outage=allow_outage)
    drill = Drill(
        facts,
        context,
        get_fault(fault, survivor=survivor),
        parameters,
        app_endpoint=app_endpoint,
        stop_reason=stop_reason,
        by_hand=not os.environ.get("TIPHYS_WORKFLOW"),
    )
    return save_outputs(drill.measure())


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
@options.app_url
@options.app_verify_tls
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
    kube = client.connect(namespace)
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
