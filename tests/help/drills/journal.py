"""Creates the ConfigMap of the drill journal on a bare API server. On a full platform, the manifests create it."""

from steps.cluster.locks.journal import JOURNAL_CONFIGMAP
from steps.cluster.model.client import Kube


def make_book(kube: Kube) -> None:
    """Create an empty drill journal if none exists."""
    if kube.find("configmaps", JOURNAL_CONFIGMAP) is None:
        kube.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": JOURNAL_CONFIGMAP}})
