"""Detects whether a cluster belongs to an InnoDB ClusterSet, and refuses operations that its role does not allow.

Operator 9.3 and later make every new cluster the primary cluster of a ClusterSet, unless `initDB.clusterSet` makes it a
replica cluster. All members of a replica cluster are read-only, including its primary.
"""

from dataclasses import dataclass
from typing import Any, Literal

from steps.clients.mysql.connection import SERVER_PORT, Connection, Credentials, query, session
from steps.clients.mysql.error_numbers import suppress_mysql
from steps.cluster.model.operator.names import METADATA
from steps.cluster.state.topology import Topology
from steps.core.errors import Refused, StepError

NO_METADATA = (1049, 1146)
"""MySQL errors for an unknown schema and an unknown table."""

_CLUSTERS = f"""
SELECT cluster_name, member_role = 'PRIMARY',
  cluster_id IN (SELECT cluster_id FROM {METADATA}.instances WHERE mysql_server_uuid = CAST(@@server_uuid AS BINARY))
FROM {METADATA}.v2_cs_members
"""


@dataclass(frozen=True)
class ClusterSet:
    """The place of a cluster in its ClusterSet.

    Attributes:
        role: An invalidated cluster counts as a replica, because it must not accept writes either.
        primary: Name of the primary cluster in the metadata, where the operator replaces hyphens with underscores.
        clusters: Number of clusters in the ClusterSet.
        error: Why the metadata could not be read. The role is then unknown, although it is "none".
    """

    role: Literal["none", "primary", "replica"] = "none"
    primary: str = ""
    clusters: int = 0
    error: str = ""

    @property
    def is_replica(self) -> bool:
        return self.role == "replica"

    def replica_refusals(self, cluster: str, consequence: str) -> list[str]:
        """Return a list with the reason for refusing an operation on a replica cluster, otherwise an empty list."""
        if not self.is_replica:
            return []
        return [
            f"{cluster} is a read-only replica cluster of a ClusterSet whose primary cluster is "
            f"{self.primary or 'unknown'}, so {consequence}"
        ]

    def switch_refusals(self, cluster: str) -> list[str]:
        """Like `replica_refusals`, for a runbook that switches the primary."""
        return self._unknown_role(cluster) or self.replica_refusals(
            cluster,
            "Group Replication will not switch its primary while the ClusterSet's channel runs: use "
            "setPrimaryInstance() in MySQL Shell, and restart or remove servers through the operator",
        )

    def multi_primary_refusals(self, cluster: str) -> list[str]:
        """Return a list with the reason for refusing multi-primary mode, which MySQL Shell forbids in a ClusterSet."""
        if self.role == "none":
            return self._unknown_role(cluster)
        return [
            f"{cluster} belongs to a ClusterSet, as every cluster does that operator 9.3 or later created, and a "
            "ClusterSet supports only single-primary mode"
        ]

    def _unknown_role(self, cluster: str) -> list[str]:
        return [f"it is unknown whether {cluster} belongs to a ClusterSet: {self.error}"] if self.error else []

    def require_writable(self, cluster: str) -> None:
        """Raise Refused if the cluster is a replica cluster."""
        if reasons := self.replica_refusals(cluster, "this step cannot write to it: run it on the primary cluster"):
            raise Refused.because(reasons)


def query_metadata(connection: Connection, sql: str) -> list[tuple[Any, ...]]:
    """Query the cluster metadata. The result is empty if the schema or a table does not exist."""
    with suppress_mysql(*NO_METADATA):
        return query(connection, sql)
    return []


def read_cluster_set(connection: Connection) -> ClusterSet:
    """Read the role of a server's cluster from that server's copy of the metadata."""
    clusters = query_metadata(connection, _CLUSTERS)
    own = [is_primary for _, is_primary, is_own in clusters if is_own]
    if not own:
        return ClusterSet()
    primary = next((str(name) for name, is_primary, _ in clusters if is_primary), "")
    return ClusterSet("primary" if own[0] else "replica", primary, len(clusters))


def cluster_set_of(topology: Topology, credentials: Credentials) -> ClusterSet:
    """Read a cluster's role from its primary. Without a primary that responds, the role is "none"."""
    if (primary := topology.primary) and primary.address and primary.pod not in topology.unreachable:
        try:
            with session(primary.address, SERVER_PORT, credentials, read_timeout=5) as connection:
                return read_cluster_set(connection)
        except StepError as error:
            return ClusterSet(error=str(error))
    return ClusterSet()


def require_writable(topology: Topology, credentials: Credentials) -> None:
    """Raise Refused if the cluster is a replica cluster. The metadata is read only if the primary is read-only."""
    view = topology.views.get(topology.primary.pod) if topology.primary else None
    if view and not view.writable:
        cluster_set_of(topology, credentials).require_writable(topology.cluster)
