"""The parts of a cluster's removal that scratch clusters and `delete-cluster` share."""

import math
from collections.abc import Collection
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.operator.data_volumes import is_claim_of, why_not_gone
from steps.cluster.model.spec.innodbcluster import claim_name
from steps.cluster.operations.creation.old_volumes import MOST_SERVERS
from steps.cluster.operations.creation.startup import release_unstarted
from steps.core import polling
from steps.core.documents import lookup
from steps.core.errors import Incomplete, Temporary
from steps.core.text import join_names


def own_claims(kube: Kube, cluster: str, *read_replicas: str) -> list[Meta]:
    """Return the data claims of a cluster's servers. Both the label and the name of a claim must match."""
    sets = [cluster, *(f"{cluster}-{each}" for each in read_replicas)]
    names = {claim_name(each, ordinal) for each in sets for ordinal in range(MOST_SERVERS)}
    claims = map(Meta, kube.all("persistentvolumeclaims"))
    return [claim for claim in claims if is_claim_of(claim, cluster) and claim.name in names]


def wait_for_stop(kube: Kube, cluster: str, seconds: float) -> None:
    """Wait until a deleted cluster has no running pod. A claim that is deleted earlier would be created again.

    Args:
        seconds: The timeout, unless the pods' grace period is longer.
    """
    retry_on_conflict(lambda: release_unstarted(kube, cluster), f"Cluster {cluster} could not be released")
    for elapsed in polling.poll(math.inf, interval=0.5):
        pods = [pod for pod in kube.all("pods", f"{CLUSTER_LABEL}={cluster}") if not _is_finished_job(pod)]
        if not pods:
            return
        timeout = max(seconds, *(float(pod["metadata"].get("deletionGracePeriodSeconds") or 0) for pod in pods))
        if elapsed > timeout:
            raise Temporary(f"{len(pods)} pods of cluster {cluster} have not stopped in {timeout:.0f} s")


def _is_finished_job(pod: Object) -> bool:
    """The pods of the operator's backups have the cluster's label, and outlive it."""
    never_restarts = lookup(pod, "spec", "restartPolicy") == "Never"
    return never_restarts and lookup(pod, "status", "phase") in ("Succeeded", "Failed")


def wait_for_deletion(kube: Kube, cluster: str, seconds: float) -> None:
    if not any(kube.find_cluster(cluster) is None for _ in polling.poll(seconds, interval=0.5)):
        raise Temporary(f"Cluster {cluster} is being deleted, but the operator has not removed its finalizers yet")


def wait_for_claims(kube: Kube, claims: Collection[Meta], seconds: float) -> None:
    """Wait until deleted claims are gone. Raise Incomplete, with the cause, if they are not."""
    uids = {claim.uid for claim in claims}
    for _ in polling.poll(seconds, interval=0.5):
        left = [claim for claim in map(Meta, kube.all("persistentvolumeclaims")) if claim.uid in uids]
        if not left:
            return
    causes = join_names([why_not_gone(claim) for claim in left])
    raise Incomplete(f"The cluster is deleted, but {causes}. Kubernetes removes a claim when its finalizers are gone.")


def delete_if_present(kube: Kube, resource: str, name: str) -> None:
    with suppress(NotFound):
        kube.delete(resource, name)
