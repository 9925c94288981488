"""Checks that the remaining members have the data of the servers that are removed."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace

from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import Credentials
from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.held_gtids import held_gtids
from steps.cluster.destruction.gate import Volumes, destroy
from steps.cluster.destruction.removal_record import removed_gtids, write_removal
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.state.divergence import compare_members
from steps.cluster.state.facts.read_facts import beyond_primary
from steps.cluster.state.held_by_members import HeldByMembers
from steps.cluster.state.topology import Topology, executed_gtids, server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.errors import Refused, StepError
from steps.core.log import log


@dataclass
class RemovedData:
    """The result of checking the servers to remove.

    Attributes:
        held: Executed and received transactions by pod. A server that does not respond is omitted.
    """

    held: dict[str, GtidSet] = field(default_factory=dict)
    refusals: list[str] = field(default_factory=list)


def check(
    snapshot: ClusterSnapshot,
    pods: Sequence[str],
    credentials: Credentials,
    delete_claims: bool,
    sound: Collection[str] = (),
) -> RemovedData:
    """Compare the servers in `pods` with the group. One that does not respond is refused with `delete_claims`.

    The binary logs of the secondaries in `sound` are not read, because they have just been compared with the primary's.
    """
    topology, primary, result = snapshot.topology, snapshot.topology.primary, RemovedData()
    if not pods or not topology.quorum:  # The plan refuses a group without a quorum.
        return result
    if primary is None:
        return RemovedData(refusals=["the group has no single primary to compare the servers with; run check-cluster"])
    addresses = server_addresses(snapshot.servers)
    members = {member.pod: member for member in topology.online_members}
    for pod in pods:
        try:
            if pod not in topology.views:
                raise StepError(topology.unreachable.get(pod, "its pod does not exist"))
            result.held[pod] = held_gtids(addresses[pod], pod, credentials)
        except StepError as error:
            if delete_claims:
                result.refusals.append(
                    f"{pod} does not respond ({error}), so its volume may hold transactions that the group lacks; "
                    "omit delete-claims to remove the server and keep its volume"
                )
            continue
        # A server's binary log can be compared even if the server has left the group.
        members.setdefault(pod, replace(primary, id=topology.views[pod].own_id, pod=pod, address=addresses[pod]))
        with primary.session(credentials) as connection:
            errant = "" if pod == primary.pod else beyond_primary(connection, str(result.held[pod]))
        if errant:
            result.refusals.append(
                f"{pod} has transactions that the group lacks ({errant[:300]}); save that data if you need it, then "
                f"discard it by running rebuild-member with member={pod} and accept=errant-transactions"
            )
    compared = tuple(member for pod, member in members.items() if pod not in sound)
    comparison = compare_members(Topology(topology.cluster, len(compared), compared), credentials)
    if comparison.differences:
        result.refusals.append(comparison.summary())
    return result


def lagging(topology: Topology, pod: str, held: GtidSet, credentials: Credentials) -> str:
    """Describe the ONLINE members that have not yet applied `held`, the transactions of `pod`, or return ""."""
    others = [member for member in topology.online_members if member.pod != pod]
    behind = [
        member.pod
        for member in others
        if held - GtidSet.parse(executed_gtids(member.address, member.pod, credentials, 10.0))
    ]
    if behind:
        return f"transactions of {pod} are not yet applied on {', '.join(behind)}"
    return "" if others else f"no other member is ONLINE; {topology.summary()}"


def delete_claim(cluster: ClusterHandle, name: str) -> None:
    """Delete the claim of a removed server, if the group has the transactions that were recorded for it."""
    resource = cluster.read()
    claims = map(Meta, cluster.kube.all("persistentvolumeclaims"))
    claim = next((each for each in claims if each.name == name), None)
    ordinal = int(name.rpartition("-")[2])
    if claim is None:
        log("claim-not-found", claim=name)
    elif ordinal < resource.server_count:
        raise Refused(f"PVC {name} was kept, because another client has added its server to {cluster} again.")
    elif (gtids := removed_gtids(resource, claim)) is None:
        raise Refused(f"PVC {name} was kept, because its data was never compared with the group's.")
    else:
        destroy(Volumes(cluster.kube, [claim]), HeldByMembers(cluster, pod_name(cluster.name, ordinal), gtids))
    write_removal(cluster, name, None)
