"""Starts `delete-cluster` for temporary clusters whose time has passed."""

from collections.abc import Sequence
from datetime import datetime

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import template_of
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.policy.expiry import DELETING, EXPIRY_TRIGGER, WAS_TEMPORARY, expiry_of
from steps.cluster.model.resource import Cluster
from steps.core.log import log
from steps.orchestration.child_runs import create_once
from steps.orchestration.manifest import run_manifest, unfinished_runs

DELETE = "delete-cluster"


def due_deletions(kube: Kube, clusters: Sequence[Cluster], now: datetime) -> dict[str, str]:
    """Return each temporary cluster that has expired or is half deleted, with the UID of one of its objects.

    The deletion of a permanent cluster is not finished, because a person may have stopped it to save the volumes.
    """
    existing = {cluster.name for cluster in clusters}
    claims = map(Meta, kube.all("persistentvolumeclaims", f"{DELETING}={WAS_TEMPORARY},{CLUSTER_LABEL}"))
    recorded = {claim.labels[CLUSTER_LABEL]: claim.uid for claim in claims}
    interrupted = {name: uid for name, uid in recorded.items() if name not in existing}
    return interrupted | {each.name: each.uid for each in clusters if (end := expiry_of(each)) and end <= now}


def start_deletion(kube: Kube, cluster: str, uid: str, runs: Sequence[Object], now: datetime) -> bool:
    """Start a run unless there is one. Its name has the hour, so a failed one is repeated only in the next hour."""
    if any(template_of(run) == DELETE for run in unfinished_runs(runs, cluster)):
        return False
    name = f"{DELETE}-{cluster}-{uid[:5]}-{now:%m%d%H}"
    arguments = {"cluster": cluster, "dry-run": "false"}
    template = kube.get("workflowtemplates", DELETE)
    run, is_new = create_once(kube, run_manifest(name, DELETE, EXPIRY_TRIGGER, arguments, template))
    if is_new:
        log("run-created", run=name_of(run))
    return is_new
