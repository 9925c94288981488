"""The proof that a member could take writes at once. A new primary holds all writes until it has caught up."""

from collections.abc import Mapping, Sequence

from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.held_gtids import executed, wait_for_gtids
from steps.cluster.operations.election import choose_primary
from steps.cluster.operations.switching.rules import open_work
from steps.cluster.state.activity.model import Owner, describe_sessions
from steps.cluster.state.activity.read import POLL_SECONDS, activity_session, query_activity
from steps.cluster.state.topology import Member
from steps.core.errors import Temporary
from steps.core.polling import poll
from steps.core.threads import map_in_threads

APPLY_SECONDS = 3.0
"""Time in which a candidate must apply what the primary has committed."""
PROOF_SECONDS = 5.0
"""Time for which the proof is repeated, so that a brief lock or one large transaction does not exclude a member."""


def why_unready(candidate: Member, primary: Member, credentials: Credentials) -> str:
    """Return a clause without a subject that says why writes would hang on a candidate, or an empty string."""
    try:
        with activity_session(primary, credentials) as source, activity_session(candidate, credentials) as connection:
            for _ in poll(PROOF_SECONDS, POLL_SECONDS):
                has_applied = wait_for_gtids(connection, executed(source), APPLY_SECONDS)
                activity = query_activity(connection, candidate.pod, detailed=not has_applied)
                # On an idle cluster, a member with a table lock has caught up, but the next write would wait.
                # At the end of multi-primary mode, the candidate also becomes read-only for a moment.
                clients = [each for each in open_work([activity]) if each.owner is not Owner.REPLICATION]
                blockers = activity.applier_blockers or [each for each in clients if each.delays_read_only]
                if has_applied and not blockers:
                    return ""
    except Temporary as error:
        return f"could not be compared with the primary: {error}"
    if blockers:
        return f"cannot apply the primary's transactions, because it is blocked by {describe_sessions(blockers)}"
    return f"does not apply the primary's transactions within {APPLY_SECONDS:.0f} s"


def unready_members(candidates: Sequence[Member], primary: Member, credentials: Credentials) -> dict[str, str]:
    """Return the result of `why_unready` for each candidate that fails the proof, by pod name."""
    reasons = map_in_threads(lambda each: why_unready(each, primary, credentials), candidates)
    return {member.pod: reason for member, reason in zip(candidates, reasons, strict=True) if reason}


def unready_refusals(unready: Mapping[str, str]) -> list[str]:
    """Return the reasons to refuse a switch that needs one of these members."""
    step = "Writes would hang there, so wait until it has caught up, or end what blocks it"
    return [f"{pod} {reason}. {step}" for pod, reason in unready.items()]


def ranked_pods(members: Sequence[Member], weights: Mapping[str, int], queued: Mapping[str, int]) -> list[str]:
    """Return the pods of members in the order in which `choose_primary` prefers them."""
    remaining = list(members)
    pods = []
    while best := choose_primary(remaining, weights, queued):
        pods.append(best.pod)
        remaining.remove(best)
    return pods


class Candidates:
    """The members that may become the primary, best first."""

    def __init__(self, members: Sequence[Member], primary: Member, credentials: Credentials) -> None:
        self._members = list(members)
        self._primary = primary
        self._credentials = credentials

    @property
    def chosen(self) -> Member:
        """The member that has passed the latest proof."""
        return self._members[0]

    def prove(self) -> list[str]:
        """Choose the first member that passes the proof. If none does, return the reasons to refuse the switch."""
        unready = {}
        for _ in range(len(self._members)):
            reason = why_unready(self.chosen, self._primary, self._credentials)
            if not reason:
                return []
            unready[self.chosen.pod] = reason
            self._members.append(self._members.pop(0))
        return unready_refusals(unready)
