"""Rollbacks of built-in runbooks, in the form that a declaration's `rollback` requires."""

from __future__ import annotations

from steps.faults.fault import FaultContext
from steps.faults.registry import FAULTS
from steps.kube.client import Kube
from steps.locks.record import ClusterLock
from steps.log import log
from steps.mysql.connection import Credentials
from steps.node_drain_drill.fault import uncordon_all
from steps.recover_table import cleanup


def revert_fault(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    # Pass empty credentials, because reverting a drill's fault needs no SQL and the root Secret may be gone.
    context = FaultContext(kube, cluster, Credentials("", ""), lock.workflow)
    for change in FAULTS[lock.fault].undo(context, lock.previous_state) if lock.fault in FAULTS else ():
        log("change-undone", what=change)


def uncordon(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    for change in uncordon_all(kube, lock.workflow):
        log("change-undone", what=change)


def remove_recovery(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    cleanup.clean_up(kube, cluster, lock.workflow, seconds=cleanup.REAP_SECONDS)
