"""The drills that the benchmark disrupts, configured to be as short as possible while still realistic."""

from dataclasses import dataclass
from typing import Any

from chaos_parts.platform import Platform
from steps.clients.kube.api import Object

SHORT: dict[str, object] = {
    "steady-seconds": 1,
    "settle-seconds": 0,
    "hold-seconds": 3,
    "max-write-downtime-seconds": 120,
}
FEW_CLIENTS: dict[str, object] = {"writers": 2, "readers": 1, "write-interval-ms": 50}
"""A light client load for drills whose measurements are not used."""
DRAINS: dict[str, dict[str, object]] = {
    "drain": {"target": "primary"},
    "drain-switchover": {"target": "primary", "switchover-first": "true"},
    "drain-secondary": {"target": "secondary"},
}
OUTAGES = ("quorum-loss", "full-outage")
"""Faults that cause a loss of quorum. They run only if requested by name."""
FIRST = ("freeze", "switchover", "router-kill", "restart-container", "partition", "crash", "delete-pod")
"""The faults that the benchmark runs before all others, in order. Any that `failover-drill` lacks are skipped."""


@dataclass(frozen=True)
class Drill:
    """One kind of drill. `parameters` holds the template's parameters, except the cluster."""

    name: str
    template: str
    parameters: dict[str, object]

    @property
    def drains(self) -> bool:
        """Whether the drill drains a node."""
        return self.name in DRAINS


def drills(platform: Platform) -> dict[str, Drill]:
    """Return the drills that the platform supports, by name. Node drains alternate with the other drills."""
    failover, draining = (_parameters(platform, name) for name in ("failover-drill", "node-drain-drill"))
    faults = [str(value) for value in failover["fault"].get("enum") or []]
    faults.sort(key=lambda name: FIRST.index(name) if name in FIRST else len(FIRST))
    drains = [Drill(name, "node-drain-drill", {**_known(SHORT, draining), **own}) for name, own in DRAINS.items()]
    others = [Drill(name, "failover-drill", {**_known(SHORT, failover), "fault": name}) for name in faults]
    for drill in others:
        if drill.name == "partition":
            # The partition must outlast the five seconds that a group takes to detect a lost member.
            drill.parameters["hold-seconds"] = 8
        if drill.name in OUTAGES:
            drill.parameters["allow-outage"] = "true"
    mixed: list[Drill] = []
    while drains or others:
        mixed += drains[:1] + others[:2]
        drains, others = drains[1:], others[2:]
    return {drill.name: drill for drill in mixed}


def _parameters(platform: Platform, template: str) -> dict[str, Any]:
    found: Object = platform.kube.get("workflowtemplates", template)
    return {str(item["name"]): item for item in found["spec"]["arguments"]["parameters"]}


def _known(wanted: dict[str, object], known: dict[str, Any]) -> dict[str, object]:
    return {key: value for key, value in wanted.items() if key in known}


def spread(platform: Platform) -> None:
    """Move each member to its own node. Kubernetes does not rebalance pods after a drained node returns."""

    def one_each() -> bool:
        if not platform.topology().is_whole:
            return False
        seen: set[str] = set()
        for pod in platform.kube.servers(platform.cluster):
            if pod["spec"]["nodeName"] in seen:
                platform.kube.delete("pods", pod["metadata"]["name"], uid=pod["metadata"]["uid"])
                platform.until("the member has left", lambda: not platform.topology().is_whole)
                return False
            seen.add(pod["spec"]["nodeName"])
        return True

    platform.until("each member has a node of its own", one_each)
