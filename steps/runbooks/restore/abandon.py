"""Abandons unfinished restores, so that the cluster can be backed up again. Live data is not changed."""

from steps.backups.loading import state as restore_state
from steps.backups.loading.rows import Target
from steps.backups.loading.temporary_settings import put_back
from steps.backups.restoring.load import LOCK_SECONDS
from steps.backups.restoring.stored_request import ANNOTATION
from steps.backups.restoring.unfinished import (
    CLONED_ANNOTATION,
    FINISHED_ANNOTATION,
    UnfinishedRestore,
    read_unfinished,
)
from steps.backups.swap.replace import discard
from steps.clients.mysql.connection import Connection, query
from steps.cluster.model.client import CLUSTERS
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.cluster.state.restores import recovery as recovery_state
from steps.cluster.state.restores.scope import read_existing_objects
from steps.cluster.state.restores.state import (
    ENDED_PHASES,
    IN_PLACE,
    LOCK,
    REPLACE_PHASES,
    ROLLED_BACK,
    SCHEMA,
    read_restores,
)
from steps.core.errors import Refused
from steps.core.log import log
from steps.orchestration.frame.plan import Plan
from steps.sql_import import in_place


def abandon_restores(cluster: ClusterHandle, target: Target, backup: str, *, dry_run: bool) -> str:  # noqa: C901
    """End the unfinished restores of `backup`, or all of them if it is ``latest``. Return a summary.

    Staging schemas are dropped, and temporary server settings are reverted.

    Raises:
        Refused: The cluster has unfinished restores, but only of other backups.
        Temporary: A restore is still running.
    """
    resource = cluster.read()
    with target.session() as connection:
        for lock in () if dry_run else (recovery_state.LOCK, LOCK):
            busy = f"A restore is still running on {cluster}. Stop it before you abandon it."
            target.take_lock(connection, lock, LOCK_SECONDS, busy)
        if not (found := _selected(connection, resource, backup)):
            return f"{cluster} has no unfinished restore."
        names = ", ".join(item.backup for item in found)
        if dry_run:
            return f"Abandon the restore of {names}, and keep the data of {cluster} as it is."
        records = [item.record for item in found if item.record]
        recovery = recovery_state.read_recovery(connection)
        if not records:
            # A recovery includes the load of its backup.
            records = [
                record
                for record in read_restores(connection)
                if record.phase not in ENDED_PHASES and _name(record.backup) == found[0].backup
            ]
        for record in records:
            with restore_state.local_infile(connection, record):
                pass  # The context manager disables `local_infile` on exit, in case a killed load left it enabled.
            staged = record.phase in REPLACE_PHASES
            if staged and not restore_state.is_swapped(record, read_existing_objects(connection)):
                discard(connection, target, record)
            elif record.phase == IN_PLACE:
                in_place.remove_temporary_objects(connection, record)
            restore_state.save_value(connection, record, "failure", "Abandoned.")
            restore_state.enter_phase(connection, record, ROLLED_BACK)
        if recovery and not recovery.done:
            put_back(target, recovery)
            query(connection, f"DELETE FROM {SCHEMA}.recovery")
    annotations = resource.annotations
    if CLONED_ANNOTATION in annotations and FINISHED_ANNOTATION not in annotations:
        cluster.kube.annotate(CLUSTERS, cluster.name, {FINISHED_ANNOTATION: "abandoned"})
    if ANNOTATION in annotations:
        cluster.kube.annotate(CLUSTERS, cluster.name, {ANNOTATION: None})
    summary = f"The restore of {names} was abandoned."
    if any(item.partial_data for item in found):
        log("warning-given", message=f"{summary} The next backup will copy the data of {cluster}, which is incomplete.")
    return summary


def plan_abandon(cluster: ClusterHandle, target: Target, backup: str) -> Plan[None]:
    """Return what `abandon_restores` would do."""
    with target.session() as connection:
        found = _selected(connection, cluster.read(), backup)
    scope = [f"abandon the restore of {item.backup}" for item in found]
    scope += [f"keep the incomplete data of {item.backup}" for item in found if item.partial_data]
    return Plan(actions=[abandon_restores(cluster, target, backup, dry_run=True)], scope=scope)


def _selected(connection: Connection, resource: Cluster, backup: str) -> list[UnfinishedRestore]:
    unfinished = read_unfinished(connection, resource)
    found = [item for item in unfinished if backup in ("latest", item.backup, _name(item.backup))]
    if unfinished and not found:
        raise Refused.because([f"the unfinished restore is of {unfinished[0].backup}. Set backup to that value"])
    return found


def _name(place: str) -> str:
    return place.rstrip("/").rpartition("/")[2]
