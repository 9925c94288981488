"""The `reap` step, which cleans up after drills and verifications whose workflow has finished or was deleted.

Leftovers occur because Argo's Terminate skips exit handlers, and because pods can be lost.
"""

import os
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from steps.backups.encryption import Keyring
from steps.backups.key_record import record_key
from steps.backups.scratch import cluster as scratch_cluster
from steps.clients.kube import cordon
from steps.clients.kube.api import Object
from steps.clients.kube.cordon import Cordon
from steps.clients.kube.errors import Forbidden, NotFound
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.retry import retry_on_conflict
from steps.clients.kube.workflows import OVER, WORKFLOW_LABEL, phase_of, template_of
from steps.clients.mysql.connection import Connection
from steps.cluster.locks import cluster_lock, journal, multi_primary
from steps.cluster.locks.cluster_lock import ClusterLock, is_stale
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.labels import BACKUPS_LABEL
from steps.cluster.model.move_record import readable_move
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.policy.declared import may_be_on, read_declarations
from steps.cluster.model.policy.expiry import end_expiry_of_production
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import role_of
from steps.cluster.operations.dead_sessions import end_dead_sessions
from steps.cluster.operations.group_mode import revert
from steps.cluster.operations.join_guard_event import update_guard_events
from steps.cluster.operations.masked_volumes import copy_marks
from steps.cluster.state import ledger as ledger_table
from steps.cluster.state.work_tables import remove_leftovers
from steps.core import polling
from steps.core.declare import option, parameter, step
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.parameters import NAMESPACE_NAME
from steps.core.runbook import Declaration, lock_owner
from steps.core.threads import map_in_threads
from steps.core.timestamps import parse_time
from steps.drills.faults import partition
from steps.orchestration import child_runs
from steps.orchestration.access import end_access, expired_users
from steps.orchestration.notify.sweep import sweeping
from steps.orchestration.rollback import step as rollback
from steps.orchestration.schedules.backups import start_due_backup
from steps.orchestration.schedules.idle import resume_if_needed
from steps.orchestration.schedules.overlap import earlier_run
from steps.orchestration.schedules.start import BACKUP, select_clusters
from steps.orchestration.stuck.hung import hung_steps
from steps.orchestration.stuck.lost import remove_lost_steps, run_of_step
from steps.orchestration.stuck.unscheduled import unscheduled_drills
from steps.runbooks.reap import dead_letters
from steps.runbooks.reap.expired_clusters import due_deletions, start_deletion
from steps.runbooks.reap.memoized_runs import is_stuck
from steps.runbooks.reap.outdated_records import withdraw_deletions, withdraw_removals
from steps.runbooks.reap.run_history import store_records
lazy from steps.migration.ending import maintain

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
    runs did not send themselves. It also starts the backups that tiphys.dev/backup-schedule asks for, and
    replaces steps on lost nodes and backups that hang. It removes the clusters and accounts whose ttl has ended.
    Finally, it stores the records that `tiphys history` lists.
    """
    kube = client.connect(namespace)
    errors = ErrorCollector()
    with errors.collect(what="steps on lost nodes"):
        remove_lost_steps(kube)
    if earlier := earlier_run(kube, "reap"):
        log("earlier-run-found", run=earlier)
        errors.raise_first()
        return ReapOutputs(reaped=0, undelivered=len(kube.all("configmaps", dead_letters.LABEL)))
    with suppress(StepError):  # `check-cluster` reports a missing or invalid key.
        record_key(kube, Keyring.read(os.environ))
    with sweeping(kube) as share_runs:
        return _clean_up(kube, share_runs, errors)


def _remove_declined_guards(kube: Kube, clusters: list[Cluster], now: datetime) -> None:
    """Drop the guard's events from new clusters whose label was removed before a `guard-joins` run could see it."""
    for cluster in clusters:
        created = parse_time(cluster["metadata"].get("creationTimestamp"))
        is_new = created is not None and now - created < _NEW_CLUSTER
        is_idle = cluster.is_initialized and cluster_lock.read_annotation(cluster) is None
        if is_new and is_idle and not may_be_on(kube, cluster, JOIN_GUARD):
            update_guard_events(ClusterHandle(kube, cluster.name))


def _clean_up(kube: Kube, share_runs: Callable[[list[Object]], None], errors: ErrorCollector) -> ReapOutputs:
    # All clusters share this deadline, so that several without a primary do not multiply the wait.
    primary_deadline = polling.now() + rollback.PRIMARY_TIMEOUT
    found = _take_inventory(kube, share_runs)
    wait_for_pods(kube, found.stale_runs)
    with errors.collect(what="idle label of schedule-binlogs"):
        resume_if_needed(kube)
    reaper = _Reaper(kube, found, errors)
    reaper.update_records()
    reaper.end_hung_backups()
    reaper.end_dead_sessions()
    reaper.start_due_backups()
    with errors.collect(what="join guards that were declined"):
        _remove_declined_guards(kube, found.clusters, found.at)
    reaper.stop_orphaned_drills()
    reaper.stop_unscheduled_drills()
    reaper.delete_stuck_runs()
    reaper.release_cordons()
    reaper.remove_policies()
    reaper.clean_clusters(primary_deadline)
    reaper.roll_back_journal()
    reaper.end_overdue_multi_primary()
    reaper.remove_scratch_clusters()
    reaper.delete_expired_clusters()
    reaper.maintain_moves()
    remaining_letters = _prune_letters(kube, found.letters, found.runs, errors)
    # Run slow rollbacks last, so that they do not delay the other cleanups.
    reaper.roll_back_slow_runs()
    store_records(kube, found.runs)  # After every rollback, so that none waits for the bucket.
    errors.raise_first()
    return ReapOutputs(reaper.count, remaining_letters)


@dataclass(frozen=True)
class _Inventory:
    """The state of a namespace before the cleanup. `stale_locks` is keyed by cluster, and `stale_cordons` by node."""

    at: datetime
    clusters: list[Cluster]
    runs: list[Object]
    phases: dict[str, str]
    letters: list[dead_letters.DeadLetter]
    stale_runs: set[str]
    stale_locks: dict[str, ClusterLock]
    stale_cordons: dict[str, ClusterLock]
    stale_policies: list[ClusterLock]
    stale_entries: list[journal.Entry]


def _take_inventory(kube: Kube, share_runs: Callable[[list[Object]], None]) -> _Inventory:
    clusters = kube.clusters()
    cordons = {node: _lock_of_node(annotation) for node, annotation in _visible_cordons(kube)}
    entries = journal.entries(kube)
    owners = partition.policy_owners(kube)
    policies = [ClusterLock(run, partition.Partition.name, "", expires=expires) for run, expires in owners]
    letters = [dead_letters.read(item) for item in kube.all("configmaps", dead_letters.LABEL)]
    # List the workflows last. Otherwise, a run that has just started and taken a lock would appear to be deleted.
    runs = kube.all("workflows")
    share_runs(runs)
    phases = {name_of(workflow): phase_of(workflow) for workflow in runs}
    locks = {item.name: lock for item in clusters if (lock := cluster_lock.read_annotation(item)) is not None}
    all_locks = [*locks.values(), *(entry.lock for entry in entries), *cordons.values(), *policies]
    now = datetime.now(UTC)
    stale = {lock.workflow for lock in all_locks if is_stale(lock, phases, now)}
    return _Inventory(
        at=now,
        clusters=clusters,
        runs=runs,
        phases=phases,
        letters=letters,
        stale_runs=stale,
        stale_locks={name: lock for name, lock in locks.items() if lock.workflow in stale},
        stale_cordons={node: lock for node, lock in cordons.items() if lock.workflow in stale},
        stale_policies=[lock for lock in policies if lock.workflow in stale],
        stale_entries=[entry for entry in entries if entry.lock.workflow in stale],
    )


class _Reaper:
    """The duties of one `reap` run. `count` is the number of leftovers that they have removed."""

    def __init__(self, kube: Kube, found: _Inventory, errors: ErrorCollector) -> None:
        self.kube = kube
        self.found = found
        self.errors = errors
        self.slow_locks = {name: lock for name, lock in found.stale_locks.items() if _is_slow(lock)}
        self.count = 0

    def update_records(self) -> None:
        with self.errors.collect(what="expiries of production clusters"):
            for cluster in map(read_declarations(self.kube).apply, self.found.clusters):
                with self.errors.collect(cluster=cluster.name, what="expiry of a production cluster"):
                    end_expiry_of_production(self.kube, cluster)
        with self.errors.collect(what="records of deletions"):
            withdraw_deletions(self.kube)
            withdraw_removals(self.kube, self.found.clusters)
        with self.errors.collect(what="marks of masked volumes"):
            copy_marks(self.kube, self.found.clusters)

    def end_hung_backups(self) -> None:
        """Make Argo retry the backups that hang. Other runs may be changing a cluster, so a person must end them."""
        backups = {name_of(run) for run in self.found.runs if template_of(run) == BACKUP}
        with self.errors.collect(what="backups that hang"):
            pods = [pod for pod in self.kube.all("pods", WORKFLOW_LABEL) if run_of_step(pod) in backups]
            for hung in hung_steps(self.kube, pods, self.found.at):
                self.kube.delete("pods", hung.pod, uid=hung.uid)
                log("hung-backup-ended", run=hung.run, pod=hung.pod, silent_seconds=round(hung.silence.total_seconds()))
                self.count += 1

    def end_dead_sessions(self) -> None:
        with self.errors.collect(what="sessions of dead steps"):
            map_in_threads(
                lambda cluster: end_dead_sessions(ClusterHandle(self.kube, cluster.name)), self.found.clusters, most=4
            )

    def start_due_backups(self) -> None:
        with self.errors.collect(what="backup schedules"):
            for cluster in select_clusters(self.kube, BACKUPS_LABEL)[0]:
                with self.errors.collect(cluster=cluster.name, what="scheduled backup"):
                    start_due_backup(self.kube, cluster, self.found.runs, self.found.at)

    def stop_orphaned_drills(self) -> None:
        """Stop the runs whose game day or caller has ended. Each one rolls back its own changes."""
        for run in child_runs.orphans(self.found.runs):
            with self.errors.collect(run=run, what="orphaned drill of a game day"):
                child_runs.stop(self.kube, run)
                self.count += 1

    def stop_unscheduled_drills(self) -> None:
        with self.errors.collect(what="drills without a node"):
            pods = self.kube.all("pods", WORKFLOW_LABEL)
            for run, message in unscheduled_drills(self.found.runs, pods, self.found.at).items():
                log("unscheduled-drill-stopped", run=run, why=message)
                child_runs.stop(self.kube, run)
                self.count += 1

    def delete_stuck_runs(self) -> None:
        for run in (each for each in self.found.runs if is_stuck(each, self.found.at)):
            with self.errors.collect(run=name_of(run), what="memoized resubmit"):
                self.kube.delete("workflows", name_of(run), uid=Meta(run).uid)
                log("leftover-removed", workflow=name_of(run), what="a memoized resubmit that Argo cannot finish")
                self.count += 1

    def release_cordons(self) -> None:
        # Rollbacks miss a cordon if the drill's cluster was deleted, or if the drill cordoned the node afterwards.
        for node, lock in self.found.stale_cordons.items():
            with self.errors.collect(node=node, workflow=lock.workflow):
                if change := cordon.release(self.kube, node, lock.workflow):
                    log("leftover-removed", node=node, workflow=lock.workflow, what=change)
                    self.count += 1

    def remove_policies(self) -> None:
        """Remove stale NetworkPolicies, even if no cluster lock refers to them."""
        for lock in self.found.stale_policies:
            with self.errors.collect(workflow=lock.workflow, what="policies"):
                for policy in partition.remove(self.kube, lock.workflow):
                    log("leftover-removed", policy=policy, workflow=lock.workflow)
                    self.count += 1

    def clean_clusters(self, primary_deadline: float) -> None:
        """Roll back each cluster's stale run unless that is slow, and then remove what has ended in its database."""
        for cluster in self.found.clusters:
            with self.errors.collect(cluster=cluster.name):
                lock = self.found.stale_locks.get(cluster.name)
                if lock and cluster.name not in self.slow_locks:
                    # Read the lock again, in case a concurrent `reap` released it and a new drill acquired it.
                    current = self.kube.find_cluster(cluster.name) or cluster
                    if cluster_lock.read_annotation(current) == lock:
                        self._roll_back(cluster, lock)
                if not scratch_cluster.is_scratch(cluster):  # Drills never run on scratch clusters.
                    # Wait for a primary only if the cluster may still be recovering from a stale run.
                    seconds = max(0.0, primary_deadline - polling.now()) if lock else 0.0
                    self._clean_database(cluster, seconds)

    def _clean_database(self, cluster: Cluster, seconds: float) -> None:
        expired: list[str] = []

        def find_expired(connection: Connection) -> None:
            expired[:] = expired_users(connection, datetime.now(UTC))

        self.count += clear_ledger(self.kube, cluster, seconds, also=find_expired)
        if not role_of(cluster).must_be_fenced:  # A standby follows the accounts of its source.
            for user in expired:
                with self.errors.collect(cluster=cluster.name, what=f"expired login {user}"):
                    end_access(ClusterHandle(self.kube, cluster.name), user)
                    self.count += 1

    def delete_expired_clusters(self) -> None:
        found = self.found
        with self.errors.collect(what="expired clusters"):
            clusters = list(map(read_declarations(self.kube).apply, found.clusters))
            for cluster in due_deletions(clusters, found.at):
                with self.errors.collect(cluster=cluster.name, what="expired cluster"):
                    self.count += start_deletion(self.kube, cluster.name, cluster.uid, found.runs, found.at)

    def roll_back_journal(self) -> None:
        """Roll back the stale entries that remain in the lock journal, such as those of deleted clusters."""
        slow_runs = {lock.workflow for lock in self.slow_locks.values()}
        for entry in self.found.stale_entries:
            lock = entry.lock
            if lock.operation == scratch_cluster.NAME or lock.workflow in slow_runs:
                continue  # `remove_scratch_clusters` and `roll_back_slow_runs` handle these.
            with self.errors.collect(cluster=entry.cluster, workflow=lock.workflow, fault=lock.operation):
                # The entry is gone if `clean_clusters` has rolled the run back.
                if journal.find(self.kube, lock.workflow) is not None:
                    log("leftover-found", cluster=entry.cluster, workflow=lock.workflow, what="journal entry")
                    rollback.roll_back_entry(self.kube, entry)
                    self.count += 1

    def end_overdue_multi_primary(self) -> None:
        for cluster, mode in revert.overdue_clusters(self.found.clusters, self.found.phases, self.found.at):
            with self.errors.collect(cluster=cluster.name, workflow=mode.workflow, what="multi-primary mode"):
                # Read the annotation again, in case a user has left multi-primary mode or removed its time limit.
                current = self.kube.find_cluster(cluster.name)
                if current is not None and multi_primary.read(current) == mode:
                    log("leftover-found", cluster=cluster.name, workflow=mode.workflow, what="multi-primary mode")
                    revert.restore_single_primary(self.kube, current, mode)
                    self.count += 1

    def remove_scratch_clusters(self) -> None:
        owners = dict(scratch_cluster.orphans(self.found.clusters, self.found.phases, OVER))
        # The lock journal also lists scratch clusters that were deleted, which may have left volumes behind.
        for entry in self.found.stale_entries:
            if entry.lock.operation == scratch_cluster.NAME:
                owners[entry.cluster] = entry.lock.workflow
        for name, workflow in owners.items():
            with self.errors.collect(cluster=name, workflow=workflow, what="scratch cluster"):
                log("leftover-found", cluster=name, workflow=workflow, what="scratch cluster")
                self.count += scratch_cluster.remove(self.kube, name, workflow, seconds=SCRATCH_TIMEOUT)
                # A journal entry for any other operation is still needed to roll that operation back.
                if (left := journal.find(self.kube, workflow)) and left.lock.operation == scratch_cluster.NAME:
                    journal.remove(self.kube, workflow)

    def maintain_moves(self) -> None:
        for cluster in filter(readable_move, self.found.clusters):
            with self.errors.collect(cluster=cluster.name, what="move"):
                maintain(ClusterHandle(self.kube, cluster.name))

    def roll_back_slow_runs(self) -> None:
        for name, lock in self.slow_locks.items():
            with self.errors.collect(cluster=name, workflow=lock.workflow, fault=lock.operation):
                # The lock may have been released during the other cleanups.
                current = self.kube.find_cluster(name)
                if current is not None and cluster_lock.read_annotation(current) == lock:
                    self._roll_back(current, lock)

    def _roll_back(self, cluster: Cluster, lock: ClusterLock) -> None:
        log("leftover-found", cluster=cluster.name, workflow=lock.workflow, fault=lock.operation)
        rollback.roll_back(self.kube, cluster, lock)
        self.count += 1


def _prune_letters(
    kube: Kube, letters: list[dead_letters.DeadLetter], runs: list[Object], errors: ErrorCollector
) -> int:
    """Delete the dead letters of duplicates and those above the limits, and return the number that remain."""
    kept, dropped = Counter[bool](), 0
    for letter in sorted(letters, key=lambda item: (item.since, item.name), reverse=True):
        is_rejected = letter.is_rejected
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
            kube.patch("configmaps", dead_letters.DROPPED, patch, resource_version=Meta(counter).resource_version)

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
        running = sorted(name_of(pod) for pod in pods if Meta(pod).labels[WORKFLOW_LABEL] in workflows)
        if not running:
            return
    log("pods-still-running", pods=running, seconds=PODS_TIMEOUT, what="rolling back anyway")


def clear_ledger(
    kube: Kube, cluster: Cluster, seconds: float, also: Callable[[Connection], None] = lambda _: None
) -> int:
    """Delete the rows that finished runs left in the write ledger, and return the number of runs cleaned up.

    The ledger is the table that test clients write to. Rows marked to be kept are not deleted, and the table is dropped
    if it becomes empty. Work tables left by a finished `undo-transaction` run are dropped too.

    Args:
        seconds: Time to wait for a primary, which is required to read the ledger.
        also: Reads something else on the same connection, because finding the primary is the slow part.

    Raises:
        Unreachable: The API server does not respond.
    """

    def runs_with_rows(connection: Connection) -> list[str] | None:
        also(connection)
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
