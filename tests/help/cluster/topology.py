"""Builds a group's topology from the states of its members."""

from steps.cluster.state.topology import Member, Topology


def topology(*states: str, primary: int = 0, quorum: bool = True) -> Topology:
    members = tuple(
        Member(f"u{i}", f"demo-{i}", 3306, state, "PRIMARY" if i == primary else "SECONDARY", "9.7.4", f"demo-{i}")
        for i, state in enumerate(states)
    )
    return Topology("demo", len(states), members if quorum else (), members[primary] if quorum else None, quorum)
