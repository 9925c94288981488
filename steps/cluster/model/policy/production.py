"""Decides whether a cluster is a production cluster, and whether it is protected.

The functions take a cluster's labels. Get them through :mod:`steps.cluster.model.policy.declared`, so that they include
the labels in the ConfigMap tiphys-clusters.
"""

from collections.abc import Mapping

from steps.cluster.model.policy.declaration import ENVIRONMENT, PROTECTED, standard_value


def is_protected(labels: Mapping[str, str] | None) -> bool:
    """Return whether every change needs approval. A value that is not a spelling of "off" counts as "on"."""
    return standard_value(PROTECTED, (labels or {}).get(PROTECTED, "off")) != "off"


def is_production(labels: Mapping[str, str] | None) -> bool:
    """Return whether a cluster is labelled as production, in any spelling, or is protected."""
    return standard_value(ENVIRONMENT, (labels or {}).get(ENVIRONMENT, "")) == "production" or is_protected(labels)
