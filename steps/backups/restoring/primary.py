"""Finds the primary that a load writes to, and repeats the work on the new primary after a failover."""

import time
from collections.abc import Callable
from dataclasses import replace as replaced
from functools import partial

from steps.backups.catalog.foreign_dumps import log_disabled_events
from steps.backups.loading.appliers import ApplierWatch
from steps.backups.loading.rows import Target
from steps.backups.loading.sort_space import read_sort_room
from steps.backups.loading.unlogged import IsAlone
from steps.backups.loading.write_set_history import short_history
from steps.backups.restoring.load import RestoreOutputs
from steps.backups.restoring.stranded_servers import release_servers
from steps.clients.mysql.connection import query
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.cluster.operations.dead_sessions import end_dead_sessions
from steps.cluster.state.cluster_set import require_writable
from steps.cluster.state.group_mode import multi_primary_refusal
from steps.cluster.state.lost_quorum import make_way_for_repair
from steps.cluster.state.replication_wait import wait_for_members
from steps.cluster.state.topology import Topology, read_topology, server_addresses
from steps.core.advice import check_cluster, offer
from steps.core.errors import Temporary
from steps.core.log import log
from steps.core.own_pod import own_pod
from steps.core.polling import poll

ATTEMPTS = 4
"""Maximum number of attempts at a restore, which is retried if the primary or S3 becomes unavailable."""

PRIMARY_SECONDS = 120.0
"""Timeout per attempt for the group to elect a primary that accepts writes."""


def find_primary(cluster: ClusterHandle) -> Target:
    """Wait for a primary that accepts writes, and return it as the target of a restore."""
    resource = cluster.read()
    credentials = root_credentials(cluster.kube, resource)
    as_root = cluster.with_credentials(credentials)
    primary = wait_for_primary(as_root)
    members = read_topology(as_root).members
    others = tuple(member.address for member in members if member.address and member.address != primary)
    appliers = ApplierWatch(cluster.name, lambda: server_addresses(cluster.servers()), credentials)
    sort_room = partial(read_sort_room, as_root)
    pod = next((member.pod for member in members if member.address == primary), "")
    return Target(
        primary,
        credentials,
        others=others,
        appliers=appliers,
        sort_room=sort_room,
        cluster=cluster.name,
        pod=pod,
        is_only_server=resource.server_count == 1 and not others,
    )


def on_primary(
    cluster: ClusterHandle, work: Callable[[Target], RestoreOutputs], is_alone: IsAlone, *, foreign: bool = False
) -> RestoreOutputs:
    """Run `work` on the primary, retry it after a failover, and wait until all members have applied its changes."""
    before = None
    for attempts_left in reversed(range(ATTEMPTS)):
        target = replaced(find_primary(cluster), is_alone=is_alone)
        read = partial(read_topology, cluster.with_credentials(target.credentials))
        before = before or read()
        try:
            with short_history(target):
                outputs = work(target)
                if foreign:
                    with target.session() as connection:
                        log_disabled_events(connection)
                started = time.monotonic()
                lost = wait_for_load(target, read, before)
            if lost:
                missing = filter(None, [outputs.missing_objects, f"member {lost} (left the group; run check-cluster)"])
                outputs = replaced(outputs, verdict="incomplete", missing_objects=",".join(missing))
                offer(check_cluster(cluster.name, "Find out how to bring the member back."))
            waited = time.monotonic() - started
            log("restore-applied", seconds=round(waited, 3))
            return replaced(outputs, seconds_applied=round(outputs.seconds + waited, 3), members_online=read().online)
        except Temporary as error:
            if not attempts_left:
                raise
            log("restore-interrupted", attempts_left=attempts_left, reason=str(error))
    raise AssertionError("unreachable: the last attempt always returns or raises")


def wait_for_load(target: Target, read: Callable[[], Topology], before: Topology) -> str:
    """Wait until the secondaries have applied a load. Return those that have left, with their appliers' errors."""
    with target.session() as connection:
        gtids = str(query(connection, "SELECT @@global.gtid_executed")[0][0])
    failures = target.appliers.failures if target.appliers else lambda: ""
    return wait_for_members(read, before, target.credentials, gtids, failures)


def wait_for_primary(cluster: ClusterHandle, seconds: float = PRIMARY_SECONDS) -> str:
    """Wait until a majority of members reports a primary that accepts writes, and return its address.

    While waiting, remove leftover replication channels that keep servers from rejoining after an interrupted replay.

    Raises:
        Temporary: There is no writable primary after `seconds`.
        Refused: The group is in multi-primary mode.
        StepError: A lost node has cost the quorum.
    """
    if own_pod() and SCRATCH_LABEL in cluster.read().labels:
        end_dead_sessions(cluster)  # At its start, a step does this only for the cluster in its options.
    for _ in (attempts := poll(seconds, interval=2)):
        topology = read_topology(cluster)
        if topology.is_multi_primary:
            raise multi_primary_refusal(cluster.name)
        require_writable(topology, cluster.credentials)
        release_servers(cluster, topology)
        primary = topology.primary
        # Use the primary's own view, because other members still list a failed primary for a few seconds.
        own = topology.views.get(primary.pod) if primary is not None else None
        if primary is not None and own is not None and own.writable:
            return primary.address
        if not attempts.expired:
            make_way_for_repair(cluster)
            log("primary-awaited", group=topology.summary())
    raise Temporary(f"{cluster} has no primary that accepts writes: {topology.summary()}. Run check-cluster.")
