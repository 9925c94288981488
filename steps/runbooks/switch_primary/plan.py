"""Pure functions that choose the new primary and find reasons to refuse a switch."""

from collections.abc import Sequence
from dataclasses import dataclass

from steps.cluster.operations.election import MAX_CAUGHT_UP_QUEUE, choose_primary
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import BadParameters, Refused

RULE = "highest weight, then shortest applier queue, among the eligible members"
"""Description of how the new primary is chosen, as shown in the summary."""


@dataclass(frozen=True)
class Candidate:
    """A member that could become the primary.

    Attributes:
        member: The member in the majority view.
        weight: Value of ``group_replication_member_weight``, or None if the member did not respond.
        queue: Number of transactions that the member has received but not applied.
        node: Name of the node that runs the member's pod.
        obstacles: Reasons why the member should not become the primary.
        is_last_resort: Whether an autoscaler may remove the node later.
    """

    member: Member
    weight: int | None
    queue: int
    node: str
    obstacles: tuple[str, ...]
    is_last_resort: bool

    @property
    def pod(self) -> str:
        """Name of the member's pod, or its host name if no pod matches."""
        return self.member.name

    def __str__(self) -> str:
        description = f"weight {'unknown' if self.weight is None else self.weight}, applier queue {self.queue}"
        description += f", node {self.node}" if self.node else ""
        description += ", which an autoscaler may remove" if self.is_last_resort else ""
        return "; ".join([description, *self.obstacles])


@dataclass(frozen=True)
class Choice:
    """The planned switch of the primary.

    Attributes:
        why: Reason for the choice, as shown to the user.
        comparison: One line of description for each candidate.
    """

    old: Member
    new: Member
    why: str
    comparison: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()

    @property
    def is_needed(self) -> bool:
        """Whether the chosen member differs from the current primary."""
        return self.old.id != self.new.id


def group_refusals(topology: Topology) -> list[str]:
    """Return the reason why the group cannot switch its primary now, if there is one."""
    primaries = [member.name for member in topology.primaries]
    majority = topology.expected // 2 + 1
    if len(primaries) > 1:
        return [
            f"the group is in multi-primary mode ({', '.join(primaries)} are primaries), so there is no primary to "
            "switch; run set-topology with mode=single-primary first"
        ]
    if topology.primary is None:
        details = [topology.summary(), *(f"{pod}: {reason}" for pod, reason in topology.unreachable.items())]
        return [f"there is no primary to switch from ({'; '.join(details)}): run check-cluster"]
    if topology.online < majority:
        return [
            f"too few members are ONLINE ({topology.summary()}), expected at least {majority} of "
            f"{topology.expected}; run check-cluster and repair the other members first"
        ]
    return []


def choose(topology: Topology, candidates: Sequence[Candidate], to: str | None) -> Choice:
    """Choose the new primary.

    Args:
        topology: The group, which must have a primary.
        candidates: All members except the primary.
        to: Pod of the requested primary, or None to choose the best candidate.

    Raises:
        BadParameters: No member runs in pod `to`.
        Refused: The requested member is not ONLINE, or no member is eligible.
    """
    old = topology.primary
    assert old is not None  # `group_refusals` has already checked that there is a primary.
    if to is not None and to == old.pod:
        return Choice(old, old, f"{to} is already the primary")
    chosen = _requested_candidate(topology, candidates, to) if to is not None else _best_candidate(candidates)
    missing = topology.expected - topology.online
    warnings = [f"{missing} of {topology.expected} members are not ONLINE: run check-cluster"] if missing else []
    warnings += [f"{chosen.pod}: {obstacle}" for obstacle in chosen.obstacles]
    if chosen.queue > MAX_CAUGHT_UP_QUEUE:
        delay = f"it has {chosen.queue} transactions left to apply, and no client can write until it has applied them"
        warnings.append(f"{chosen.pod}: {delay}")
    descriptions = [
        f"{candidate.pod}: {candidate}{', chosen' if candidate is chosen else ''}" for candidate in candidates
    ]
    return Choice(
        old=old,
        new=chosen.member,
        why="it was requested" if to is not None else RULE,
        comparison=tuple(descriptions),
        warnings=tuple(warnings),
    )


def _requested_candidate(topology: Topology, candidates: Sequence[Candidate], to: str) -> Candidate:
    chosen = next((candidate for candidate in candidates if candidate.pod == to), None)
    if chosen is None and (to in topology.views or to in topology.unreachable):
        view = topology.views.get(to)
        state = next((member.state for member in view.members if member.id == view.own_id), "unknown") if view else ""
        status = f"it reports its state as {state}" if state else f"it does not respond: {topology.unreachable[to]}"
        seen = f"{to} is not in the group ({status}), and only an ONLINE member can be the primary"
        cure = "Run check-cluster, or specify a different member"
        raise Refused.because([f"{seen}. Group status: {topology.summary()}. {cure}"])
    if chosen is None:
        members = ", ".join(f"{member.name} ({member.state})" for member in topology.members)
        raise BadParameters(f"No member of {topology.cluster} runs in pod {to!r}. The members are: {members}.")
    if not chosen.member.is_online:
        online = ", ".join(candidate.pod for candidate in candidates if candidate.member.is_online)
        seen = f"{to} is {chosen.member.state}, and only an ONLINE member can be the primary"
        cure = "Wait until it has joined, or specify a different member"
        raise Refused.because([f"{seen}. ONLINE secondaries: {online or 'none'}. {cure}"])
    return chosen


def _best_candidate(candidates: Sequence[Candidate]) -> Candidate:
    eligible = [candidate for candidate in candidates if candidate.member.is_online and not candidate.obstacles]
    if not eligible:
        descriptions = "; ".join(f"{candidate.pod} ({candidate.member.state}): {candidate}" for candidate in candidates)
        seen = f"no member is eligible to become the primary. {descriptions or 'There is no other member'}"
        raise Refused.because([f"{seen}. Repair a member, or choose an ONLINE member with to=POD"])
    eligible = [candidate for candidate in eligible if not candidate.is_last_resort] or eligible
    best = choose_primary(
        [candidate.member for candidate in eligible],
        {candidate.member.pod: candidate.weight for candidate in eligible if candidate.weight is not None},
        {candidate.member.id: candidate.queue for candidate in eligible},
    )
    return next(candidate for candidate in eligible if candidate.member is best)
