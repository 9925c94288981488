"""Chooses the member for a new base. A base gets no more differentials once its member is the primary."""

from collections.abc import Mapping, Sequence

from steps.cluster.operations.election import DEFAULT_WEIGHT, MAX_CAUGHT_UP_QUEUE, choose_primary
from steps.cluster.state.topology import Member


def least_likely_primary(secondaries: Sequence[Member], weights: Mapping[str, int], queues: Mapping[str, int]) -> str:
    """Return the ID of the caught-up secondary that is least likely to be promoted, or "" if none is caught up."""

    def weight(member: Member) -> int:
        return weights.get(member.pod, DEFAULT_WEIGHT)

    # The present queues say nothing about those at a later switch.
    after_switch = choose_primary(secondaries, weights, {})
    # Among members of one version, MySQL elects the highest weight and then the lowest UUID.
    by_election = sorted(secondaries, key=lambda member: (-weight(member), member.id))
    caught_up = [each for each in by_election if each.id in queues and queues[each.id] <= MAX_CAUGHT_UP_QUEUE]
    # If the two rules disagree, avoid the target of a switch, because every rolling restart has one.
    candidates = [each for each in caught_up if each is not after_switch] or caught_up
    return candidates[-1].id if candidates else ""
