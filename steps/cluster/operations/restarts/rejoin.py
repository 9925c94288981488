"""The check that a restarted server has rejoined its group and caught up."""

from steps.clients.kube.pods import name_of, why_not_ready
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.held_gtids import wait_for_gtids
from steps.cluster.operations.restarts.restart_plan import Method, ServerInstance, server_instance
from steps.cluster.state.topology import ONLINE, Topology, executed_gtids
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.errors import Temporary

APPLY_LAG_SECONDS = 1.0
"""A member is considered caught up if it applies the primary's current transactions within this many seconds.

The length of the applier queue is not used, because the queue is never empty under a constant write load.
"""

QUEUE_SQL = (
    "SELECT count_transactions_remote_in_applier_queue FROM performance_schema.replication_group_member_stats"
    " WHERE member_id = @@server_uuid"
)


def why_not_rejoined(
    snapshot: ClusterSnapshot, original: ServerInstance, method: Method, credentials: Credentials
) -> str:
    """Return why a restarted server is not yet ONLINE and caught up, or an empty string once it is both."""
    pod = next((server for server in snapshot.servers if name_of(server) == original.pod), None)
    if pod is None:
        return f"{original.pod} has no pod yet"
    identity = server_instance(pod).identity(method)
    if not identity or identity == original.identity(method):
        return f"{original.pod} is stopping"
    member, view = snapshot.topology.member_in_pod(original.pod), snapshot.topology.views.get(original.pod)
    if view is None:
        return f"{original.pod} is starting"
    # The other members may still report the stopped server as ONLINE, so also ask the server itself for its state.
    own_state = next((peer.state for peer in view.members if peer.id == view.own_id), "")
    if member is None or not member.is_online or own_state != ONLINE:
        return f"{original.pod} is joining the group ({own_state or 'OFFLINE'})"
    if why_not_ready(pod):
        return f"{original.pod} is ONLINE, but its pod is not ready yet"
    return _apply_lag(snapshot.topology, original.pod, credentials) or "; ".join(snapshot.pending.reasons())


def _apply_lag(topology: Topology, pod: str, credentials: Credentials) -> str:
    """Describe how far a member lags behind the primary, or return an empty string if it has caught up."""
    primary, member = topology.primary, topology.member_in_pod(pod)
    if primary is None or member is None:
        return f"the group has no primary; {topology.summary()}"
    if primary.pod == pod:
        return ""
    try:
        gtids = executed_gtids(primary.address, primary.pod, credentials, 5.0)
        with session(member.address, SERVER_PORT, credentials, what=pod) as connection:
            has_caught_up = wait_for_gtids(connection, gtids, APPLY_LAG_SECONDS)
            queued = query(connection, QUEUE_SQL)
    except Temporary as error:
        return f"{pod}: {error}"
    if has_caught_up:
        return ""
    return f"{pod}: ONLINE, {queued[0][0] if queued else '?'} transactions left to apply"
