"""Waits for the secondaries to apply the primary's transactions, so that clients can read them on any member."""

from collections.abc import Callable

from steps.clients.mysql.connection import NO_CLIENT_LIMITS, SERVER_PORT, Credentials, query, session
from steps.clients.mysql.held_gtids import wait_for_gtids
from steps.cluster.state.topology import Topology, query_view
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll
from steps.core.threads import map_in_threads

APPLY_SECONDS = 900.0
REJOIN_SECONDS = 120.0


def wait_until_applied(topology: Topology, credentials: Credentials, gtids: str) -> None:
    """Wait until every ONLINE secondary has applied a GTID set. Raise Temporary after APPLY_SECONDS."""
    members = [member for member in topology.secondaries if member.address]
    applied = map_in_threads(lambda member: _wait(member.address, f"member {member.pod}", credentials, gtids), members)
    lagging = [member.pod for member, has_applied in zip(members, applied, strict=True) if not has_applied]
    if lagging:
        raise Temporary(
            f"All rows are committed, but {', '.join(lagging)} did not apply them within {APPLY_SECONDS:.0f} s."
        )


def wait_for_members(
    read: Callable[[], Topology],
    before: Topology,
    credentials: Credentials,
    gtids: str,
    failures: Callable[[], str] = lambda: "",
) -> str:
    """Call `wait_until_applied`, and return the secondaries of `before` that have left the group and do not rejoin.

    Args:
        failures: Describes the members that cannot rejoin. If there are any, that text is returned at once.
    """

    def lost() -> str:
        now = read()
        online = {member.pod for member in (now.primary, *now.secondaries) if member}
        return ", ".join(member.pod for member in before.secondaries if member.pod not in online)

    for _ in poll(REJOIN_SECONDS, interval=2):
        try:
            wait_until_applied(read(), credentials, gtids)
        except Temporary:
            # The group needs some seconds to notice that a member has failed.
            if not any(lost() for _ in poll(15, interval=2)):
                raise
        if failed := failures():
            return failed
        if not (pods := lost()):
            break
    return pods


def _wait(host: str, member: str, credentials: Credentials, gtids: str) -> bool:
    with session(host, SERVER_PORT, credentials, what=member, read_timeout=APPLY_SECONDS + 10) as connection:
        query(connection, f"SET SESSION {NO_CLIENT_LIMITS}")
        for _ in poll(APPLY_SECONDS, interval=0):
            if wait_for_gtids(connection, gtids, min(2, APPLY_SECONDS)):
                log("transactions-applied", member=member)
                return True
            if any(each.state == "ERROR" for each in query_view(connection).members):
                raise Temporary(f"All rows are committed, but {member} left the group before it had applied them.")
        log("transactions-delayed", member=member)
        return False
