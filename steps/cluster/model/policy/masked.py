"""The mark of a masked cluster, which keeps unmasked rows out of it."""

from typing import Any

from steps.clients.kube.metadata import Meta
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.model.labels import MASKED_ANNOTATION
from steps.cluster.model.resource import Cluster
from steps.core.advice import manual
from steps.core.errors import Refused
from steps.core.text import sentence


def masking_rules(cluster: Cluster) -> str:
    """Return the name of the rules that have masked a cluster's data, or "" if the cluster is not masked."""
    return cluster.annotations.get(MASKED_ANNOTATION, "")


def add_mark(document: dict[str, Any], rules: str) -> None:
    """Mark an InnoDBCluster that is about to be created, unless `rules` is empty."""
    if rules:
        document["metadata"].setdefault("annotations", {})[MASKED_ANNOTATION] = rules


def require_unmasked(kube: Kube, cluster: Cluster) -> None:
    """Raise Refused if a cluster or its volumes are masked. Call this before loading rows that no rule masks."""
    if rules := masking_rules(cluster):
        seen = f"{cluster.name} is masked, and accepts no unmasked rows"
        raise Refused.because([f"{seen}: run restore with mask={rules}, or load them into another cluster"])
    claims = map(Meta, kube.all("persistentvolumeclaims", f"{CLUSTER_LABEL}={cluster.name}"))
    if marked := [each.name for each in claims if MASKED_ANNOTATION in each.annotations]:
        # Otherwise, a cluster that is later deployed on these volumes would be masked again.
        seen = f"the volumes of {cluster.name} are still marked as masked"
        command = f"kubectl annotate pvc {' '.join(marked)} -n {cluster.namespace} {MASKED_ANNOTATION}-"
        advice = manual(f"To make it an ordinary cluster for good, run:\n{command}", sentence(seen))
        raise Refused.because([f"{seen}: remove their annotation {MASKED_ANNOTATION}"], advice=[advice])
