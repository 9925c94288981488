"""Cleans up after a successful switchover, because the exit handler only cleans up after a failure."""

from __future__ import annotations

from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import Credentials
from steps.cluster.client import Kube
from steps.cluster.locks import cluster_lock
from steps.cluster.primary import primary_session
from steps.core.errors import StepError, Temporary
from steps.drills.workload.verification import clear_unless_diverged

CLEANUP_TIMEOUT = 60.0
"""Seconds to keep retrying the cleanup before leaving it to the exit handler."""


def clean_up(kube: Kube, cluster: str, credentials: Credentials, workflow: str, *, rows: bool) -> None:
    """Release the run's lock. If `rows` is true, first delete the ledger rows of the run's test clients.

    Raises:
        StepError: The cleanup did not complete.
    """

    def attempt() -> None:
        if rows:
            with primary_session(kube, cluster, credentials) as connection:
                clear_unless_diverged(kube, cluster, credentials, connection, {workflow})
        cluster_lock.release(kube, cluster, workflow)

    try:
        retry_temporary(attempt, CLEANUP_TIMEOUT)
    except Temporary as error:
        raise StepError(str(error)) from error
