"""The topology-undo step, which restores single-primary mode when the run that changed the mode has ended."""

from __future__ import annotations

from typing import TYPE_CHECKING

from steps.declare import step, target_options
from steps.errors import Temporary
from steps.locks import multi_primary
from steps.log import log
from steps.options import workflow as workflow_option

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from steps.kube.client import Kube, Object

SECONDS = 120.0
"""Timeout for the switch back to single-primary mode."""


@step("topology-undo")
@target_options
@workflow_option
def topology_undo(namespace: str, cluster: str, workflow: str) -> None:
    """Restore single-primary mode if this workflow's mode switch was time-limited or was interrupted."""
    from steps.kube.client import connect

    kube = connect(namespace)
    resource = kube.find("innodbclusters", cluster)
    note = None if resource is None else multi_primary.read(resource)
    if resource is None or note is None or note.workflow != workflow:
        log("undo-skipped", why="this run has not put the cluster into multi-primary mode")
    elif not note.goes_back:
        log(
            "undo-skipped",
            why="multi-primary mode has no lifetime; to end it, run set-topology with mode=single-primary",
        )
    else:
        restore_single_primary(kube, resource, note)


def restore_single_primary(kube: Kube, cluster: Object, note: multi_primary.MultiPrimaryMode) -> None:
    """Switch back to single-primary mode and remove the multi-primary annotation.

    Raises:
        Temporary: The group is unreachable or has no majority.
    """
    from steps.mysql.connection import root_credentials
    from steps.mysql.topology import read_topology
    from steps.set_topology.switch import roles, to_single

    name = str(cluster["metadata"]["name"])
    credentials = root_credentials(kube, cluster)
    topology = read_topology(kube, name, credentials=credentials)
    if not topology.members:
        raise Temporary(
            f"{name} cannot return to single-primary mode now: {topology.summary()}. The CronWorkflow reap will try "
            "again. Run check-cluster."
        )
    topology = to_single(kube, name, credentials, note, "", SECONDS)
    log("mode-restored", cluster=name, group=roles(topology))


def overdue_clusters(
    clusters: list[Object], phases: Mapping[str, str], now: datetime
) -> list[tuple[Object, multi_primary.MultiPrimaryMode]]:
    """Return the clusters that must return to single-primary mode because their set-topology run has ended.

    Args:
        phases: Phase of every workflow, by name.
        now: The current time, with a time zone.
    """
    from steps.locks.cluster_lock import ClusterLock, is_stale

    multi = [(cluster, note) for cluster in clusters if (note := multi_primary.read(cluster)) is not None]
    return [
        (cluster, note)
        for cluster, note in multi
        if note.goes_back
        and is_stale(ClusterLock(note.workflow, multi_primary.NAME, note.since, expires=note.expires), phases, now)
    ]
