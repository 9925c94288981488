"""Keeps a deployment that was meant to postpone an expiry from creating an empty cluster in its place."""

from steps.clients.kube.metadata import Meta
from steps.clients.kube.workflows import template_of
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.origin import trigger_of
from steps.cluster.model.policy.expiry import EXPIRY_TRIGGER
from steps.cluster.model.spec.innodbcluster import DEFAULT_REQUEST
from steps.core.documents import lookup
from steps.core.errors import Refused
from steps.core.submission import submit
from steps.core.timestamps import parse_time
from steps.orchestration.manifest import CLUSTER_LABEL


def refuse_late_postponement(cluster: ClusterHandle, workflow: str, ttl: str, *, has_size: bool) -> None:
    """Raise Refused if the missing cluster has expired, and the run was probably submitted to keep it.

    That is the case if the run was submitted before the deletion ended, or if it asks for no size.
    """
    runs = list(map(Meta, cluster.kube.all("workflows", f"{CLUSTER_LABEL}={cluster}")))
    deletions = [run for run in runs if template_of(run) == "delete-cluster"]
    last = max(deletions, key=lambda run: run.created_at, default=None)
    if last is None or trigger_of(last) != EXPIRY_TRIGGER:
        return
    ended = parse_time(lookup(last, "status", "finishedAt"))
    was_waiting = any(run.name == workflow and (ended is None or run.created_at < ended) for run in runs)
    if was_waiting or not has_size:
        reason = f"{cluster} has expired and was deleted by {last.name}, so its expiry cannot be postponed"
        size = {"servers": DEFAULT_REQUEST.servers, "routers": DEFAULT_REQUEST.routers}
        create = submit("deploy-cluster", f"This creates an empty {cluster}.", cluster=cluster.name, ttl=ttl, **size)
        raise Refused.because([reason], advice=[create])
