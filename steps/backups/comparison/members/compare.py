"""Runs a comparison as a series of batches, each with the members that can be compared at that time."""

from collections.abc import Callable

from steps.backups.comparison.members.findings import State
from steps.backups.comparison.members.tables import Batch
from steps.backups.comparison.members.views import open_views
from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Credentials, query
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import executed, wait_for_gtids
from steps.cluster.state.topology import Member, Topology, executed_gtids
from steps.core.errors import Temporary
from steps.core.log import Progress, log
from steps.core.polling import poll
from steps.core.rate_limit import RateLimiter

RETRY_SECONDS = 300
"""Time without progress after which the step fails."""
LAG_SECONDS = 120
"""Time that a member gets to catch up before it is left out."""
ERRANT_SECONDS = 5
"""Time for the primary to commit a transaction that another member has already applied."""


def online_members(topology: Topology) -> tuple[list[Member], dict[str, str]]:
    """Return the members that can be read, with a primary first, and the reason for each server that cannot.

    Raises:
        Temporary: Fewer than two members can be read.
    """
    online = [member for member in topology.online_members if member.pod in topology.views]
    online.sort(key=lambda member: member.role != "PRIMARY")
    if len(online) < 2 or online[0].role != "PRIMARY":
        raise Temporary(
            f"A comparison needs a primary and another ONLINE member that both respond, but {topology.cluster} has "
            f"{topology.summary()}, and {len(topology.views)} of its servers respond. Run check-cluster."
        )
    pods = {f"{topology.cluster}-{number}" for number in range(topology.expected)} | {m.pod for m in topology.members}
    absent = sorted(pods - {member.pod for member in online} - {""})
    return online, dict.fromkeys(absent, "it is not ONLINE or does not respond")


def _lacking(member: Member, other: Member, credentials: Credentials, seconds: float) -> GtidSet:
    """Return the current transactions of `other` that `member` still lacks after `seconds`."""
    wanted = executed_gtids(other.address, other.pod, credentials, timeout=5)
    with member.session(credentials, read_timeout=seconds + 10) as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
        wait_for_gtids(connection, wanted, seconds)
        return GtidSet.parse(wanted) - executed(connection)


def _obstacle(member: Member, primary: Member, credentials: Credentials) -> str:
    """Return why a member cannot reach the primary's GTID set, or an empty string."""
    if behind := _lacking(member, primary, credentials, LAG_SECONDS):
        return f"after {LAG_SECONDS} s it still lacks the transactions {behind}"
    if errant := _lacking(primary, member, credentials, ERRANT_SECONDS):
        return f"it has the transactions {errant}, which the primary lacks"
    return ""


def compare(
    read_topology: Callable[[], Topology],
    credentials: Credentials,
    selection: Selection,
    state: State,
    *,
    limiter: RateLimiter,
    bar: Progress,
    save: Callable[[], object],
) -> list[Member]:
    """Compare the tables from the position in `state` to the end, and return the members of the last batch.

    Args:
        save: Called after each batch but the last, to store `state`.

    Raises:
        Temporary: No batch succeeded for `RETRY_SECONDS`.
    """
    left_out: dict[str, str] = {}

    def run_batch(is_retry: bool) -> list[Member] | None:
        online, absent = online_members(read_topology())
        for member in online[1:] if is_retry else ():
            if member.pod not in left_out and (reason := _obstacle(member, online[0], credentials)):
                left_out[member.pod] = reason
        members = [online[0], *(member for member in online[1:] if member.pod not in left_out)]
        if len(members) < 2:
            state.skipped |= absent | left_out
            return members
        with open_views(members, credentials) as views:
            state.skipped |= absent | left_out
            return members if Batch(views, state, limiter, bar).run(selection) else None

    while True:
        failure = None
        for _ in poll(RETRY_SECONDS, interval=1):
            try:
                if members := run_batch(is_retry=failure is not None):
                    return members
                break
            except Temporary as error:
                log("comparison-interrupted", reason=str(error))
                failure = error
        else:
            raise Temporary(f"The comparison was not finished. {failure} Compare again later.")
        save()
