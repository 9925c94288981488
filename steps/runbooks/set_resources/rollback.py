"""Rolls back a change of resources. The rollback is idempotent, and needs only the state in the cluster lock."""

from steps.clients.kube.pods import name_of
from steps.cluster.locks.record import ClusterLock, read_annotation, rebuild_advice
from steps.cluster.model.client import Kube
from steps.cluster.model.config import stored
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator.images import pause_updates, resume_updates
from steps.cluster.model.operator.resources import write_resources
from steps.cluster.operations.restarts.down_members import delete_broken, suspend_rollback, wait_for_members
from steps.cluster.operations.restarts.restart import RestartEvent, restart
from steps.cluster.operations.restarts.restart_plan import START_SECONDS, RestartOptions
from steps.cluster.operations.restarts.revisions import outdated_identities, outdated_pods, update_revision
from steps.cluster.state.waiting import ClusterSnapshot, read_cluster
from steps.core.log import log
from steps.runbooks.set_resources.buffer_pool import config_with_old_pool, resize_members
from steps.runbooks.set_resources.plan import ResourceChange


def rollback_from_lock(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    """Roll back an interrupted run, unless it never acquired the lock. The exit handler and `reap` call this."""
    resource = kube.find_cluster(cluster)
    if resource is not None and not resource.is_being_deleted and read_annotation(resource) == lock:
        log("change-undone", what=roll_back(ClusterHandle(kube, cluster), lock))


def roll_back(cluster: ClusterHandle, lock: ClusterLock) -> str:
    """Restore the resources and the buffer pools, and return a sentence that describes the result.

    A running member is stopped only while all members are ONLINE.

    Raises:
        StepError: The rollback is incomplete, for example because a member stays down.
    """
    change = ResourceChange.of(lock.previous_state)
    if change.is_rescue:
        return "The new resources are kept, because servers were killed with the old ones."

    def restore_pools(*, shrink_only: bool) -> None:
        if change.pool is not None:
            topology = read_cluster(cluster).topology
            resize_members(topology, cluster.credentials, change.old_pools, shrink_only=shrink_only)

    # A new pod must never get the larger pool together with the smaller memory.
    if not change.shrinks:
        _restore_config(cluster, change)
        restore_pools(shrink_only=True)
    if change.resources is not None:
        pause_updates(cluster.kube, cluster.name)
        write_resources(cluster, spec=change.old_spec, template=change.old_template)
    _restore_config(cluster, change)
    revision = update_revision(cluster)

    def delete_failed(snapshot: ClusterSnapshot) -> list[str]:
        changed = outdated_pods(snapshot.servers, revision)
        return delete_broken(cluster.kube, snapshot, changed, "it does not run with the new resources")

    down = wait_for_members(cluster, START_SECONDS, delete_failed)
    if down:
        left = [f"pod {name_of(pod)} must be replaced" for pod in outdated_pods(cluster.servers(), revision)]
        left += [] if change.pool is None else ["the size of the buffer pool must be restored"]
        if left:
            raise suspend_rollback(cluster, lock.workflow, down, left)
    else:
        restore_pools(shrink_only=True)
        options = RestartOptions(original_identities=outdated_identities(cluster, revision), allow_outage=True)
        restart(cluster, options, workflow=lock.workflow, on_progress=RestartEvent.write_log)
        restore_pools(shrink_only=False)
    if change.resources is not None:
        resume_updates(cluster.kube, cluster.name)
    return f"The change was rolled back. {rebuild_advice(cluster.name, down) if down else 'All members are ONLINE.'}"


def _restore_config(cluster: ClusterHandle, change: ResourceChange) -> None:
    if change.pool is not None:
        current = stored.read(cluster)
        stored.write(cluster, config_with_old_pool(current, change.old_files), [current])
