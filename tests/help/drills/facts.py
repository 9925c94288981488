"""Input for a drill's safety checks. The defaults describe a cluster that passes all of them."""

from dataclasses import replace

from steps.cluster.state.topology import Member, Topology
from steps.drills.facts import DrillFacts


def topology(servers: int = 3, online: int | None = None) -> Topology:
    online = servers if online is None else online
    members = tuple(
        Member(f"u{n}", f"h{n}", 3306, "ONLINE" if n < online else "RECOVERING", "SECONDARY", "9.7.4", f"demo-{n}", "1")
        for n in range(servers)
    )
    return Topology("demo", servers, members, members[0], True)


def facts(**changes: object) -> DrillFacts:
    labels = {"tiphys.dev/drills": "allowed"}
    defaults = DrillFacts("demo", "run-1", labels, "on", topology(), routers_ready=2, routers_wanted=2)
    return replace(defaults, **changes)  # type: ignore[arg-type]
