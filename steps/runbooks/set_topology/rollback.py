"""The topology-undo step, which restores single-primary mode when the run that changed the mode has ended."""

from steps.cluster.locks import multi_primary
from steps.cluster.locks.history import HistoryStore
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.options import workflow as workflow_option
from steps.cluster.operations.event_handover import resume_events
from steps.cluster.operations.group_mode.revert import restore_single_primary
from steps.cluster.operations.switching.pending import wait_for_group_action
from steps.core.declare import step, target_options
from steps.core.log import log


@step("topology-undo")
@target_options
@workflow_option
def topology_undo(namespace: str, cluster: str, workflow: str) -> None:
    """Restore single-primary mode if this workflow's mode switch was time-limited or was interrupted."""
    switch_back(client.connect(namespace), cluster, ClusterLock(workflow, multi_primary.NAME, since=""))


def switch_back(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    """End the multi-primary mode that the owner of `lock` has started, unless that mode is meant to last."""
    resource = kube.find_cluster(cluster)
    handle = ClusterHandle(kube, cluster)
    history = HistoryStore(handle, lock.workflow)
    was_interrupted = resource is not None and bool(history.read().actions)
    if was_interrupted:
        wait_for_group_action(handle)
        resume_events(handle)
        history.remove()
    record = None if resource is None else multi_primary.read(resource)
    if resource is None or record is None or record.workflow != lock.workflow:
        log("undo-skipped", why="this run has not put the cluster into multi-primary mode")
    elif not record.goes_back:
        log(
            "undo-skipped",
            why="multi-primary mode has no lifetime; to end it, run set-topology with mode=single-primary",
        )
    else:
        restore_single_primary(kube, resource, record)
