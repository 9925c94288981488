"""The annotation that declares a mirror of a cluster's backups."""

import shlex
from collections.abc import Mapping

MIRROR = "mirror-backups"
MIRROR_ANNOTATION = f"tiphys.dev/{MIRROR}"


def declared_mirror(annotations: Mapping[str, str]) -> dict[str, str]:
    """Return the mirror's parameters without validating them. The result is empty only if none is declared."""
    text = annotations.get(MIRROR_ANNOTATION) or ""
    try:
        words = shlex.split(text)
    except ValueError:
        words = text.split()
    return {name: value for name, _, value in (word.partition("=") for word in words)}
