"""Keeps unmasked rows out of a cluster that was handed out as a masked copy."""

from steps.cluster.model.labels import MASKED_ANNOTATION
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused


def require_unmasked(cluster: Cluster) -> None:
    """Raise Refused if the cluster is masked. Call this before loading rows that no rule masks."""
    if rules := cluster.annotations.get(MASKED_ANNOTATION):
        seen = f"{cluster.name} is masked, and accepts no unmasked rows"
        cure = f"run restore with mask={rules}. If its users may see them, remove its annotation {MASKED_ANNOTATION}"
        raise Refused.because([f"{seen}: {cure}"])
