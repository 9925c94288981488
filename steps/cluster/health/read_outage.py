"""Reads what is needed to explain why a group is down or accepts no writes."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.health.outage import Outage, explain_outage
from steps.cluster.topology import Topology, executed_gtids, server_addresses
from steps.cluster.waiting import ClusterSnapshot
from steps.core.errors import StepError

STUCK_SECONDS = 60
"""How long a group may reject a restarted member. A working group expels the old incarnation in about 10 s."""

REJECTING_SQL = (
    "SELECT COALESCE(TIMESTAMPDIFF(SECOND, MIN(logged), NOW(6)), 0) FROM performance_schema.error_log"
    " WHERE subsystem = 'Repl' AND LOCATE('Old incarnation found', data) AND logged > ALL"
    " (SELECT logged FROM performance_schema.error_log WHERE LOCATE('Group membership changed', data))"
)
"""Seconds since the group first rejected a member's new incarnation, with no change of membership since."""


def read_outage(snapshot: ClusterSnapshot, credentials: Credentials, timeout: float = 5.0) -> Outage:
    """Explain why the group is down. No server is queried if the group has a quorum."""
    if snapshot.topology.quorum:
        return Outage()
    addresses, executed = server_addresses(snapshot.servers), {}
    for pod in snapshot.topology.views:
        with suppress(StepError):
            executed[pod] = GtidSet.parse(executed_gtids(addresses[pod], pod, credentials, timeout))
    return explain_outage(snapshot.topology, snapshot.servers, executed, datetime.now(UTC))


def is_stuck_alone(topology: Topology, credentials: Credentials, timeout: float) -> bool:
    """Return whether a group of one waits for the vote of a member that died while joining."""
    primary = topology.primary
    if primary is None or topology.online > 1 or topology.expected == 1:
        return False
    try:
        with session(primary.address, SERVER_PORT, credentials, what=primary.pod, timeout=timeout) as connection:
            return int(query(connection, REJECTING_SQL)[0][0]) >= STUCK_SECONDS
    except StepError:
        return False
