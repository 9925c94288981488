"""Loads a new cluster while it has one server, and then adds the others as clones, so rows are applied only once."""

import threading
import time

from steps.backups.catalog.listing import finished_backups
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.appliers import ApplierWatch
from steps.backups.loading.rows import Target
from steps.backups.loading.unlogged import purge_binary_logs
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BINLOGS_LABEL
from steps.cluster.model.policy.declared import may_be_on
from steps.cluster.model.spec import gitops
from steps.cluster.model.spec.innodbcluster import pod_name
from steps.cluster.model.unconfigured import unconfigured_servers
from steps.cluster.operations.creation.cloned_servers import ClonedServers
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.new_servers import configure_server, growth_patch
from steps.cluster.operations.shortcuts.watch import skipping_timers
from steps.cluster.state.topology import server_addresses
from steps.cluster.state.waiting import ClusterSnapshot, wait_until
from steps.core import polling
from steps.core.errors import Temporary
from steps.core.log import log

MIN_BYTES, MIN_TRANSACTIONS = 1 << 30, 500_000
"""Minimum restore size, in bytes or in replayed transactions, at which new servers are cloned.

For a restore that reaches neither minimum, replication is expected to be faster than cloning.

Oracle's operator (9.1.0-2.2.2) takes over two minutes to add two clones of even a tiny server. It checks new pods every
30 s and joins them one at a time, and each server restarts after its clone.
"""
JOIN_SECONDS = 900.0
"""Time for each server that a restored cluster may go without progress. The operator adds one server at a time."""
RECHECK_SECONDS = 1.0
"""Interval between checks that the cluster still has one server.

Starting and cloning a new server takes longer than this interval, so a check notices it before the clone completes.
"""


def is_worth_cloning(plan: RestorePlan, replayed: int = 0) -> bool:
    """Return whether a restore is large enough that cloning the first server is faster than replication.

    `replayed` is the number of transactions that will be replayed from the binlog archive.
    """
    transactions = replayed + len(plan.tables) + len(plan.chunks)
    return transactions >= MIN_TRANSACTIONS or plan.data_bytes >= MIN_BYTES


class LoneServer:
    """Tracks whether a new cluster still has only one server and can therefore load rows without binary logging."""

    def __init__(self, cluster: ClusterHandle, bucket: Bucket) -> None:
        self._cluster = cluster
        self._lock = threading.Lock()
        self._checked = time.monotonic()
        self._alone = self._has_one_server() and not self._has_recovery_point(bucket)

    def is_alone(self) -> bool:
        """Return whether rows may still be loaded without binary logging.

        Two conditions must hold. Point-in-time recovery must not need the binary log, and every check so far must have
        found only one server in the cluster.
        """
        with self._lock:
            if self._alone and (now := time.monotonic()) >= self._checked + RECHECK_SECONDS:
                self._checked, self._alone = now, self._has_one_server()
                if not self._alone:
                    log("binlog-resumed", cluster=self._cluster.name)
            return self._alone

    def _has_one_server(self) -> bool:
        try:
            resource, pods = self._cluster.read(), self._cluster.servers()
        except Temporary:
            return False
        return resource.server_count == len(pods) == 1 and not resource.spec.get("readReplicas")

    def _has_recovery_point(self, bucket: Bucket) -> bool:
        """Return whether the cluster has both a binlog archive and a backup.

        If it does, point-in-time recovery from that backup needs every later transaction in the binary log.
        """
        resource = self._cluster.read()
        if not may_be_on(self._cluster.kube, resource, BINLOGS_LABEL):
            return False
        created = resource.created_at
        return any(
            backup.cluster == self._cluster.name and backup.begin >= created
            for backup in finished_backups(bucket, self._cluster.name)
        )


def grow(cluster: ClusterHandle, primary: Target, servers: int) -> int:
    """Scale a restored single-server cluster to `servers`, wait for them, and return the number of ONLINE members.

    Raises:
        TimedOut: The servers stopped making progress.
    """
    resource = cluster.read()
    if resource.server_count == 1 < servers:
        with primary.session() as connection:
            purge_binary_logs(connection)
        patch = growth_patch(resource, servers)
        gitops.announce(cluster.patch(patch), patch["spec"])
        log("cluster-changed", cluster=cluster.name, patch=patch)
    joined = wait_for_members(cluster.with_credentials(primary.credentials))
    for pod in unconfigured_servers(joined.cluster):
        configure_server(cluster.kube, joined.topology, pod, primary.credentials)
    return joined.topology.online


def wait_for_members(cluster: ClusterHandle) -> ClusterSnapshot:
    """Wait until all servers and Routers of a restored cluster are ready."""
    resource, cloned = cluster.read(), ClonedServers(cluster.kube, cluster.credentials)
    instances, routers = resource.server_count, resource.router_count

    appliers = ApplierWatch(cluster.name, lambda: server_addresses(cluster.servers()), cluster.credentials)
    appliers.extend()  # The cluster is new, so any error comes from its restore.

    def unmet(snapshot: ClusterSnapshot) -> str:
        appliers.check_if_due()
        cloned.replace_forgotten(snapshot)
        return snapshot.missing(instances, routers) or "; ".join(snapshot.pending.reasons())

    seconds = instances * JOIN_SECONDS
    deadline = polling.now() + seconds
    pods = [pod_name(cluster.name, ordinal) for ordinal in range(instances)]
    goal = f"restored cluster {cluster}: {instances} members ONLINE"
    with guarding_joins(cluster), skipping_timers(cluster):
        return wait_until(cluster, unmet, what=goal, deadline=deadline, joining=pods, stall_seconds=seconds)
