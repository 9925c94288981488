"""Replaces the pod of a new server that the operator has cloned but left OFFLINE.

A clone ends with a restart. MySQL Shell starts Group Replication afterwards only if it saw the server go down
(``monitor_clone_recovery``), which it can miss if the clone takes a few seconds. It reports success anyway, and the
operator does not try again, because it has already counted the restart (``on_pod_create`` in 9.3.0-2.2.4).

START GROUP_REPLICATION would fail, because MySQL Shell has since changed the passwords of the recovery accounts. So
would a restart, because the operator then tries to add a server that is already in the metadata. If the pod is deleted,
the operator removes the server from the metadata and adds it again, with the data that it has.
"""

import mysql.connector

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating, name_of
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.cluster.model.client import Kube
from steps.cluster.state.operator.handler_record import CREATION_ANNOTATION
from steps.cluster.state.operator.pending_work import registered_servers
from steps.cluster.state.topology import OFFLINE, Topology, server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core import polling
from steps.core.errors import StepError
from steps.core.log import log

GRACE_SECONDS = 30.0
"""How long a server must stay OFFLINE before its pod is deleted, so that the operator can rejoin it first."""

JUST_CLONED_SQL = (
    "SELECT 1 FROM performance_schema.clone_status, performance_schema.global_status"
    " WHERE state = 'Completed' AND variable_name = 'Uptime' AND end_time > NOW() - INTERVAL variable_value + 5 SECOND"
)
"""Returns a row if a clone was completed by the server's latest start."""


class ClonedServers:
    """Watches the servers of a cluster while a runbook waits for new members."""

    def __init__(self, kube: Kube, credentials: Credentials) -> None:
        self._kube, self._credentials = kube, credentials
        self._offline_since: dict[str, float] = {}

    def replace_forgotten(self, snapshot: ClusterSnapshot) -> None:
        """Delete each pod whose server has stayed OFFLINE since its clone, although the operator is done with it."""
        topology = snapshot.topology
        offline = {name_of(pod): pod for pod in snapshot.servers if _is_left_offline(pod, topology)}
        self._offline_since = {name: self._offline_since.get(name, polling.now()) for name in offline}
        for name, pod in offline.items():
            if topology.primary and polling.now() - self._offline_since[name] >= GRACE_SECONDS:
                del self._offline_since[name]
                try:
                    if topology.views[name].own_id in registered_servers(topology.primary, self._credentials, 5.0):
                        self._replace(pod)
                except (StepError, mysql.connector.Error) as error:
                    log("warning-given", message=f"If {name} stays OFFLINE, delete its pod. {error}")

    def _replace(self, pod: Object) -> None:
        name = name_of(pod)
        with session(server_addresses([pod])[name], SERVER_PORT, self._credentials, what=name) as connection:
            if query(connection, JUST_CLONED_SQL):
                log("warning-given", message=f"The operator left {name} OFFLINE after its clone. Deleting its pod.")
                self._kube.delete("pods", name, uid=Meta(pod).uid)


def _is_left_offline(pod: Object, topology: Topology) -> bool:
    view = topology.views.get(name_of(pod))
    if view is None or is_terminating(pod) or CREATION_ANNOTATION in Meta(pod).annotations:
        return False
    return all(member.state == OFFLINE for member in view.members)
