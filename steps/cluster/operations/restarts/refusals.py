"""The check that a runbook makes before it starts a rolling restart, and the advice after a refusal."""

from collections.abc import Collection

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.options import resubmit
from steps.cluster.operations.restarts.restart import reasons_not_to_restart
from steps.cluster.operations.restarts.restart_plan import too_few_servers
from steps.cluster.operations.restarts.soundness import handover_refusals
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import Advice, Risk


def restart_refusals(
    snapshot: ClusterSnapshot,
    credentials: Credentials,
    pods: Collection[str],
    *,
    allow_outage: bool,
    accepted: Collection[str] = (),
) -> list[str]:
    """Return the reasons to refuse a run that would restart `pods`."""
    topology = snapshot.topology
    reasons = reasons_not_to_restart(snapshot, allow_outage=allow_outage)
    reasons += snapshot.cluster_set.switch_refusals(topology.cluster)
    if topology.is_whole and topology.primary and topology.primary.pod in pods:
        reasons += handover_refusals(topology, credentials, accepted)
    return reasons


def outage_advice(runbook: str, options: object, refusals: Collection[str], servers: int) -> list[Advice]:
    """Return the run with `allow-outage`, if nothing else was refused."""
    if not refusals or list(refusals) != too_few_servers(servers):
        return []
    reason = "The cluster has fewer than three servers, so a restart interrupts it."
    return [resubmit(runbook, options, reason, Risk.DOWNTIME, allow_outage=True)]
