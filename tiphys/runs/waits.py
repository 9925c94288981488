"""Reads why runs wait: for which other run, or for which lost node."""

from collections.abc import Sequence
from datetime import UTC, datetime

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import NOT_COMPLETED, is_over
from steps.orchestration.stuck.lost import lost_steps
from steps.orchestration.stuck.waits import awaited_locks, why_waiting
from tiphys.clients.user import UserClient


def read_waits(cluster: UserClient, runs: Sequence[Object]) -> dict[str, str]:
    """Return the reason of each run that waits, by name, as far as the user's permissions allow."""
    unfinished = [run for run in runs if not is_over(run)]
    if not unfinished:
        return {}
    lost = lost_steps(_list(cluster, "pods"), datetime.now(UTC))
    is_any_queued = any(map(awaited_locks, unfinished))
    holders = _list(cluster, "workflows", NOT_COMPLETED) if is_any_queued else []
    reasons = {name_of(run): why_waiting(run, holders, lost) for run in unfinished}
    return {name: reason for name, reason in reasons.items() if reason}


def _list(cluster: UserClient, resource: str, labels: str = "") -> list[Object]:
    try:
        return cluster.all(resource, labels)
    except Forbidden:
        return []
