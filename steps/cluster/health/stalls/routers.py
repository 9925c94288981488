"""Finds the Routers that refuse clients although the servers would accept them."""

import re
from collections.abc import Iterator, Sequence

from steps.clients.kube.api import Object
from steps.clients.kube.pods import address_of, is_ready, is_terminating, name_of
from steps.clients.mysql.connection import ROUTER_RW_PORT, Credentials, session
from steps.clients.mysql.reserved import is_too_many_connections
from steps.cluster.health.finding import CRITICAL, Finding, unknown
from steps.cluster.health.stalls.cures import Cures
from steps.cluster.model.client import Kube
from steps.cluster.state.activity.model import MemberActivity
from steps.core.advice import Risk
from steps.core.errors import StepError
from steps.core.text import join_names
from steps.core.threads import map_in_threads

FULL = "router connections"
BLOCKED = "blocked hosts"
LOG_LINES = 20_000
PROBE_SECONDS = 3

# Apart from its REST API, which needs an account, only a Router's log has these facts.
_HOST = re.compile(
    r"\[(?P<route>routing:[^]]*)\] (?:(?P<blocks>blocking client host)|resetting error counter) for "
    r"\[?(?P<host>[0-9a-f.:]+)\]?:\d+"
)
_LIMIT = re.compile(r"max_total_connections=\d+")


def check_routers(
    kube: Kube, pods: Sequence[Object], credentials: Credentials, members: Sequence[MemberActivity], cures: Cures
) -> list[Finding]:
    """Check the ready Routers. `members` is empty if a server may be full, because a Router passes on its error."""

    def check(pod: Object) -> Iterator[Finding]:
        name = name_of(pod)
        restart = f"kubectl delete pod {name} -n {cures.namespace}"
        try:
            log = kube.log(name, "router", lines=LOG_LINES)
        except StepError:
            log = ""
            yield unknown(BLOCKED, f"the log of {name} could not be read", f"kubectl logs {name}", needs_namespace=True)
        if hosts := blocked_hosts(log):
            yield _blocked(name, hosts, restart, cures)
        if members and _refuses(address_of(pod), credentials):
            limit = next(reversed(_LIMIT.findall(log)), "max_total_connections")
            yield _full(f"the Router {name} has reached {limit}", restart, members, cures)

    ready = [pod for pod in pods if is_ready(pod) and not is_terminating(pod) and address_of(pod)]
    return [finding for findings in map_in_threads(lambda pod: list(check(pod)), ready) for finding in findings]


def blocked_hosts(log: str) -> list[str]:
    """Return the addresses that are blocked on any route. A login that was under way can lift a block."""
    states = {(found["route"], found["host"]): bool(found["blocks"]) for found in _HOST.finditer(log)}
    return sorted({host for (_, host), is_blocked in states.items() if is_blocked})


def _refuses(address: str, credentials: Credentials) -> bool:
    try:
        with session(address, ROUTER_RW_PORT, credentials, timeout=PROBE_SECONDS, read_timeout=PROBE_SECONDS):
            return False
    except StepError as error:
        return is_too_many_connections(error)


def _blocked(pod: str, hosts: Sequence[str], restart: str, cures: Cures) -> Finding:
    seen = f"the Router {pod} has blocked {join_names(hosts, 5)} after max_connect_errors broken handshakes"
    reason = f"The Router {pod} blocks {join_names(hosts, 5)} until it restarts, which closes all of its connections."
    action = "Correct the monitor on that host that connects without logging in, and restart the Router"
    advice = cures.by_hand(action, reason, restart, risk=Risk.DOWNTIME)
    return Finding(BLOCKED, CRITICAL, seen, "clients on that host get error 1129", advice=[advice])


def _full(seen: str, restart: str, members: Sequence[MemberActivity], cures: Cures) -> Finding:
    reason = f"Clients are refused, because {seen}. A restart closes all of its connections."
    action = "Reduce the clients' pools, add Routers with scale-cluster, or raise that limit. Restart the Router"
    advice = [*cures.of_leak(members), cures.by_hand(action, reason, restart, risk=Risk.DOWNTIME)]
    return Finding(FULL, CRITICAL, seen, "new clients of this Router get error 1040", advice=advice)
