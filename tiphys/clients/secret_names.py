"""Finds the names of Secrets that were renamed through Helm values."""

from __future__ import annotations

from steps.clients.s3.settings import CONFIG_MAP
from tiphys.clients.cluster import Cluster
from tiphys.errors import Forbidden, NotFound

PREFIX = "secrets.tiphys.dev/"
"""Prefix of the annotations that record renamed Secrets on the `tiphys-settings` ConfigMap.

The rest of each annotation key is the Secret's default name.
"""


def secret_name(cluster: Cluster, default: str) -> str:
    """Return the actual name of the Secret whose default name is `default`. Helm values may have renamed it."""
    try:
        settings = cluster.get("configmaps", CONFIG_MAP)
    except (NotFound, Forbidden):
        return default
    return str((settings["metadata"].get("annotations") or {}).get(PREFIX + default, default))
