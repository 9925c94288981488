"""The rule by which every runbook and drill chooses the next primary."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager

from steps.clients.mysql.connection import Credentials, query
from steps.cluster.state.topology import QUEUES_SQL, Member, Topology
from steps.core.errors import StepError
from steps.core.log import log

DEFAULT_WEIGHT = 50
"""MySQL's default for ``group_replication_member_weight``."""
MAX_CAUGHT_UP_QUEUE = 100
"""A member is considered caught up if its applier queue has at most this many transactions."""

WEIGHT_SQL = "SELECT @@global.group_replication_member_weight"


def choose_primary(
    candidates: Iterable[Member], weights: Mapping[str, int], queued: Mapping[str, int]
) -> Member | None:
    """Return the candidate that should become the primary, or None if there are no candidates.

    Among the members that are caught up, the highest weight wins, then the shortest applier queue, then the lowest pod
    ordinal. If none is caught up, the shortest queue wins, because a new primary accepts no writes until it has applied
    its queue. The caller must first remove the unsound members (see `soundness`).

    Args:
        weights: Member weight by pod name. A missing weight counts as MySQL's default.
        queued: Length of the applier queue by member ID. A missing queue counts as empty.
    """

    def rank(member: Member) -> tuple[int, int, int, int, str]:
        queue = queued.get(member.id, 0)
        backlog = queue if queue > MAX_CAUGHT_UP_QUEUE else 0
        return backlog, -weights.get(member.pod, DEFAULT_WEIGHT), queue, len(member.pod), member.pod

    return min(candidates, key=rank, default=None)


def election_weights(topology: Topology, credentials: Credentials) -> dict[str, int]:
    """Return each member's ``group_replication_member_weight`` by pod name. Unreachable members are omitted."""
    weights: dict[str, int] = {}
    for member in topology.members:
        if member.address:
            try:
                with member.session(credentials) as connection:
                    weights[member.pod] = int(query(connection, WEIGHT_SQL)[0][0])
            except StepError as error:
                log("weight-read-failed", pod=member.pod, why=str(error))
    return weights


@contextmanager
def temporary_weights(topology: Topology, credentials: Credentials, weights: Mapping[str, int]) -> Iterator[None]:
    """Give the members in `weights`, by pod name, those election weights during the block. They are not persisted."""
    with ExitStack() as restore:
        for member in topology.members:
            if member.pod in weights:
                previous = _set_weight(member, credentials, weights[member.pod])
                restore.callback(_restore_weight, member, credentials, previous)
        yield


def _set_weight(member: Member, credentials: Credentials, weight: int) -> int:
    """Set a member's weight, and return the previous one."""
    with member.session(credentials) as connection:
        previous = int(query(connection, WEIGHT_SQL)[0][0])
        query(connection, "SET GLOBAL group_replication_member_weight = %s", [weight])
    return previous


def _restore_weight(member: Member, credentials: Credentials, weight: int) -> None:
    try:
        _set_weight(member, credentials, weight)
    except StepError as error:
        log("warning-given", message=f"Set group_replication_member_weight back to {weight} on {member.pod}: {error}")


def applier_queues(observer: Member, credentials: Credentials) -> dict[str, int]:
    """Return the length of each member's applier queue by member ID, as `observer` reports it."""
    with observer.session(credentials) as connection:
        return {str(member_id): int(length or 0) for member_id, _, length in query(connection, QUEUES_SQL)}
