"""The mark of a masked cluster, which keeps unmasked rows out of it."""

from typing import Any

from steps.cluster.model.labels import MASKED_ANNOTATION
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused


def masking_rules(cluster: Cluster) -> str:
    """Return the name of the rules that have masked a cluster's data, or "" if the cluster is not masked."""
    return cluster.annotations.get(MASKED_ANNOTATION, "")


def add_mark(document: dict[str, Any], rules: str) -> None:
    """Mark an InnoDBCluster that is about to be created, unless `rules` is empty."""
    if rules:
        document["metadata"].setdefault("annotations", {})[MASKED_ANNOTATION] = rules


def require_unmasked(cluster: Cluster) -> None:
    """Raise Refused if the cluster is masked. Call this before loading rows that no rule masks."""
    if rules := masking_rules(cluster):
        seen = f"{cluster.name} is masked, and accepts no unmasked rows"
        raise Refused.because([f"{seen}: run restore with mask={rules}, or load them into another cluster"])
