"""The read-only `drain-preflight` step, which checks that a node may be drained and lists the pods to evict."""

from __future__ import annotations

from dataclasses import dataclass

from steps.backups.status.backups import backup_status, judge_backups, read_backups
from steps.cluster.options import dry_run as dry_run_option
from steps.cluster.options import workflow as workflow_option
from steps.cluster.policy.declared import with_declared
from steps.core.declare import parameter, step, target_options
from steps.core.log import log
from steps.drills.workload.app_endpoint import app_url as app_url_option
from steps.drills.workload.app_endpoint import app_verify_tls as app_verify_tls_option
from steps.drills.workload.app_endpoint import find_app_endpoint
from steps.drills.workload.http_clients import require_answers
from steps.runbooks.node_drain_drill import options as drain_options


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
@app_url_option
@app_verify_tls_option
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
    from steps.cluster.client import connect
    from steps.drills.faults.drain.fault import DrainNode
    from steps.drills.faults.drain.inventory import DrainOptions, inspect_node
    from steps.drills.faults.drain.plan import plan
    from steps.drills.guards import read_facts, require_safe

    evicts_data = drain_options.may_evict("delete-emptydir-data", delete_emptydir_data, "empty-dir", empty_dir)
    evicts_unmanaged = drain_options.may_evict("force", force, "unmanaged", unmanaged)
    kube = connect(namespace)
    facts, context = read_facts(kube, cluster, workflow)
    node_name = (node or "") if target == "node" else ""
    options = DrainOptions(
        workflow, target, node_name, switchover_first, eviction_seconds, evicts_data, evicts_unmanaged
    )
    inventory = inspect_node(kube, cluster, facts.topology, options)
    fault = DrainNode(inventory, options)
    require_safe(facts, fault)
    resource = with_declared(kube, kube.cluster(cluster))
    backups = judge_backups(backup_status(resource, read_backups([resource])))
    description = plan(
        facts,
        inventory,
        options,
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
