"""The proof with which the volume of one server is deleted while the cluster lives on."""

from collections.abc import Iterator
from dataclasses import dataclass

from steps.clients.mysql.gtid import GtidSet, describe_gtids
from steps.cluster.destruction.gate import Proof, Volumes
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.facts.read_facts import beyond_primary
from steps.cluster.state.topology import read_topology


@dataclass(frozen=True)
class HeldByMembers(Proof[Volumes]):
    """The remaining members have everything that is on the volume of `pod`, whose transactions are `gtids`."""

    cluster: ClusterHandle
    pod: str
    gtids: GtidSet

    def objections(self, target: Volumes) -> Iterator[str]:
        topology = read_topology(self.cluster)
        primary = topology.primary
        if primary is None or primary.pod == self.pod:
            yield f"no other member is the primary ({topology.summary()}). Run check-cluster"
            return
        with primary.session(self.cluster.credentials) as connection:
            lacking = GtidSet.parse(beyond_primary(connection, str(self.gtids)))
        if lacking:
            yield f"{self.pod} had {describe_gtids(lacking)} that the group lacks"
