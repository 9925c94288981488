"""The journal, a ConfigMap with one entry for each run that holds a cluster lock.

If a cluster is deleted during a drill, its lock annotation (:mod:`steps.cluster.locks.cluster_lock`) is deleted with
it. The journal entry remains, so `reap` can still roll the drill back.
"""

import json
from dataclasses import dataclass, replace
from typing import Any

from steps.clients.kube.metadata import Meta
from steps.clients.kube.retry import retry_on_conflict
from steps.cluster.locks.record import ClusterLock, from_values
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import BadParameters

JOURNAL_CONFIGMAP = "tiphys-drills"
"""Name of the journal ConfigMap, which the manifests create. Its keys are workflow names."""


@dataclass(frozen=True)
class Entry:
    """The journal entry of one run.

    Attributes:
        cluster: Name of the locked cluster, which may no longer exist.
        lock: The lock as it was acquired. If the entry is malformed, only `workflow` is set.
    """

    cluster: str
    lock: ClusterLock


def add(cluster: ClusterHandle, lock: ClusterLock) -> None:
    """Add a workflow's entry to the lock journal, replacing the entry of an earlier attempt.

    Raises:
        BadParameters: The journal ConfigMap does not exist.
        Temporary: Every attempt conflicted with a concurrent update.
    """
    text = json.dumps({"cluster": cluster.name, **lock.stored()}, sort_keys=True)
    if not _change(cluster.kube, lock.workflow, text):
        raise BadParameters(
            f"Namespace {cluster.namespace} has no ConfigMap {JOURNAL_CONFIGMAP}, which records the runs that change a "
            "cluster. Apply the Tiphys manifests (manifests/base)."
        )


def remove(kube: Kube, workflow: str) -> None:
    """Remove a workflow's entry from the lock journal, if the entry exists."""
    _change(kube, workflow, None)


def find(kube: Kube, workflow: str) -> Entry | None:
    return next((entry for entry in entries(kube) if entry.lock.workflow == workflow), None)


def entries(kube: Kube) -> list[Entry]:
    """Return all entries of the lock journal, sorted by workflow name."""
    config_map = kube.find("configmaps", JOURNAL_CONFIGMAP) or {}
    return [_entry(key, str(text)) for key, text in sorted((config_map.get("data") or {}).items())]


def _entry(workflow: str, text: str) -> Entry:
    try:
        values = json.loads(text)
        # Take the workflow name from the ConfigMap key, so that an entry with an edited value can still be removed.
        return Entry(str(values.get("cluster", "")), replace(from_values(values), workflow=workflow))
    except ValueError, TypeError, AttributeError:
        return Entry("", ClusterLock(workflow, "", ""))


def _change(kube: Kube, workflow: str, text: str | None) -> bool:
    """Set a workflow's journal entry, or remove it if `text` is None. Return False if the ConfigMap does not exist."""

    def change() -> bool:
        config_map = kube.find("configmaps", JOURNAL_CONFIGMAP)
        if config_map is None:
            return False
        if (config_map.get("data") or {}).get(workflow) != text:
            patch: dict[str, Any] = {"data": {workflow: text}}
            kube.patch("configmaps", JOURNAL_CONFIGMAP, patch, resource_version=Meta(config_map).resource_version)
        return True

    return retry_on_conflict(change, f"ConfigMap {JOURNAL_CONFIGMAP} could not be written")
