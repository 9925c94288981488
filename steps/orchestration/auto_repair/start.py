"""Starts the run of auto-repair that follows an incident report or the hourly check."""

from datetime import UTC, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.cluster.health.finding import CRITICAL
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.auto_repair import AUTO_REPAIR, CURES, RepairPolicy
from steps.cluster.model.resource import Cluster
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.runbook import priority_of
from steps.orchestration.inspection.examine import CheckedCluster
from steps.orchestration.manifest import TEMPLATE_LABEL, run_manifest, unfinished_runs
from steps.orchestration.records import read_record
from steps.orchestration.schedules.start import create_run


def has_incident(checked: CheckedCluster) -> bool:
    """Return whether a check has found more than routine work, such as a late backup."""
    cannot_write = any(each.check == "writes" for each in checked.of(CRITICAL))
    return (
        cannot_write or bool(checked.inspection.diagnosis.advice) or any(each.runbook in CURES for each in checked.next)
    )


def start_after_check(kube: Kube, cluster: Cluster, checked: CheckedCluster) -> None:
    """Start auto-repair if it has an incident to handle, or must learn that one has ended. Errors are only logged."""
    try:
        is_requested = RepairPolicy.of(cluster).is_requested
        if is_requested and (has_incident(checked) or read_record(kube, AUTO_REPAIR, cluster).get("tried")):
            start_unless_running(ClusterHandle(kube, cluster.name))
    except StepError as error:
        log("warning-given", message=f"The automatic repair of {cluster.name} was not started: {error}")


def start_unless_running(cluster: ClusterHandle) -> None:
    if running := unfinished_runs(cluster.kube.all("workflows", f"{TEMPLATE_LABEL}={AUTO_REPAIR}"), cluster.name):
        log("incident-known", cluster=cluster.name, run=name_of(running[0]))
    else:
        create_run(cluster.kube, automatic_run(cluster.kube, AUTO_REPAIR, {"cluster": cluster.name}))


def automatic_run(kube: Kube, runbook: str, parameters: dict[str, str]) -> Object:
    name = f"{runbook}-{parameters['cluster']}-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    run = run_manifest(name, runbook, AUTO_REPAIR, parameters, kube.get("workflowtemplates", runbook))
    run["spec"] |= priority_of(runbook)
    return run
