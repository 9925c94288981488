"""Checks how many Routers are ready and which servers their ports route to."""

from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding
from steps.cluster.state.facts.values import Facts, Route


def judge_routers(facts: Facts) -> list[Finding]:
    findings = []
    if facts.routers_ready < facts.routers_wanted:
        all_down = facts.routers_ready == 0
        findings.append(
            Finding(
                "routers",
                CRITICAL if all_down else WARNING,
                f"{facts.routers_ready} of {facts.routers_wanted} ready",
                "clients cannot connect" if all_down else "clients have fewer Routers to connect to than configured",
                "check the logs of the Router pods",
            )
        )
    elif facts.routers_wanted:
        findings.append(Finding("routers", OK, f"{facts.routers_ready} of {facts.routers_wanted} ready"))
    skipped = facts.cluster_set.replica_refusals(facts.name, "its Routers' routes were not checked")
    findings += [Finding("writes", OK, reason) for reason in skipped]
    primaries = {member.id for member in facts.writers_by_mode}
    if facts.topology.primary:
        primaries = {facts.topology.primary.id}
    secondaries = {member.id for member in facts.topology.secondaries}
    if facts.writes is not None:
        is_misrouted = facts.writes.server not in primaries
        findings.append(_route("writes", facts, facts.writes, is_misrouted, "the primary", CRITICAL))
    if facts.reads is not None:
        is_misrouted = facts.reads.server not in (secondaries or primaries)
        findings.append(_route("reads", facts, facts.reads, is_misrouted, "a secondary", WARNING))
    findings += [
        Finding(
            "routers",
            WARNING,
            f"{pod} "
            + (
                f"routes writes to {_pod_of(facts, route.server)}"
                if route.server
                else f"cannot route writes: {route.error}"
            ),
            "clients that reach this Router cannot write",
            f"check this Router's log; if its view of the cluster is out of date, run: kubectl delete pod {pod}",
            needs_namespace=True,
        )
        for pod, route in sorted(facts.each_router.items())
        if primaries and route.server not in primaries
    ]
    return findings


def _route(check: str, facts: Facts, route: Route, is_misrouted: bool, expected: str, severity: str) -> Finding:
    pod = _pod_of(facts, route.server)
    if not is_misrouted:
        return Finding(check, OK, f"routed to {pod}")
    return Finding(
        check,
        severity,
        f"routed to {pod}" if route.server else f"connection failed: {route.error}",
        f"the Router port for {check} does not route to {expected}",
        "check the logs of the Router pods, and delete any Router pod whose view of the cluster is out of date",
    )


def _pod_of(facts: Facts, server: str) -> str:
    return next((member.pod for member in facts.topology.members if member.id == server), server)
