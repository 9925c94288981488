"""The `drill-undo` exit handler, which rolls back a run's changes. It is safe to run at any time."""

from collections.abc import Callable, Collection
from contextlib import nullcontext
from pkgutil import resolve_name

from steps.clients.kube.errors import Unreachable
from steps.clients.kube.retry import retry_temporary
from steps.clients.mysql.connection import Connection
from steps.cluster.locks import cluster_lock, journal, multi_primary
from steps.cluster.locks.cluster_lock import ClusterLock
from steps.cluster.locks.journal import Entry
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.options import workflow as workflow_option
from steps.cluster.model.resource import Cluster
from steps.cluster.operations.event_handover import keeping_events, resume_events
from steps.cluster.operations.join_guard import guarding_joins
from steps.cluster.operations.shortcuts.watch import skipping_timers
from steps.cluster.operations.switching.pending import wait_for_group_action
from steps.cluster.state import ledger
from steps.cluster.state.primary import primary_session
from steps.cluster.state.work_tables import remove_leftovers
from steps.core.declare import step, target_options
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.runbook import Declaration, Disruption, effect_of, lock_owner
from steps.drills import options
from steps.drills.faults.drain.permissions import CordonNotRemoved
from steps.drills.faults.rollback import revert_fault
from steps.drills.workload.verification import clear_unless_diverged
from steps.orchestration.rollback import custom

PRIMARY_TIMEOUT = 60.0
"""Time to wait for a primary before deleting a drill's test rows. The drill may have ended during a failover."""


@step("drill-undo")
@target_options
@workflow_option
@options.keep_ledger
def roll_back_run(namespace: str, cluster: str, workflow: str, keep_ledger: bool) -> None:
    """Roll back this workflow's changes and release its cluster lock. Another workflow's lock is left in place."""
    kube = client.connect(namespace)
    resource = kube.find_cluster(cluster)
    lock = None if resource is None else cluster_lock.read_annotation(resource)
    if lock is not None and lock.workflow != workflow:
        log("undo-skipped", why=f"workflow {lock.workflow!r} holds the cluster lock")
    elif resource is not None and lock is not None:
        roll_back(kube, resource, lock)
    elif resource is not None:
        resume_events(ClusterHandle(kube, cluster))
    if (entry := journal.find(kube, workflow)) is not None:
        roll_back_entry(kube, entry)
    if resource is None:
        log("cluster-missing", why=f"cluster {cluster} does not exist, so it needs no rollback")
    elif not keep_ledger and (lock is None or lock.workflow == workflow):
        # Leave the test rows alone if another run holds the cluster lock, because that run may be writing them.
        # Drills never run in multi-primary mode, so in that mode do not wait for a primary to delete their rows.
        seconds = 0.0 if multi_primary.read(resource) is not None else PRIMARY_TIMEOUT
        clear_ledger(kube, resource, {workflow}, seconds=seconds)


def roll_back(kube: Kube, cluster: Cluster, lock: ClusterLock) -> None:
    """Roll back the changes made by the run that holds a cluster lock, then release the lock.

    If a node cannot be uncordoned for lack of permission, the lock is still released, so that other runbooks can run.
    The copy of the lock in the cleanup journal is then kept, so that `roll_back_entry` reports the cordoned node later.
    """
    name = cluster.name
    handle = ClusterHandle(kube, name)
    try:
        _revert_changes(handle, lock)
    except CordonNotRemoved:
        cluster_lock.release(handle, lock.workflow)
        journal.add(handle, lock)
    else:
        cluster_lock.release(handle, lock.workflow)
    log("lock-released", cluster=name, workflow=lock.workflow)


def roll_back_entry(kube: Kube, entry: Entry) -> None:
    """Roll back a run's changes using `entry`, the copy of its cluster lock in the cleanup journal.

    The entry is removed afterwards. This works even if the run's cluster has been deleted.
    """
    _revert_changes(ClusterHandle(kube, entry.cluster), entry.lock)
    journal.remove(kube, entry.lock.workflow)
    log("journal-entry-removed", cluster=entry.cluster, workflow=entry.lock.workflow)


def _revert_changes(cluster: ClusterHandle, lock: ClusterLock) -> None:
    """Roll back a run's changes to Kubernetes resources. The InnoDBCluster may already have been deleted."""
    runbook = lock_owner(lock.operation)
    # A corrupt journal entry has no cluster name.
    moves_primary = bool(cluster.name) and (runbook is None or runbook.moves_primary)
    if moves_primary and _may_have_switched(runbook, lock):
        wait_for_group_action(cluster)
    with (
        guarding_joins(cluster) if runbook is None or runbook.joins_members else nullcontext(),
        skipping_timers(cluster) if runbook and runbook.skips_timers else nullcontext(),
        keeping_events(cluster) if moves_primary else nullcontext(),
    ):
        if custom.MARK in lock.previous_state:
            custom.roll_back(cluster.kube, cluster.name, lock)
        elif runbook is None:
            revert_fault(cluster.kube, cluster.name, lock)  # A program may have added its own fault to the registry.
        elif runbook.rollback:
            resolve_name(runbook.rollback)(cluster.kube, cluster.name, lock)


def _may_have_switched(runbook: Declaration | None, lock: ClusterLock) -> bool:
    """Return whether a run can have started a switch. A freeze or a repair must be reverted without waiting for one."""
    if runbook is None:
        return True
    is_repair = "data" in runbook.changes
    return effect_of(lock.operation) in (Disruption.SWITCH, Disruption.RESTART) and not is_repair


def clear_ledger(kube: Kube, cluster: Cluster, runs: Collection[str], *, seconds: float = 0.0) -> list[str]:
    """Delete the test rows that the drills `runs` wrote to the ledger table, and return the runs that had rows.

    The table is dropped if it is empty afterwards. Any work tables that `undo-transaction` left behind are dropped too.
    Rows that differ between members, or that are marked to be kept, are not deleted.

    If the cluster is not writable, nothing is deleted. The rows are harmless, and the `reap` job retries later.

    Args:
        seconds: Time to wait for a primary, which the drill may have just killed.

    Raises:
        Unreachable: The API server does not respond.
    """

    def clear(primary: Connection) -> list[str]:
        remove_leftovers(primary)
        unmarked = ledger.runs(primary) if ledger.exists(primary) else []
        removable = [run for run in runs if run in unmarked]
        return clear_unless_diverged(
            ClusterHandle(kube, cluster.name, root_credentials(kube, cluster)), primary, removable
        )

    cleared = on_primary(kube, cluster, clear, seconds) or []
    if cleared:
        log("ledger-cleared", cluster=cluster.name, runs=cleared)
    return cleared


def on_primary[T](kube: Kube, cluster: Cluster, action: Callable[[Connection], T], seconds: float) -> T | None:
    """Call `action` with a connection to the primary and return its result. On failure, log the error and return None.

    Args:
        seconds: Time for which temporary failures are retried.

    Raises:
        Unreachable: The API server does not respond.
    """
    name = cluster.name

    def attempt() -> T:
        # Without server pods, there is no primary to wait for.
        if not kube.servers(name):
            raise StepError(f"cluster {name} has no server pods")
        with primary_session(ClusterHandle(kube, name, root_credentials(kube, cluster))) as connection:
            return action(connection)

    try:
        return retry_temporary(attempt, seconds)
    except Unreachable:
        raise
    except StepError as error:
        log("ledger-not-cleared", cluster=name, why=str(error))
        return None
