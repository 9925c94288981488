"""Parts of the `switch-primary` step of earlier releases, whose work the frame now does."""

from __future__ import annotations

from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import Credentials
from steps.cluster.locks.cluster_lock import ClusterLock, locked_message, release
from steps.cluster.model.client import Kube
from steps.cluster.state.primary import primary_session
from steps.cluster.state.topology import Topology
from steps.core.errors import StepError, Temporary
from steps.drills.workload.verification import clear_unless_diverged
from steps.orchestration.frame.change import RELEASE_SECONDS
from steps.orchestration.frame.measured import NO_ROUTER
from steps.runbooks.switch_primary.plan import group_refusals


def refusals(topology: Topology, lock: ClusterLock | None, workflow: str, routers_ready: int | None) -> list[str]:
    reasons = group_refusals(topology)
    if lock is not None and lock.workflow != workflow:
        reasons.insert(0, locked_message(topology.cluster, lock))
    return [*reasons, NO_ROUTER] if routers_ready == 0 else reasons


def clean_up(kube: Kube, cluster: str, credentials: Credentials, workflow: str, *, rows: bool) -> None:
    def attempt() -> None:
        if rows:
            with primary_session(kube, cluster, credentials) as connection:
                clear_unless_diverged(kube, cluster, credentials, connection, {workflow})
        release(kube, cluster, workflow)

    try:
        retry_temporary(attempt, RELEASE_SECONDS)
    except Temporary as error:
        raise StepError(str(error)) from error
