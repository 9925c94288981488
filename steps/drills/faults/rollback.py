"""Rollbacks of built-in runbooks, in the form that a declaration's `rollback` requires."""

from steps.clients.mysql.connection import Credentials
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.log import log
from steps.drills.faults.drain.fault import uncordon_all
from steps.drills.faults.fault import FaultContext
from steps.drills.faults.registry import FAULTS


def revert_fault(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    # Pass empty credentials, because reverting a drill's fault needs no SQL and the root Secret may be gone.
    context = FaultContext(ClusterHandle(kube, cluster, Credentials("", "")), lock.workflow)
    for change in FAULTS[lock.operation].undo(context, lock.previous_state) if lock.operation in FAULTS else ():
        log("change-undone", what=change)


def uncordon(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    for change in uncordon_all(kube, lock.workflow):
        log("change-undone", what=change)
