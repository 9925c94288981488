"""The check that a runbook makes before it starts a rolling restart."""

from __future__ import annotations

from collections.abc import Collection

from steps.clients.mysql.connection import Credentials
from steps.cluster.restarts.restart import reasons_not_to_restart
from steps.cluster.restarts.soundness import handover_refusals
from steps.cluster.waiting import ClusterSnapshot


def restart_refusals(
    namespace: str, snapshot: ClusterSnapshot, credentials: Credentials, pods: Collection[str], *, allow_outage: bool
) -> list[str]:
    """Return the reasons to refuse a run that would restart `pods`."""
    topology = snapshot.topology
    reasons = reasons_not_to_restart(snapshot, allow_outage=allow_outage)
    reasons += snapshot.cluster_set.switch_refusals(topology.cluster)
    if topology.is_whole and topology.primary and topology.primary.pod in pods:
        reasons += handover_refusals(namespace, topology, credentials)
    return reasons
