"""Cleaning up after a run that has succeeded: its exit handler comes only after a failure."""

from __future__ import annotations

from steps.errors import StepError, Temporary
from steps.kube.client import Kube
from steps.kube.retry import retry_temporary
from steps.locks import cluster_lock
from steps.mysql.connection import Credentials
from steps.mysql.primary import primary_session
from steps.workload.verification import clear_unless_diverged

CLEANUP_TIMEOUT = 60.0
"""How long this is tried, in seconds; then the exit handler has to do it."""


def clean_up(kube: Kube, cluster: str, credentials: Credentials, workflow: str, *, rows: bool) -> None:
    """Release the run's lock, and delete the rows of its clients where `rows` says that there may be some.

    Raises:
        StepError: something stays.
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
