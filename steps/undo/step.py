"""Step `drill-undo`: roll back what a run changed; the exit handler of every drill, and safe to run at any time."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, TypeVar

from steps.declare import step, target_options
from steps.drills import options
from steps.errors import StepError
from steps.log import log
from steps.options import workflow as workflow_option

if TYPE_CHECKING:
    from collections.abc import Callable, Collection

    from steps.kube.client import Kube, Object
    from steps.locks.cluster_lock import ClusterLock
    from steps.locks.journal import Entry

T = TypeVar("T")

PRIMARY_TIMEOUT = 60.0
"""How long to wait for a primary, to clear the ledger: a drill may have ended in the middle of a failover."""


@step("drill-undo")
@target_options
@workflow_option
@options.keep_ledger
def drill_undo(namespace: str, cluster: str, workflow: str, keep_ledger: bool) -> None:
    """Roll back what this workflow changed, and release its lock of the cluster. Another workflow's lock stays."""
    from steps.kube.client import connect
    from steps.locks import cluster_lock, journal, multi_primary

    kube = connect(namespace)
    resource = kube.find("innodbclusters", cluster)
    lock = None if resource is None else cluster_lock.read_annotation(resource)
    if lock is not None and lock.workflow != workflow:
        log("undo-skipped", why=f"workflow {lock.workflow!r} holds the lock of the cluster")
    elif resource is not None and lock is not None:
        undo(kube, resource, lock)
    if (entry := journal.find(kube, workflow)) is not None:
        undo_entry(kube, entry)
    if resource is None:
        log("cluster-missing", why=f"there is no cluster {cluster}, so nothing of it has to be rolled back")
    elif not keep_ledger and (lock is None or lock.workflow == workflow):  # else another run may be writing
        # In multi-primary mode no drill begins, and there is no single primary to wait for.
        seconds = 0.0 if multi_primary.read(resource) is not None else PRIMARY_TIMEOUT
        clear_ledger(kube, resource, {workflow}, seconds=seconds)


def undo(kube: Kube, cluster: Object, lock: ClusterLock) -> None:
    """Roll back what the holder of a lock changed, then release the lock."""
    from steps.locks import cluster_lock

    name = str(cluster["metadata"]["name"])
    _roll_back(kube, name, lock)
    cluster_lock.release(kube, name, lock.workflow)
    log("lock-released", cluster=name, workflow=lock.workflow)


def undo_entry(kube: Kube, entry: Entry) -> None:
    """Roll back a run from its journal entry, even where its cluster is gone, then remove the entry."""
    from steps.locks import journal

    _roll_back(kube, entry.cluster, entry.lock)
    journal.remove(kube, entry.lock.workflow)
    log("journal-entry-removed", cluster=entry.cluster, workflow=entry.lock.workflow)


def _roll_back(kube: Kube, name: str, lock: ClusterLock) -> None:
    """Roll back what a run changed outside the cluster, and inside it where it still exists."""
    from steps.faults.fault import FaultContext
    from steps.faults.registry import FAULTS
    from steps.mysql.connection import Credentials
    from steps.node_drain_drill import fault as drain
    from steps.set_config import undo as settings_undo
    from steps.upgrade_cluster import rollback

    if lock.fault == drain.NAME:
        for change in drain.uncordon_all(kube, lock.workflow):
            log("change-undone", what=change)
    if lock.fault == settings_undo.NAME:
        settings_undo.undo_from_lock(kube, name, lock)
    if lock.fault == rollback.NAME:
        rollback.rollback_from_lock(kube, name, lock)
    if (fault := FAULTS.get(lock.fault)) is not None:
        # No fault is rolled back by SQL: it ends also where the cluster or its Secret is gone.
        no_credentials = Credentials("", "")
        for change in fault.undo(FaultContext(kube, name, no_credentials, lock.workflow), lock.previous_state):
            log("change-undone", what=change)


def clear_ledger(kube: Kube, cluster: Object, runs: Collection[str], *, seconds: float = 0.0) -> list[str]:
    """Delete the rows of `runs` from a cluster's ledger, and the ledger once it is empty; return those that had some.

    A cluster that cannot be written to now is skipped: the rows are harmless, and `reap` tries again. If the
    members disagree about the rows, they are kept as evidence.

    Args:
        kube: of the cluster's namespace.
        cluster: whose ledger.
        runs: whose rows.
        seconds: how long to wait for a primary: the drill may just have killed it.

    Raises:
        Unreachable: the API server does not answer.
    """
    from steps.mysql.connection import root_credentials
    from steps.workload.verification import clear_unless_diverged

    name = str(cluster["metadata"]["name"])

    def clear(primary: Any) -> list[str]:
        return clear_unless_diverged(kube, name, root_credentials(kube, cluster), primary, runs)

    cleared = on_primary(kube, cluster, clear, seconds) or []
    if cleared:
        log("ledger-cleared", cluster=name, runs=cleared)
    return cleared


def on_primary(kube: Kube, cluster: Object, action: Callable[[Any], T], seconds: float) -> T | None:
    """Run an action on a cluster's primary and return its result; where it fails, log that and return None.

    Args:
        kube: of the cluster's namespace.
        cluster: whose primary.
        action: called with a connection.
        seconds: how long a temporary failure is retried.

    Raises:
        Unreachable: the API server does not answer.
    """
    from steps.kube.errors import Unreachable
    from steps.kube.retry import retry_temporary
    from steps.mysql.connection import root_credentials
    from steps.mysql.primary import primary_session

    name = str(cluster["metadata"]["name"])

    def attempt() -> T:
        # Without any pod of a server there is no primary to wait for.
        if not kube.servers(name):
            raise StepError(f"cluster {name} has no server pods now")
        with primary_session(kube, name, root_credentials(kube, cluster)) as connection:
            return action(connection)

    try:
        return retry_temporary(attempt, seconds)
    except Unreachable:
        raise
    except StepError as error:
        log("ledger-not-cleared", cluster=name, why=str(error))
        return None
