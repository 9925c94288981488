"""Helps servers rejoin their group if they restarted during a binlog replay and the operator cannot rejoin them.

The replay's replication channel survives a restart. While a server has this channel, even if it is stopped, MySQL Shell
refuses to rejoin the server or to reboot the group from it (``validate_async_channels``). Oracle's operator does not
try again until the pod changes (``on_pod_event`` in 9.1.0-2.2.2). This module therefore removes the channel, and then
annotates the pod to make the operator retry.
"""

from dataclasses import replace
from datetime import UTC, datetime

from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import describe_undo, put_back
from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.mysql.connection import SERVER_PORT, Credentials, session
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.move_channel import CHANNEL as MOVE_CHANNEL
from steps.cluster.state.restores.recovery import CHANNEL, has_channel, read_recovery, remove_channel
from steps.cluster.state.topology import Topology, read_topology, server_addresses
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.polling import poll

ANNOTATION = "tiphys.dev/recovery-channel-removed"
PENDING = "pending"
"""Value of the pod's `ANNOTATION` while the recovery's replication channel is being removed from its server.

If the step is killed during the removal, the next run finds this value and knows that it must still notify the
operator.
"""
RESTART_SECONDS = 300.0
"""How long to wait for an unreachable server. Kubernetes delays a container restart by at most five minutes."""


def release_servers(kube: Kube, topology: Topology, credentials: Credentials) -> None:
    """Remove the channel of a recovery or a move from each reachable server that is outside the group.

    The operator is then notified, so that it tries again to rejoin the server.
    """
    outside = {pod for pod, view in topology.views.items() if not view.group}
    for pod in kube.servers(topology.cluster) if outside else ():
        if name_of(pod) in outside:
            try:
                _release(kube, pod, credentials)
            except Temporary as error:
                log("warning-given", message=f"{name_of(pod)} may still have the recovery's channel: {error}")


def wait_for_servers(cluster: ClusterHandle, seconds: float = RESTART_SECONDS) -> Topology:
    """Call `release_servers` until all servers are reachable or the timeout expires, and return the topology."""
    for _ in (attempts := poll(seconds, interval=5)):
        topology = read_topology(cluster)
        release_servers(cluster.kube, topology, cluster.credentials)
        if not topology.unreachable or attempts.expired:
            break
        log("condition-unmet", goal=f"{cluster}: all servers answer", missing=", ".join(topology.unreachable))
    return topology


def clean_up_servers(cluster: ClusterHandle, primary: Target) -> None:
    """Remove a finished recovery's replication channel and temporary settings from all servers.

    This includes the servers that were down when the recovery ended.
    """
    with primary.session() as connection:
        state = read_recovery(connection)
    if state is None:
        return
    topology = wait_for_servers(cluster.with_credentials(primary.credentials))
    addresses = server_addresses(cluster.servers())
    others = {address for pod, address in addresses.items() if pod in topology.views} - {primary.host}
    put_back(replace(primary, others=tuple(others)), state)
    for pod in topology.unreachable:
        log(
            "warning-given",
            message=f"{pod} is unreachable. When it is running again, execute this SQL on it and then add "
            f"any annotation to its pod: {describe_undo(state)}; RESET REPLICA ALL FOR CHANNEL "
            f"'{CHANNEL}'",
        )


def _release(kube: Kube, pod: Object, credentials: Credentials) -> None:
    name = name_of(pod)
    with session(server_addresses([pod])[name], SERVER_PORT, credentials, what=name) as connection:
        if channels := [each for each in (CHANNEL, MOVE_CHANNEL) if has_channel(connection, each)]:
            _annotate(kube, name, PENDING)
            for channel in channels:
                remove_channel(connection, channel)
        elif Meta(pod).annotations.get(ANNOTATION) != PENDING:
            return
    log("recovery-channel-removed", pod=name)
    _annotate(kube, name, datetime.now(UTC).isoformat())


def _annotate(kube: Kube, pod: str, value: str) -> None:
    try:
        kube.annotate("pods", pod, {ANNOTATION: value})
    except Temporary:
        raise
    except StepError as error:
        command = f"kubectl annotate pod {pod} -n {kube.namespace} --overwrite {ANNOTATION}={value}"
        if value != PENDING:
            log("warning-given", message=f"{error} If {pod} does not return to its group, run: {command}")
