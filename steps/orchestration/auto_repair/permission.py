"""Decides whether a cure may run without a person. Both auto-repair and the cure's own run ask."""

from collections.abc import Sequence
from datetime import UTC, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import NOT_COMPLETED, phase_of, suspended_nodes, template_of
from steps.cluster.locks import cluster_lock
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR, CURES, RUNBOOKS, RepairPolicy
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.model.policy.settings import SETTINGS, is_switched_off, kill_switch_in
from steps.cluster.model.resource import Cluster
from steps.core.runbook import declarations
from steps.orchestration.incidents.own_runs import DRAIN, active_run
from steps.orchestration.incidents.targets import why_excluded
from steps.orchestration.manifest import step_nodes, unfinished_runs


def automatic_refusals(kube: Kube, name: str, runbook: str, own_run: str = "") -> list[str]:
    """Return the reasons why `runbook` must not change a cluster automatically now."""
    cluster = with_declared(kube, kube.cluster(name), strict=True)
    policy, reasons = RepairPolicy.of(cluster), [why_excluded(cluster)]
    if is_switched_off(kill_switch_in(kube.find("configmaps", SETTINGS), AUTO_REPAIR)):
        reasons.append(f"the kill switch {AUTO_REPAIR} in ConfigMap {SETTINGS} is off")
    if runbook not in policy.runbooks:
        reasons += [f"the annotation {RUNBOOKS} does not allow {runbook}", *policy.problems]
    runs = kube.all("workflows", NOT_COMPLETED)
    if other := _other_change(cluster, [run for run in runs if name_of(run) != own_run], own_run):
        reasons.append(f"the run {other} is working on the cluster")
    return list(filter(None, reasons))


def _other_change(cluster: Cluster, runs: Sequence[Object], own_run: str) -> str:
    now, lock = datetime.now(UTC), cluster_lock.read(cluster)
    phases = {name_of(run): phase_of(run) for run in runs}
    if lock and lock.workflow != own_run and not cluster_lock.is_stale(lock, phases, now):
        return lock.workflow
    for run in unfinished_runs(runs, cluster.name):
        declaration = declarations().get(template_of(run))
        # A routine change that waits in a queue or for an approval must not prolong an outage.
        is_working = bool(step_nodes(run)) and not suspended_nodes(run)
        if declaration and declaration.needs_approval and (is_working or declaration.name in CURES):
            return name_of(run)
    # A drain also evicts the members of other clusters.
    return active_run(runs, None, [DRAIN], now, now)
