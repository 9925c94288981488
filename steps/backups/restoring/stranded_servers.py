"""Brings back servers that restarted during a binlog replay, and that the operator cannot rejoin.

The replay's replication channel survives a restart. While a server has this channel, even if it is stopped, MySQL Shell
refuses to rejoin the server or to reboot the group from it (``validate_async_channels``).
"""

from dataclasses import replace

from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import describe_undo, put_back
from steps.clients.mysql.connection import SERVER_PORT, session
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.repair.forgotten import start_forgotten
from steps.cluster.state.move_channel import CHANNEL as MOVE_CHANNEL
from steps.cluster.state.restores.recovery import CHANNEL, has_channel, read_recovery, remove_channel
from steps.cluster.state.topology import Topology, read_topology, server_addresses
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.polling import poll

RESTART_SECONDS = 300.0
"""How long to wait for an unreachable server. Kubernetes delays a container restart by at most five minutes."""

REJOIN_SECONDS = 90.0
"""How long to wait until a server can rejoin. The group must first expel its earlier process, and elect a primary."""


def release_servers(cluster: ClusterHandle, topology: Topology) -> bool:
    """Remove stale channels, and bring their servers back. Return whether a server is still on its way back."""
    if not _remove_stale_channels(cluster, topology):
        # A step may have been killed after it had removed a channel.
        return start_forgotten(cluster, topology)
    attempts = poll(REJOIN_SECONDS, interval=1)
    return all(start_forgotten(cluster, read_topology(cluster), head_start=0) for _ in attempts)


def release_without_waiting(cluster: ClusterHandle, topology: Topology) -> None:
    """Like `release_servers`, for a caller that repeats it. No server can rejoin a standby while its watcher waits."""
    _remove_stale_channels(cluster, topology)
    start_forgotten(cluster, topology)


def wait_for_servers(cluster: ClusterHandle, seconds: float = RESTART_SECONDS) -> Topology:
    """Call `release_servers` until all servers are back or the timeout expires, and return the topology."""
    for _ in (attempts := poll(seconds, interval=5)):
        topology = read_topology(cluster)
        is_returning = release_servers(cluster, topology)
        if not (topology.unreachable or is_returning) or attempts.expired:
            break
        outside = [*topology.unreachable, *(pod for pod, view in topology.views.items() if not view.group)]
        log("condition-unmet", goal=f"{cluster}: all servers are back", missing=", ".join(outside))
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
            message=f"{pod} is unreachable. When it is running again, execute this SQL on it, and then run "
            f"check-cluster: {describe_undo(state)}; RESET REPLICA ALL FOR CHANNEL '{CHANNEL}'",
        )


def _remove_stale_channels(cluster: ClusterHandle, topology: Topology) -> bool:
    """Remove the channel of a recovery or a move from the servers outside the group. Return whether there was one."""
    outside = [pod for pod, view in topology.views.items() if not view.group]
    addresses = server_addresses(cluster.servers()) if outside else {}
    had_channel = [_remove_channels(cluster, pod, addresses[pod]) for pod in outside if pod in addresses]
    return any(had_channel)


def _remove_channels(cluster: ClusterHandle, pod: str, address: str) -> bool:
    try:
        with session(address, SERVER_PORT, cluster.credentials, what=pod) as connection:
            channels = [each for each in (CHANNEL, MOVE_CHANNEL) if has_channel(connection, each)]
            for channel in channels:
                remove_channel(connection, channel)
    except Temporary as error:
        log("warning-given", message=f"{pod} may still have the recovery's channel: {error}")
        return False
    if channels:
        log("recovery-channel-removed", pod=pod)
    return bool(channels)
