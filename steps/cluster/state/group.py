"""A handle for a running cluster."""

from dataclasses import dataclass

from steps.clients.mysql.connection import Credentials
from steps.cluster.model.client import Kube
from steps.cluster.state.topology import Topology, read_topology
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster


@dataclass(frozen=True, kw_only=True)
class Group:
    """A cluster and the means to reach it. Each method reads the current state again."""

    kube: Kube
    cluster: str
    credentials: Credentials

    def topology(self) -> Topology:
        return read_topology(self.kube, self.cluster, credentials=self.credentials)

    def snapshot(self) -> ClusterSnapshot:
        return read_cluster(self.kube, self.cluster, self.credentials)
