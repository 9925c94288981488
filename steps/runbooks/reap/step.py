"""The `reap` step, which cleans up after drills and verifications whose workflow has finished or was deleted.

Leftovers occur because Argo's Terminate skips exit handlers, and because pods can be lost.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from steps.backups.scratch import cluster as scratch_cluster
from steps.clients.kube import cordon
from steps.clients.kube.api import Object
from steps.clients.kube.cordon import Cordon
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.pods import name_of
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.kube.workflows import OVER, phase_of
from steps.clients.mysql.connection import Connection
from steps.cluster import client
from steps.cluster import ledger as ledger_table
from steps.cluster.client import Kube
from steps.cluster.group_mode import revert
from steps.cluster.join_guard_event import update_guard_events
from steps.cluster.locks import cluster_lock, journal, multi_primary
from steps.cluster.locks.cluster_lock import ClusterLock, is_stale
from steps.cluster.migration.record import last_move
from steps.cluster.policy.declaration import JOIN_GUARD
from steps.cluster.policy.declared import may_be_on
from steps.cluster.resource import Cluster
from steps.cluster.spec.innodbcluster import BACKUPS_LABEL
from steps.cluster.work_tables import remove_leftovers
from steps.core import polling
from steps.core.declare import option, parameter, step
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME
from steps.core.runbook import Declaration, lock_owner
from steps.core.timestamps import parse_time
from steps.drills import stop_drills
from steps.drills.faults import partition
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from steps.orchestration.notify.sweep import sweeping
from steps.orchestration.rollback import step as rollback
from steps.orchestration.schedules.backups import start_due_backup
from steps.orchestration.schedules.idle import resume_if_needed
from steps.orchestration.schedules.start import select_clusters
from steps.runbooks.reap import dead_letters

SCRATCH_TIMEOUT = 60.0
"""Timeout for deleting one scratch cluster, in addition to its pods' grace period.

A stuck deletion must not delay the other cleanups. The next run of reap retries it.
"""

_NEW_CLUSTER = timedelta(hours=1)

MAX_DEAD_LETTERS = 500
"""Maximum number of dead letters (records of events that started no run) to keep. The oldest are deleted first."""
MAX_REJECTED = 200
"""The same for rejected events. They have their own limit, so that a flood cannot displace a valid event."""

PODS_TIMEOUT = 45.0
"""Timeout for the pods of finished runs to terminate. It exceeds their grace period of 30 s."""


@dataclass(frozen=True)
class ReapOutputs:
    reaped: int = parameter("Number of drills, cordons, ledgers and scratch clusters that were cleaned up.")
    undelivered: int = parameter("Number of remaining dead letters (events for which no run was created).")


@step("reap")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the clusters and the workflows.")
def reap(namespace: str) -> ReapOutputs:
    """Roll back drills whose workflow has finished or was deleted, and remove leftover scratch clusters.

    The step also handles dead letters, which record events for which no run could be created. It deletes a dead letter
    if the requested run exists after all, and counts and logs the rest. In parallel, it sends any notifications that
    runs did not send themselves. It also starts the backups that tiphys.dev/backup-schedule asks for.
    """
    kube = client.connect(namespace)
    with sweeping(kube) as share_runs:
        return _clean_up(kube, share_runs)


def _remove_declined_guards(kube: Kube, clusters: list[Cluster], now: datetime) -> None:
    """Drop the guard's events from new clusters whose label was removed before a `guard-joins` run could see it."""
    for cluster in clusters:
        created = parse_time(cluster["metadata"].get("creationTimestamp"))
        is_new = created is not None and now - created < _NEW_CLUSTER
        is_idle = cluster.is_initialized and cluster_lock.read_annotation(cluster) is None
        if is_new and is_idle and not may_be_on(kube, cluster, JOIN_GUARD):
            update_guard_events(kube, cluster.name)


def _clean_up(kube: Kube, share_runs: Callable[[list[Object]], None]) -> ReapOutputs:
    deadline = polling.now() + rollback.PRIMARY_TIMEOUT
    # List the clusters before the workflows, so that a run that has just locked a cluster is in the workflow list.
    clusters = kube.clusters()
    cordons = [(node, _lock_of_node(annotation)) for node, annotation in _visible_cordons(kube)]
    entries = journal.entries(kube)
    policies = [
        cluster_lock.ClusterLock(run, partition.Partition.name, "", expires=expires)
        for run, expires in partition.policy_owners(kube)
    ]
    letters = [dead_letters.read(item) for item in kube.all("configmaps", dead_letters.LABEL)]
    runs = kube.all("workflows")
    share_runs(runs)
    phases = {name_of(workflow): phase_of(workflow) for workflow in runs}
    locks = {item.name: lock for item in clusters if (lock := cluster_lock.read_annotation(item)) is not None}
    all_locks = [*locks.values(), *(entry.lock for entry in entries), *(lock for _, lock in cordons), *policies]
    now = datetime.now(UTC)
    stale = {lock.workflow for lock in all_locks if is_stale(lock, phases, now)}
    # Run slow rollbacks last, so that they do not delay the other cleanups.
    slow = {name: lock for name, lock in locks.items() if _is_slow(lock) and lock.workflow in stale}
    wait_for_pods(kube, stale)
    count, errors = 0, ErrorCollector()
    with errors.collect(what="idle label of schedule-binlogs"):
        resume_if_needed(kube)
    with errors.collect(what="backup schedules"):
        for cluster in select_clusters(kube, BACKUPS_LABEL)[0]:
            with errors.collect(cluster=cluster.name, what="scheduled backup"):
                start_due_backup(kube, cluster, runs, now)
    with errors.collect(what="join guards that were declined"):
        _remove_declined_guards(kube, clusters, now)
    # Stop drills that are still running after their game day has ended. Each drill rolls back its own changes.
    for run in stop_drills.orphans(runs):
        with errors.collect(run=run, what="orphaned drill of a game day"):
            stop_drills.stop(kube, run)
            count += 1
    # Remove stale cordons and NetworkPolicies even if no cluster lock refers to them.
    # A cordon has no lock if the drill's cluster was deleted, or if the drill cordoned the node after its rollback.
    for node, annotation in cordons:
        if annotation.workflow in stale:
            with errors.collect(node=node, workflow=annotation.workflow):
                if change := cordon.release(kube, node, annotation.workflow):
                    log("leftover-removed", node=node, workflow=annotation.workflow, what=change)
                    count += 1
    for lock in policies:
        if lock.workflow in stale:
            with errors.collect(workflow=lock.workflow, what="policies"):
                for policy in partition.remove(kube, lock.workflow):
                    log("leftover-removed", policy=policy, workflow=lock.workflow)
                    count += 1
    for cluster in clusters:
        name = cluster.name
        lock = locks.get(name)
        is_locked = lock is not None and lock.workflow in stale
        with errors.collect(cluster=name):
            # Read the cluster lock again, in case a concurrent `reap` released it and a new drill acquired it.
            if (
                lock is not None
                and is_locked
                and name not in slow
                and cluster_lock.read_annotation(kube.find_cluster(name) or cluster) == lock
            ):
                log("leftover-found", cluster=name, workflow=lock.workflow, fault=lock.operation)
                rollback.roll_back(kube, cluster, lock)
                count += 1
            if not scratch_cluster.is_scratch(cluster):  # Skip scratch clusters, because drills never run on them.
                count += clear_ledger(kube, cluster, max(0.0, deadline - polling.now()) if is_locked else 0.0)
    # The lock journal also lists scratch clusters that were deleted, which may have left volumes behind.
    scratch = dict(scratch_cluster.orphans(clusters, phases, OVER))
    for entry in entries:
        if entry.lock.operation == scratch_cluster.NAME:
            if entry.lock.workflow in stale:
                scratch[entry.cluster] = entry.lock.workflow
            continue
        # Roll back any stale entry that is still in the lock journal, for example because its cluster was deleted.
        if entry.lock.workflow in stale and entry.lock.workflow not in {item.workflow for item in slow.values()}:
            with errors.collect(cluster=entry.cluster, workflow=entry.lock.workflow, fault=entry.lock.operation):
                if journal.find(kube, entry.lock.workflow) is not None:
                    log("leftover-found", cluster=entry.cluster, workflow=entry.lock.workflow, what="journal entry")
                    rollback.roll_back_entry(kube, entry)
                    count += 1
    for cluster, mode in revert.overdue_clusters(clusters, phases, now):
        name = cluster.name
        with errors.collect(cluster=name, workflow=mode.workflow, what="multi-primary mode"):
            # Read the annotation again, in case a user has left multi-primary mode or removed the mode's time limit.
            current_cluster = kube.find_cluster(name)
            if current_cluster is not None and multi_primary.read(current_cluster) == mode:
                log("leftover-found", cluster=name, workflow=mode.workflow, what="multi-primary mode")
                revert.restore_single_primary(kube, current_cluster, mode)
                count += 1
    for name, workflow in scratch.items():
        with errors.collect(cluster=name, workflow=workflow, what="scratch cluster"):
            log("leftover-found", cluster=name, workflow=workflow, what="scratch cluster")
            count += scratch_cluster.remove(kube, name, workflow, seconds=SCRATCH_TIMEOUT)
            # Remove the workflow's entry from the lock journal only if the entry is for the scratch cluster.
            # A journal entry that another runbook wrote is still needed to roll that runbook back.
            if (left := journal.find(kube, workflow)) and left.lock.operation == scratch_cluster.NAME:
                journal.remove(kube, workflow)
    for cluster in filter(last_move, clusters):
        from steps.migration.ending import maintain  # The import is slow, and few runs need it.

        with errors.collect(cluster=cluster.name, what="move"):
            maintain(kube, cluster.name)
    remaining_letters = _prune_letters(kube, letters, runs, errors)
    for name, lock in slow.items():
        with errors.collect(cluster=name, workflow=lock.workflow, fault=lock.operation):
            current_cluster = kube.find_cluster(name)
            if current_cluster is not None and cluster_lock.read_annotation(current_cluster) == lock:
                log("leftover-found", cluster=name, workflow=lock.workflow, fault=lock.operation)
                rollback.roll_back(kube, current_cluster, lock)
                count += 1
    errors.raise_first()
    return ReapOutputs(count, remaining_letters)


def _prune_letters(
    kube: Kube, letters: list[dead_letters.DeadLetter], runs: list[Object], errors: ErrorCollector
) -> int:
    """Delete the dead letters of duplicates and those above the limits, and return the number that remain."""
    kept, dropped = Counter[bool](), 0
    for letter in sorted(letters, key=lambda item: (item.since, item.name), reverse=True):
        is_rejected = bool(letter.reason)
        limit = MAX_REJECTED if is_rejected else MAX_DEAD_LETTERS
        request = {"letter": letter.name, "template": letter.template, "parameters": dict(letter.parameters)}
        with errors.collect(letter=letter.name):
            if any(dead_letters.matches_run(letter, run) for run in runs):
                log(
                    "dead-letter-removed", letter=letter.name, workflow=letter.workflow, why="the event was a duplicate"
                )
                _delete_letter(kube, letter.name)
            elif kept[is_rejected] < limit:
                kept[is_rejected] += 1
                log("dead-letter-found", **request)
            else:
                log("dead-letter-dropped", **request, why=f"only the newest {limit} are kept")
                dropped += _delete_letter(kube, letter.name)

    def add_to_count() -> None:
        if dropped and (counter := kube.find("configmaps", dead_letters.DROPPED)):
            patch = {"data": {"count": str(dead_letters.dropped_count(counter) + dropped)}}
            kube.patch(
                "configmaps", dead_letters.DROPPED, patch, resource_version=counter["metadata"]["resourceVersion"]
            )

    with errors.collect(what="count of dropped events"):
        retry_on_conflict(add_to_count, f"ConfigMap {dead_letters.DROPPED} could not be written")
    return kept.total()


def _is_slow(lock: ClusterLock) -> bool:
    runbook = lock_owner(lock.operation)
    return runbook is not None and runbook.rollback_seconds > Declaration.rollback_seconds


def _visible_cordons(kube: Kube) -> list[tuple[str, Cordon]]:
    """Return the nodes that this namespace's drills have cordoned.

    The list is empty if the step is not permitted to read nodes. An unfinished drain can then be detected only from the
    drill's entry in the lock journal.
    """
    try:
        return cordon.cordons_of_namespace(kube)
    except Forbidden:
        log("cordons-not-checked", why=f"namespace {kube.namespace} has no node permissions")
        return []


def _delete_letter(kube: Kube, letter: str) -> bool:
    with suppress(NotFound):  # Another run may already have deleted this ConfigMap.
        kube.delete("configmaps", letter)
        return True
    return False


class ErrorCollector:
    """Collects errors so that one failed cleanup does not stop the others. The next `reap` run retries the failures."""

    def __init__(self) -> None:
        self._first: Exception | None = None

    @contextmanager
    def collect(self, **fields: str) -> Iterator[None]:
        """Log any exception from the block with the given fields, and continue after the block."""
        try:
            yield
        except Exception as error:  # One failure of any kind must not prevent the other cleanups.
            log("cleanup-failed", **fields, why=str(error) if isinstance(error, StepError) else repr(error))
            self._first = self._first or error

    def raise_first(self) -> None:
        if self._first is not None:
            raise self._first


def _lock_of_node(annotation: Cordon) -> ClusterLock:
    """Convert a node's cordon annotation to a `ClusterLock`, so that the check for stale locks applies to it."""
    return ClusterLock(annotation.workflow, "", annotation.since, expires=annotation.expires)


def wait_for_pods(kube: Kube, workflows: Collection[str]) -> None:
    """Wait up to `PODS_TIMEOUT` until the given workflows have no running pods.

    After SIGTERM, a step uses its grace period to undo its own fault. A rollback that starts before the step has exited
    could miss the step's last changes.
    """
    if not workflows:
        return
    for _ in polling.poll(PODS_TIMEOUT, interval=0.5):
        pods = kube.all("pods", WORKFLOW_LABEL, "status.phase=Running")
        running = sorted(name_of(pod) for pod in pods if pod["metadata"]["labels"][WORKFLOW_LABEL] in workflows)
        if not running:
            return
    log("pods-still-running", pods=running, seconds=PODS_TIMEOUT, what="rolling back anyway")


def clear_ledger(kube: Kube, cluster: Cluster, seconds: float) -> int:
    """Delete the rows that finished runs left in the write ledger, and return the number of runs cleaned up.

    The ledger is the table that test clients write to. Rows marked to be kept are not deleted, and the table is dropped
    if it becomes empty. Work tables left by a finished `undo-transaction` run are dropped too.

    Args:
        seconds: Time to wait for a primary, which is required to read the ledger.

    Raises:
        Unreachable: The API server does not respond.
    """

    def runs_with_rows(connection: Connection) -> list[str] | None:
        remove_leftovers(connection)
        return ledger_table.runs(connection) if ledger_table.exists(connection) else None

    runs = rollback.on_primary(kube, cluster, runs_with_rows, seconds)
    if runs is None:
        return 0
    # A drill locks its cluster before its test clients write any rows.
    # If the cluster is unlocked now, the ledger rows that were just read cannot belong to a running drill.
    current_cluster = kube.find_cluster(cluster.name)
    if current_cluster is None or cluster_lock.read(current_cluster) is not None:
        return 0
    return len(rollback.clear_ledger(kube, current_cluster, runs))
