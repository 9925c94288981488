"""Waits for a rebuilt member to rejoin the group, and verifies its data.

The checks use SQL, because the pod becomes Ready before the operator has finished adding the member.
"""

import re
from collections.abc import Iterable, Sequence

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.gtid import describe_gtids
from steps.clients.mysql.held_gtids import held_gtids
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.registered import INSTANCES_SQL
from steps.cluster.operations.creation.cloned_servers import ClonedServers
from steps.cluster.operations.creation.old_volumes import claim_of
from steps.cluster.operations.restarts.rejoin import why_not_rejoined
from steps.cluster.operations.restarts.restart_plan import Method, ServerInstance
from steps.cluster.state.divergence import MemberComparison, compare_members
from steps.cluster.state.topology import Member, Topology
from steps.cluster.state.waiting import ClusterSnapshot, wait_until
from steps.core.errors import StepError, Temporary, VerdictFail
from steps.core.polling import now, poll
from steps.runbooks.rebuild_member import volume
from steps.runbooks.rebuild_member.clone import Clone
from steps.runbooks.rebuild_member.plan import NAME
from steps.runbooks.rebuild_member.survey import missing_on

LOOK_SECONDS = 1.0
COMPARE_SECONDS = 60.0
"""Time to wait for a transaction in the rebuilt member's binary log that can be compared with the primary.

A cloned server starts with an empty binary log, so at first there may be nothing to compare.
"""


def stale_rows(rows: Iterable[Sequence[str]], member: Member, old_uuid: str) -> list[str]:
    """Return the UUIDs of servers that used to run in the member's pod and are still in the cluster metadata.

    Each item of `rows` contains a registered server's UUID, instance name and address.
    """
    return sorted(
        uuid
        for uuid, name, address in rows
        if uuid != member.id
        and (uuid == old_uuid or member.pod in (re.split("[.:]", name)[0], re.split("[.:]", address)[0]))
    )


def wait_for_member(
    cluster: ClusterHandle,
    pod: str,
    *,
    claim_uid: str,
    old_uuid: str,
    seconds: float,
    clone: Clone,
    stall_seconds: float,
) -> Topology:
    """Wait until a server on a new volume is ONLINE, has caught up and has replaced the old one in the metadata.

    Raises:
        TimedOut: That did not happen within `seconds`, which progress extends by `stall_seconds`.
    """
    replaced, cloned = False, ClonedServers(cluster.kube, cluster.credentials)

    def unmet(snapshot: ClusterSnapshot) -> str:
        nonlocal replaced
        if not replaced:
            # `snapshot` may have been read before the old volume claim was removed, and still show the old server.
            # Poll once more after the old volume claim has disappeared, to get a fresh snapshot.
            replaced = volume.old_claim(cluster.kube, pod, claim_uid) is None
            return f"{pod} is starting" if replaced else f"the old claim {claim_of(pod)} has not been removed yet"
        if (view := snapshot.topology.views.get(pod)) and view.own_id == old_uuid:
            raise StepError(
                f"{pod} has a new claim but still reports its old server UUID {old_uuid}, so its old data was not "
                "erased. Check how the storage class provisions volumes, and whether the claim template sets "
                "volumeName or dataSource."
            )
        # Check this on every poll, because the operator can clone another member while it adds the server.
        progress = clone.advance(snapshot)
        if not clone.is_complete:
            return progress
        cloned.replace_forgotten(snapshot)
        if missing := why_not_rejoined(snapshot, ServerInstance(pod), Method.POD, cluster.credentials):
            return missing
        primary, member = _primary_and_member(snapshot.topology, pod)
        with primary.session(cluster.credentials) as connection:
            stale = stale_rows(query(connection, INSTANCES_SQL), member, old_uuid)
        return f"the cluster metadata still lists the old server of {pod} ({', '.join(stale)})" if stale else ""

    goal = f"{cluster}: {pod} is ONLINE on a new volume and in the metadata"
    advice = (
        "The member may lack unlogged rows. Check the pod's events and the operator's log, and run "
        f"compare-members later. A new run of {NAME} waits for a clone that is in progress, and otherwise would "
        "delete the new volume and start over. To give up the clone, delete the pod first."
    )
    return wait_until(
        cluster,
        unmet,
        what=goal,
        deadline=now() + seconds,
        interval=LOOK_SECONDS,
        advice=advice,
        joining=[pod],
        stall_seconds=stall_seconds,
    ).topology


def verify(topology: Topology, pod: str, credentials: Credentials) -> MemberComparison:
    """Verify that the rebuilt member has no errant transactions and has not diverged from the primary.

    The member must already have caught up.

    Raises:
        VerdictFail: The members differ.
        StepError: The member's transactions could not be compared.
    """
    primary, member = _primary_and_member(topology, pod)
    failure = f"{pod} was rebuilt and is ONLINE, so Routers send reads to it, but"
    if errant := missing_on(primary, held_gtids(member.address, pod, credentials), credentials):
        raise VerdictFail(f"{failure} it has {describe_gtids(errant)} that the primary lacks.")
    for _ in poll(COMPARE_SECONDS, interval=5.0):
        comparison = compare_members(Topology(topology.cluster, 2, (primary, member)), credentials)
        if comparison.differences:
            raise VerdictFail(f"{failure} {comparison.summary()}.")
        if {pod, primary.pod} <= set(comparison.compared):
            return comparison
        with session(member.address, SERVER_PORT, credentials, what=pod) as connection:
            if query(connection, "SELECT GTID_SUBSET(@@global.gtid_executed, @@global.gtid_purged)")[0][0]:
                return MemberComparison(skipped=[f"{pod} (it has applied no transaction since its clone)"])
    raise StepError(
        f"{failure} it could not be compared with the primary: {comparison.summary()}. Run check-cluster after the "
        "cluster has committed a transaction."
    )


def _primary_and_member(topology: Topology, pod: str) -> tuple[Member, Member]:
    member = topology.member_in_pod(pod)
    if topology.primary is None or member is None:
        raise Temporary(f"The group has no primary, or {pod} has left it: {topology.summary()}.")
    return topology.primary, member
