"""Restarts the Routers one at a time, because a Router reads its password only when it starts."""

from collections.abc import Collection
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound, TooManyRequests
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import address_of, is_ready, is_terminating, name_of, why_not_ready
from steps.clients.mysql.connection import ROUTER_RW_PORT, Credentials, query, session
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.core.errors import Temporary, TimedOut
from steps.core.log import log
from steps.core.polling import poll


def restart_routers(
    kube: Kube, cluster: Cluster, outdated: Collection[str], login: Credentials, seconds: float
) -> None:
    """Replace the pods whose UIDs are in `outdated`, and wait until every Router forwards a login to the primary.

    Args:
        seconds: Timeout for each Router.
    """
    logged = ""
    attempts = poll(seconds * max(1, len(outdated)), interval=0.5)
    for _ in attempts:
        pods = kube.routers(cluster.name)
        old = [pod for pod in pods if Meta(pod).uid in outdated and not is_terminating(pod)]
        problems = {name_of(pod): problem for pod in pods if (problem := router_problem(pod, login))}
        broken = [pod for pod in old if name_of(pod) in problems]
        if len(pods) < cluster.router_count:
            missing = f"{len(pods)} of {cluster.router_count} Routers exist"
        elif len(problems) > len(broken):
            missing = "; ".join(f"{name} {problem}" for name, problem in problems.items())
        elif old:
            # Every replacement works, so continue. Start with the Routers that serve no clients.
            missing = _evict(kube, (broken or old)[0])
        else:
            return
        if missing and missing != logged:
            log("condition-unmet", goal="every Router works with the Secret's password", missing=missing)
        logged = missing or logged
    raise TimedOut(
        f"The Routers were not replaced within {attempts.elapsed:.0f} s: {logged}. MySQL accepts both of their "
        "passwords. Check the Router pods, then run this runbook again with accounts=router."
    )


def router_problem(pod: Object, login: Credentials) -> str:
    """Return why a Router does not work, or an empty string. Its pod can be Ready before it has read the metadata."""
    if not is_ready(pod):
        return why_not_ready(pod)
    try:
        with session(address_of(pod), ROUTER_RW_PORT, login, what=name_of(pod)) as connection:
            query(connection, "SELECT 1")
    except Temporary:
        return "does not forward connections"
    return ""


def _evict(kube: Kube, pod: Object) -> str:
    try:
        with suppress(NotFound):
            kube.evict(name_of(pod), uid=Meta(pod).uid)
    except TooManyRequests:
        return f"a PodDisruptionBudget blocks the eviction of {name_of(pod)}"
    log("router-evicted", pod=name_of(pod))
    return ""
