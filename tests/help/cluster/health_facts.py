"""Input for the findings of check-cluster. `GOOD` describes a cluster without findings."""

from dataclasses import replace

from steps.cluster.state.facts.values import Facts, Queues, Route
from steps.cluster.state.topology import Member, Topology


def topology(*states: str, expected: int | None = None, version: str = "9.7.4") -> Topology:
    members = tuple(
        Member(f"u{i}", f"demo-{i}", 3306, state, "PRIMARY" if i == 0 else "SECONDARY", "9.7.4", f"demo-{i}")
        for i, state in enumerate(states)
    )
    members = (*members[:-1], replace(members[-1], version=version))
    primary = members[0] if members[0].state == "ONLINE" else None
    return Topology("demo", expected or len(states), members, primary, True)


WHOLE = topology("ONLINE", "ONLINE", "ONLINE")
GOOD = Facts(
    "demo",
    "ONLINE",
    3,
    WHOLE,
    2,
    2,
    writes=Route("u0"),
    reads=Route("u1"),
    queues={"demo-0": Queues(0, 0), "demo-1": Queues(0, 3)},
    keyless=[],
    errant={},
)
