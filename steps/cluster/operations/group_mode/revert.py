"""Restores single-primary mode after the run that changed the mode has ended."""

from collections.abc import Mapping
from datetime import datetime

from steps.cluster.locks import multi_primary
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.core.errors import Temporary
from steps.core.log import log
lazy from steps.cluster.locks.cluster_lock import ClusterLock, is_stale
lazy from steps.cluster.model.client import Kube
lazy from steps.cluster.operations.event_handover import keeping_events
lazy from steps.cluster.operations.group_mode.switch import roles, to_single

SECONDS = 120.0
"""Timeout for the switch back to single-primary mode."""


def restore_single_primary(kube: Kube, cluster: Cluster, note: multi_primary.MultiPrimaryMode) -> None:
    """Switch back to single-primary mode and remove the multi-primary annotation.

    Raises:
        Temporary: The group is unreachable or has no majority.
    """
    from steps.cluster.model.credentials import root_credentials
    from steps.cluster.state.topology import read_topology

    name = cluster.name
    credentials = root_credentials(kube, cluster)
    handle = ClusterHandle(kube, name, credentials)
    topology = read_topology(handle)
    if not topology.members:
        raise Temporary(
            f"{name} cannot return to single-primary mode now: {topology.summary()}. The CronWorkflow reap will try "
            "again. Run check-cluster."
        )
    with keeping_events(handle):
        topology = to_single(handle, note, "", SECONDS)
    log("mode-restored", cluster=name, group=roles(topology))


def overdue_clusters(
    clusters: list[Cluster], phases: Mapping[str, str], now: datetime
) -> list[tuple[Cluster, multi_primary.MultiPrimaryMode]]:
    """Return the clusters that must return to single-primary mode because their set-topology run has ended.

    Args:
        phases: Phase of every workflow, by name.
        now: The current time, with a time zone.
    """
    multi = [(cluster, note) for cluster in clusters if (note := multi_primary.read(cluster)) is not None]
    return [
        (cluster, note)
        for cluster, note in multi
        if note.goes_back
        and is_stale(ClusterLock(note.workflow, multi_primary.NAME, note.since, expires=note.expires), phases, now)
    ]
