"""Force a quorum after a group has lost it, in the same way and with the same risk as Oracle's operator.

On NO_QUORUM, Oracle's operator forces a quorum from the largest remaining partition without comparing GTID sets
(`repair_cluster` in mysqloperator/controller/innodbcluster/cluster_controller.py, 9.1). If a server outside that
partition has additional transactions, the group loses them and the server cannot rejoin automatically. The repair runs
when a server restarts or a pod is deleted, unless any server's state is unknown (NO_QUORUM_UNCERTAIN).
"""

from collections.abc import Sequence

from steps.core.polling import poll
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.sql import Session, SqlError
from tiphys.local.operator.decide import seeds
from tiphys.local.operator.diagnose import Diagnosis
from tiphys.local.operator.group import CLEAR_FORCED_MEMBERS, START_SECONDS, GroupError
from tiphys.local.operator.member import IN_GROUP, ObservedServer

CLEAR_SECONDS = 30.0


def choose_survivor(members: Sequence[ObservedServer], diagnosis: Diagnosis) -> ObservedServer | None:
    """Return the member on which to force a quorum, or None if a quorum should not be forced now."""
    if diagnosis.status != "NO_QUORUM":
        return None
    has_returned = any(m.view and not m.view.in_group and not m.view.starting and not m.view.rejoining for m in members)
    was_deleted = any(m.deleting is not None and m.held and not m.running for m in members)
    online = [m for m in members if m.view and m.view.state == "ONLINE" and m.deleting is None]
    if not (has_returned or was_deleted) or not online:
        return None
    return max(online, key=lambda m: (_reachable_count(m), -m.ordinal))


def _reachable_count(member: ObservedServer) -> int:
    return sum(peer.state in IN_GROUP for peer in member.view.peers) if member.view else 0


def force_quorum(address: str, admin: Account) -> None:
    """Force a quorum on the server at `address`, by reducing the group to the members that the server can reach.

    Call this only for the server that `choose_survivor` selected.

    Raises:
        GroupError: The server already has quorum or is not ONLINE.
        SqlError: The server rejected the statement or is not responding.
    """
    with Session(admin.user, admin.password, address=address, read_seconds=START_SECONDS) as session:
        rows = session.rows(
            "SELECT member_host, member_state, member_id = @@server_uuid"
            " FROM performance_schema.replication_group_members WHERE member_id <> ''"
        )
        reachable = [str(host) for host, state, _ in rows if state in IN_GROUP]
        own_state = next((str(state) for _, state, is_self in rows if is_self), "OFFLINE")
        if own_state != "ONLINE" or 2 * len(reachable) > len(rows):
            raise GroupError(
                f"Cannot force a quorum on {address}, which is {own_state} and can reach {len(reachable)} of "
                f"{len(rows)} members"
            )
        try:
            session.rows("SET GLOBAL group_replication_force_members=%s", (seeds(reachable),))
        finally:
            _clear_forced_members(address, admin)


def _clear_forced_members(address: str, admin: Account) -> None:
    """Clear group_replication_force_members, which would make the next START GROUP_REPLICATION fail.

    The server rejects the statement while another group operation is running, so the statement is retried. Each attempt
    opens a new session, because the session that forced the quorum may have timed out.

    Raises:
        SqlError: The server still rejected the statement at the timeout.
    """
    for _ in poll(CLEAR_SECONDS, interval=0.5):
        try:
            with Session(admin.user, admin.password, address=address) as session:
                session.run(CLEAR_FORCED_MEMBERS)
                return
        except SqlError as error:
            last_error = error
    raise last_error


def stuck_text(status: str) -> str:
    """Return a message that explains why the cluster cannot be repaired, or an empty string if it can be."""
    if status.startswith("SPLIT_BRAIN"):
        return f"Cluster is in state {status} and cannot be repaired automatically. Decide which group's data to keep"
    if status == "NO_QUORUM_UNCERTAIN":
        return "NO_QUORUM_UNCERTAIN: waiting for the unresponsive servers, which might have newer data"
    return ""
