"""Chooses the member from which a dump reads."""

from steps.cluster.state.topology import Member, Topology
from steps.core.errors import BadParameters, Temporary

MAX_PREFERRED_QUEUE = 10_000


def choose_source(topology: Topology, queues: dict[str, int], wanted: str = "", preferred: str = "") -> Member:
    """Return the member to back up from.

    Args:
        topology: The cluster's topology, which must have a primary.
        queues: Number of queued transactions by member ID. Members without an entry rank last.
        wanted: A pod name, "primary" or "secondary". If empty, use the ONLINE secondary with the shortest queue, or the
            primary if there is none.
        preferred: The ID of a secondary to use instead of that one, unless it lags.

    Raises:
        BadParameters: The pod is not a member of the cluster.
        Temporary: The pod is not ONLINE, or "secondary" was requested and none is ONLINE.
    """
    assert topology.primary is not None
    candidates = [member for member in topology.secondaries if member.address]
    least_lagging = min(
        candidates, key=lambda candidate: (queues.get(candidate.id, 2**63), candidate.pod), default=None
    )
    if wanted == "primary":
        return topology.primary
    if wanted in ("", "secondary"):
        if least_lagging is None and wanted:
            raise Temporary(f"{topology.cluster} has no ONLINE secondary: {topology.summary()}. Set server=primary.")
        keeps_up = queues.get(preferred, 2**63) <= MAX_PREFERRED_QUEUE
        favorite = next((each for each in candidates if each.id == preferred and keeps_up), None)
        return favorite or least_lagging or topology.primary
    named = next((member for member in topology.members if member.pod == wanted), None)
    if named is None:
        known = ", ".join(sorted(member.pod for member in topology.members if member.pod)) or "none"
        raise BadParameters(f"{topology.cluster} has no member in pod {wanted!r}. Its members are: {known}.")
    if named is not topology.primary and named not in candidates:
        raise Temporary(
            f"{wanted} is {named.state}, so its data may be out of date. Wait until it is ONLINE, or set server to "
            "another member."
        )
    return named
