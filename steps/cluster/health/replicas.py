"""Checks the asynchronous channels of read replicas, and that of a replica cluster in a ClusterSet."""

from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.cluster.health.finding import OK, WARNING, Finding
from steps.cluster.model.client import CLUSTER_LABEL, Kube
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.errors import StepError
from steps.core.threads import map_in_threads

_CHECK = "replicas"
_STATES = """
SELECT receiver.service_state, applier.service_state
FROM performance_schema.replication_connection_status AS receiver
JOIN performance_schema.replication_applier_status AS applier USING (channel_name)
WHERE channel_name IN ('read_replica_replication', 'clusterset_replication')
"""
"""The names of the channels are MySQL Shell's."""


def check_replicas(kube: Kube, snapshot: ClusterSnapshot, credentials: Credentials, timeout: float) -> list[Finding]:
    addresses: dict[str, str] = {}
    if snapshot.cluster.spec.get("readReplicas"):
        selector = f"{CLUSTER_LABEL}={snapshot.cluster.name},mysql.oracle.com/instance-type=read-replica"
        addresses |= server_addresses(kube.all("pods", selector))
    if snapshot.cluster_set.is_replica and (primary := snapshot.topology.primary):
        addresses[primary.pod] = primary.address

    def check(pod: str) -> Finding:
        if problem := _problem(addresses[pod], credentials, timeout):
            action = f"look for the cause in the log of {pod}, or run SHOW REPLICA STATUS on it"
            return Finding(_CHECK, WARNING, f"{pod} {problem}", "its clients may read old data", action)
        return Finding(_CHECK, OK, f"{pod} replicates")

    return map_in_threads(check, sorted(addresses))


def _problem(address: str, credentials: Credentials, timeout: float) -> str:
    if not address:
        return "has no address yet"
    try:
        with session(address, SERVER_PORT, credentials, timeout=timeout, read_timeout=timeout) as server:
            states = query(server, _STATES)
    except StepError as error:
        return f"could not be read: {error}"
    if not states:
        return "has no replication channel"
    receiver, applier = states[0]
    if receiver == applier == "ON":
        return ""
    return f"does not replicate: its receiver is {receiver}, and its applier is {applier}"
