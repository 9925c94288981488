"""Detects operations that the operator has not finished although the servers are ONLINE and their pods are Ready.

The operator's MySQL Shell adds a new member to the cluster metadata two to four seconds after the member is ONLINE and
Ready. It writes to the server that was the primary when the member began to join. If that server is demoted or stopped
before the write, the member is never added. If the unregistered member later becomes the primary, Routers send no
clients to it and the operator stops repairing the cluster. Runbooks therefore wait for pending operations before they
switch the primary or stop a server.

Source: `join_instance` in mysqloperator/controller/innodbcluster/cluster_controller.py of operator 9.1.0-2.2.2, and
rolling restarts observed with that version.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import Credentials
from steps.cluster.state.cluster_set import query_metadata
from steps.cluster.state.operator.handler_record import CREATION_ANNOTATION
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import StepError

INSTANCES_SQL = "SELECT mysql_server_uuid FROM mysql_innodb_cluster_metadata.instances"


@dataclass(frozen=True)
class PendingWork:
    """The operator's pending operations on the servers of a cluster.

    Attributes:
        unregistered: Pods of ONLINE members that are missing from the cluster metadata.
        unfinished: Pods of ONLINE members whose creation the operator is still handling.
        primary_unregistered: Whether the primary is in `unregistered`. Clients then cannot write, and the cluster does
            not recover without intervention.
        error: Reason why the metadata could not be read.
    """

    unregistered: tuple[str, ...] = ()
    unfinished: tuple[str, ...] = ()
    primary_unregistered: bool = False
    error: str = ""

    def without(self, pods: Collection[str]) -> PendingWork:
        """Return the pending operations on all servers except `pods`."""
        unregistered = tuple(name for name in self.unregistered if name not in pods)
        unfinished = tuple(name for name in self.unfinished if name not in pods)
        return replace(self, unregistered=unregistered, unfinished=unfinished)

    def reasons(self) -> list[str]:
        """Return one message for each kind of pending operation."""
        reasons = [f"the cluster metadata cannot be read: {self.error}"] if self.error else []
        if self.unregistered:
            names = ", ".join(self.unregistered) + (" (including the primary)" if self.primary_unregistered else "")
            reasons.append(
                f"the cluster metadata does not list {names} (if this persists, check-cluster shows how to fix it)"
            )
        if self.unfinished:
            reasons.append(
                f"the operator has not finished setting up {', '.join(self.unfinished)} (see the operator's log)"
            )
        return reasons


def read_pending_work(
    topology: Topology, servers: Sequence[Object], credentials: Credentials, *, timeout: float = 5.0
) -> PendingWork:
    """Return the operator's pending operations. The result is empty if the group has no primary.

    Args:
        servers: Pods of the cluster's servers.
        timeout: Seconds to wait for the connection and for the query.
    """
    primary = topology.primary
    if primary is None:
        return PendingWork()
    online = topology.online_members
    being_created = {name_of(pod) for pod in servers if CREATION_ANNOTATION in Meta(pod).annotations}
    unfinished = tuple(sorted(member.pod for member in online if member.pod in being_created))
    try:
        registered = registered_servers(primary, credentials, timeout)
    except StepError as error:
        return PendingWork(unfinished=unfinished, error=str(error))
    unregistered = tuple(sorted(member.name for member in online if member.id not in registered))
    return PendingWork(unregistered, unfinished, primary.id not in registered)


def registered_servers(member: Member, credentials: Credentials, timeout: float) -> frozenset[str]:
    """Return the server UUIDs in a member's copy of the cluster metadata. Raise StepError if it is unreadable."""
    with member.session(credentials, timeout=timeout, read_timeout=timeout) as connection:
        return frozenset(str(row[0]) for row in query_metadata(connection, INSTANCES_SQL))
