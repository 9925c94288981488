"""The annotation that declares a mirror of a cluster's backups."""

from collections.abc import Mapping

from steps.cluster.model.policy.annotation_values import annotation_values

MIRROR = "mirror-backups"
MIRROR_ANNOTATION = f"tiphys.dev/{MIRROR}"


def declared_mirror(annotations: Mapping[str, str]) -> dict[str, str]:
    """Return the mirror's parameters without validating them. The result is empty only if none is declared."""
    return annotation_values(annotations, MIRROR_ANNOTATION)
