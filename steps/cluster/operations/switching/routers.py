"""Waits for the Routers to follow a switch."""

from steps.clients.kube.pods import address_of, is_ready, name_of
from steps.clients.mysql.connection import ROUTER_RW_PORT
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.facts.read_facts import read_route
from steps.cluster.state.topology import Member
from steps.core.errors import TimedOut
from steps.core.polling import poll

LOOK_SECONDS = 0.1
ROUTER_SECONDS = 2.0
"""Timeout for asking one Router which server it routes writes to."""


def wait_for_routers(cluster: ClusterHandle, new_primary: Member, seconds: int) -> int:
    """Wait until every ready Router sends writes to the new primary. Return the number of ready Routers."""
    for _ in poll(seconds, interval=LOOK_SECONDS):
        lagging = []
        ready = [pod for pod in cluster.routers() if is_ready(pod)]
        for pod in ready:
            answer = read_route(address_of(pod), ROUTER_RW_PORT, cluster.credentials, ROUTER_SECONDS)
            if answer.server != new_primary.id:
                lagging.append(f"{name_of(pod)} {answer.error or f'routes to server {answer.server}'}")
        if not lagging:
            return len(ready)
    raise TimedOut(
        f"{new_primary.pod} is the primary of {cluster} (server {new_primary.id}), but after {seconds} s not "
        f"every Router sends writes to it: {'; '.join(lagging)}. Check the log of each listed Router "
        "(kubectl logs), or delete its pod so that a new Router reads the current topology."
    )
