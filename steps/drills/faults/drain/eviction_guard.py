"""Checks the group's state before each eviction attempt, because a PodDisruptionBudget considers only pod readiness.

Suppose that another member is killed while a budget blocks an eviction. Its pod is Ready again after about 15 s, so the
budget allows the eviction, but the member rejoins the group only a minute later (observed with Oracle's operator
9.1.0-2.2.2). An eviction in between would make the group lose quorum.
"""

from __future__ import annotations

from datetime import UTC, datetime

from steps.cluster.operations.restarts.restart import reasons_not_to_restart
from steps.cluster.state.waiting import read_cluster
from steps.drills.faults.drain.eviction import Eviction
from steps.drills.faults.drain.inventory import NodeInventory
from steps.drills.faults.drain.other_clusters import recently_restarted
from steps.drills.faults.fault import FaultContext


def reason_to_keep(context: FaultContext, inventory: NodeInventory, eviction: Eviction) -> str:
    """Return why a pod must not be evicted now, or an empty string. Raise StepError if the cluster is unreadable."""
    if eviction.namespace == context.kube.namespace and eviction.pod in inventory.servers:
        return "; ".join(reasons_not_to_restart(read_cluster(context.kube, context.cluster, context.credentials)))
    if (other_cluster := inventory.other_cluster_servers.get(eviction.uid)) is not None:
        namespace, cluster = other_cluster
        return recently_restarted(context.kube.within(namespace).servers(cluster), datetime.now(UTC))
    return ""
