"""Checks that the members have the same components. INSTALL COMPONENT is not replicated."""

from __future__ import annotations

from collections.abc import Sequence

from steps.cluster.health.finding import WARNING, Finding, first
from steps.cluster.health.servers import Server, answering


def judge_components(servers: Sequence[Server]) -> list[Finding]:
    responding = answering(servers)
    differences = [
        f"{urn} is missing on {first(lacking)}"
        for urn in sorted({urn for server in responding for urn in server.components})
        if (lacking := [server.pod for server in responding if urn not in server.components])
    ]
    if not differences:
        return []
    impact = "statements that use it fail there, which includes all clients after a failover to such a member"
    action = "make each of those members the primary with switch-primary, and install the component on it"
    return [Finding("components", WARNING, "; ".join(differences), impact, action)]
