"""Starts `delete-cluster` for temporary clusters whose time has passed."""

from collections.abc import Sequence
from datetime import datetime

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import template_of
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.expiry import EXPIRY_TRIGGER, expiry_of
from steps.cluster.model.resource import Cluster
from steps.core.log import log
from steps.orchestration.child_runs import create_once
from steps.orchestration.manifest import run_manifest, unfinished_runs

DELETE = "delete-cluster"


def due_deletions(clusters: Sequence[Cluster], now: datetime) -> list[Cluster]:
    """Return the temporary clusters that have expired. The clusters must have their declared labels."""
    return [each for each in clusters if (end := expiry_of(each)) and end <= now and not each.is_being_deleted]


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
