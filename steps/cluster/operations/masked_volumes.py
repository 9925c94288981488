"""Repeats the mark of a masked cluster on its volume claims, which outlive the InnoDBCluster."""

from collections.abc import Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.labels import MASKED_ANNOTATION
from steps.cluster.model.operator.data_volumes import is_claim_of
from steps.cluster.model.policy.masked import masking_rules
from steps.cluster.model.resource import Cluster


def copy_marks(kube: Kube, clusters: Sequence[Cluster]) -> None:
    """Give the claims of each cluster its mark, or remove theirs if a person has removed the cluster's."""
    by_name = {cluster.name: cluster for cluster in clusters}
    for claim in map(Meta, kube.all("persistentvolumeclaims", CLUSTER_LABEL)):
        cluster = by_name.get(claim.labels[CLUSTER_LABEL])
        if cluster is None or not is_claim_of(claim, cluster.name):
            continue
        # A sync may have created the InnoDBCluster again. It gets the mark of its claims from deploy-cluster.
        awaits_deployment = not cluster.is_initialized and claim.created_at < cluster.created_at
        mark = masking_rules(cluster)
        if not awaits_deployment and claim.annotations.get(MASKED_ANNOTATION, "") != mark:
            kube.annotate("persistentvolumeclaims", claim.name, {MASKED_ANNOTATION: mark or None})


def mark_of_claims(claims: Sequence[Object]) -> str:
    """Return the mark of the cluster that has left these claims, or "" if it was not masked."""
    return max(Meta(claim).annotations.get(MASKED_ANNOTATION, "") for claim in claims)
