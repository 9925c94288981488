"""The steps of a drain drill: the read-only `drain-preflight`, and `drain-measure`, which drains the node."""

from __future__ import annotations

import os
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.cluster import client
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.policy.declared import with_declared
from steps.core.declare import parameter, step, target_options
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.termination import stop_on_sigterm
from steps.drills import options
from steps.drills.faults.drain.fault import DrainNode
from steps.drills.faults.drain.inventory import DrainOptions, inspect_node
from steps.drills.faults.drain.plan import plan
from steps.drills.faults.drain.spread import separate_members
from steps.drills.guards import read_facts, require_safe
from steps.drills.measurement import MeasureOutputs, save_outputs
from steps.drills.options import DrillParameters
from steps.drills.run import Drill
from steps.drills.workload.app_endpoint import find_app_endpoint
from steps.drills.workload.http_clients import require_answers
from steps.runbooks.node_drain_drill import options as drain_options


@step("drain-measure")
@target_options
@workflow_option
@drain_options.target
@drain_options.node
@drain_options.switchover_first
@drain_options.hold
@drain_options.eviction_seconds
@drain_options.delete_emptydir_data
@drain_options.force
@drain_options.empty_dir
@drain_options.unmanaged
@drain_options.spread
@options.max_write_downtime
@options.max_lost_writes
@options.steady
@options.settle
@options.timeout
@options.write_interval
@options.writers
@options.readers
@options.abort_no_quorum
@options.abort_no_primary
@options.abort_write_downtime
@options.app_url
@options.app_verify_tls
def drain_measure(
    namespace: str,
    cluster: str,
    workflow: str,
    target: str,
    node: str | None,
    switchover_first: bool,
    hold_seconds: float,
    eviction_seconds: int,
    delete_emptydir_data: bool | None,
    force: bool | None,
    empty_dir: str | None,
    unmanaged: str | None,
    spread_members: bool,
    max_write_downtime_seconds: float,
    max_lost_writes: int,
    steady_seconds: float,
    settle_seconds: float,
    timeout_seconds: float,
    write_interval_ms: int,
    writers: int,
    readers: int,
    abort_no_quorum_seconds: float,
    abort_no_primary_seconds: float,
    abort_write_downtime_seconds: float,
    app_url: str | None,
    app_verify_tls: bool,
) -> MeasureOutputs:
    """Drain a member's node, uncordon it after hold-seconds, and measure the impact on clients.

    The step succeeds even if the node could not be drained or the drill was aborted. The measurement records this for
    the report.
    """
    evicts_data = drain_options.may_evict("delete-emptydir-data", delete_emptydir_data, "empty-dir", empty_dir)
    evicts_unmanaged = drain_options.may_evict("force", force, "unmanaged", unmanaged)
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
        abort_no_quorum_seconds=abort_no_quorum_seconds,
        abort_no_primary_seconds=abort_no_primary_seconds,
        abort_write_downtime_seconds=abort_write_downtime_seconds,
        app_url=app_endpoint.url if app_endpoint else "",
        app_verify_tls=app_verify_tls,
    )
    stop_reason = stop_on_sigterm()
    facts, context = read_facts(kube, cluster, workflow)
    by_hand = not os.environ.get("TIPHYS_WORKFLOW")
    expires = datetime.now(UTC) + timedelta(hours=1, seconds=timeout_seconds + hold_seconds + eviction_seconds)
    requested = DrainOptions(
        workflow,
        target,
        node or "",
        switchover_first,
        eviction_seconds,
        evicts_data,
        evicts_unmanaged,
        expires.isoformat(timespec="seconds") if by_hand else "",
    )
    inventory = inspect_node(kube, cluster, facts.topology, requested)
    fault = DrainNode(inventory, requested)
    drill = Drill(
        facts, context, fault, parameters, app_endpoint=app_endpoint, stop_reason=stop_reason, by_hand=by_hand
    )
    measurement = drill.measure()
    for name in ("survivor", "allow_outage"):
        measurement.parameters.pop(name, None)
    measurement.parameters |= {
        "target": target,
        "node": inventory.node,
        "switchover_first": switchover_first,
        "spread_members": spread_members,
    }
    # Save the measurement before moving members to other nodes, because the step may be interrupted during the move.
    save_outputs(measurement)
    try:
        colocated = separate_members(
            context,
            inventory.servers,
            allowed=spread_members,
            recovered=measurement.end == "recovered",
            stop_reason=stop_reason,
        )
        measurement.placement = [member.as_json() for member in colocated]
    except StepError as error:
        measurement.gaps.append(f"the members' placement after the drain could not be checked: {error}")
    return save_outputs(measurement)


@dataclass(frozen=True)
class DrainPreflightOutputs:
    go: bool = parameter("Whether the drill continues. False for a dry run.")
    needs_approval: bool = parameter("Whether the drill requires approval because this is a production cluster.")
    node: str = parameter("Name of the node to drain.", is_global=True)
    plan: str = parameter("The drill's plan and the results of the preflight checks.", is_global=True)


@step("drain-preflight")
@target_options
@workflow_option
@drain_options.target
@drain_options.node
@drain_options.switchover_first
@drain_options.eviction_seconds
@drain_options.delete_emptydir_data
@drain_options.force
@drain_options.empty_dir
@drain_options.unmanaged
@options.app_url
@options.app_verify_tls
@dry_run_option
def drain_preflight(
    namespace: str,
    cluster: str,
    workflow: str,
    target: str,
    node: str | None,
    switchover_first: bool,
    eviction_seconds: int,
    delete_emptydir_data: bool | None,
    force: bool | None,
    empty_dir: str | None,
    unmanaged: str | None,
    app_url: str | None,
    app_verify_tls: bool,
    dry_run: bool,
) -> DrainPreflightOutputs:
    """Check that a node may be drained, and list the pods to evict. A dry run ends after this step."""
    evicts_data = drain_options.may_evict("delete-emptydir-data", delete_emptydir_data, "empty-dir", empty_dir)
    evicts_unmanaged = drain_options.may_evict("force", force, "unmanaged", unmanaged)
    kube = client.connect(namespace)
    facts, context = read_facts(kube, cluster, workflow)
    node_name = (node or "") if target == "node" else ""
    requested = DrainOptions(
        workflow, target, node_name, switchover_first, eviction_seconds, evicts_data, evicts_unmanaged
    )
    inventory = inspect_node(kube, cluster, facts.topology, requested)
    fault = DrainNode(inventory, requested)
    require_safe(facts, fault)
    fault.preferred_primary(context, facts.topology)  # Refuses a switchover if only unsound members could take over.
    resource = with_declared(kube, kube.cluster(cluster))
    backups = judge_backups(backup_status(resource, read_backups([resource])))
    description = plan(
        facts,
        inventory,
        requested,
        fault.seconds,
        hands_over=fault.hands_over,
        dry_run=dry_run,
        backups=[
            finding.seen if finding.check == "backups" else f"{finding.check}: {finding.seen}" for finding in backups
        ]
        or ["no backups are configured (label tiphys.dev/backups)"],
    )
    if app_endpoint := find_app_endpoint(kube, cluster, app_url, verify_tls=app_verify_tls):
        description = f"{description}\n{'users':<11}{require_answers(app_endpoint)}"
    log(
        "plan-made",
        group=facts.topology.summary(),
        node=inventory.node,
        evicts=len(inventory.to_evict),
        dry_run=dry_run,
    )
    return DrainPreflightOutputs(not dry_run, facts.production and not dry_run, inventory.node, description)
