"""Removes the temporary resources of a table recovery.

The exit handler calls this. If the workflow was terminated, which skips the exit handler, `reap` calls it instead.
"""

from __future__ import annotations

from contextlib import closing

from steps.backups.dump_format.metadata import read_plan
from steps.backups.loading import state as restore_state
from steps.backups.loading.load import LOCK_SECONDS, restore_from
from steps.backups.loading.primary import wait_for_primary
from steps.backups.loading.rows import Target
from steps.backups.scratch import cluster as scratch_cluster
from steps.backups.swap.replace import Hooks, discard
from steps.clients.mysql.connection import query, quoted
from steps.clients.s3.bucket import Bucket
from steps.cluster import client
from steps.cluster.client import Kube
from steps.cluster.credentials import root_credentials
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.locks.record import ClusterLock
from steps.cluster.options import RunOptions
from steps.cluster.restores.scope import read_existing_objects
from steps.cluster.restores.state import ENDED_PHASES, LOCK, REPLACE_PHASES, ROLLED_BACK, Restore, read_restores
from steps.core.declare import step
from steps.core.errors import Temporary
from steps.core.log import log
from steps.runbooks.recover_table import cleanup
from steps.runbooks.recover_table.transfer import TemporaryDump

REAP_SECONDS = 60.0
"""Timeout for each wait when the `reap` job runs this cleanup.

It is short because `reap` has other work, and retries the cleanup in its next run.
"""


@step("recover-remove")
def recover_remove(options: RunOptions) -> None:
    """Remove this run's scratch cluster, temporary dump and unfinished copies, and release its cluster lock."""
    cluster, workflow = options.cluster, options.workflow
    kube = client.connect(options.namespace)
    if journal.find(kube, workflow) or kube.find_cluster(scratch_cluster.scratch_name(cluster, workflow)):
        clean_up(kube, cluster, workflow)
        cluster_lock.release(kube, cluster, workflow)


def clean_up(kube: Kube, cluster: str, workflow: str, seconds: float = scratch_cluster.REMOVE_SECONDS) -> None:
    """Clean up after a recover-table run.

    The scratch cluster is removed even if the live cluster or the bucket is unavailable.
    """
    try:
        with closing(Bucket.from_environment()) as bucket:
            dump = TemporaryDump(bucket, kube.namespace, workflow)
            # If the temporary dump is incomplete, nothing was loaded into the live cluster, so skip its cleanup.
            if dump.is_complete() and (resource := kube.find_cluster(cluster)):
                credentials = root_credentials(kube, resource)
                settle(Target(wait_for_primary(kube, cluster, credentials, seconds), credentials), dump)
            dump.delete()
    finally:
        scratch_cluster.remove(kube, scratch_cluster.scratch_name(cluster, workflow), workflow, seconds)


def settle(live: Target, dump: TemporaryDump) -> None:
    """Drop the partly loaded tables of an interrupted run. If the run already swapped them in, finish the swap."""
    with live.session() as connection:

        def unfinished() -> list[Restore]:
            return [
                state
                for state in read_restores(connection)
                if state.workflow.startswith(f"{dump.workflow}/") and state.phase not in ENDED_PHASES
            ]

        if unfinished() and not query(connection, "SELECT GET_LOCK(%s, %s)", [LOCK, LOCK_SECONDS])[0][0]:
            raise Temporary("A restore is still running on the cluster. The cleanup will be retried later.")
        swapped = []
        for state in unfinished():
            with restore_state.local_infile(connection, state):
                pass  # The context manager disables `local_infile` on exit, in case a killed load left it enabled.
            if restore_state.is_swapped(state, read_existing_objects(connection)):
                swapped.append(state)
                continue
            if state.phase in REPLACE_PHASES:
                discard(connection, live, state)
            else:
                for schema in sorted({schema for schema, _ in state.scope.tables}):
                    query(connection, f"DROP SCHEMA IF EXISTS {quoted(schema)}")
                    log("change-undone", what=f"dropped the unfinished schema {schema}")
            restore_state.enter_phase(connection, state, ROLLED_BACK)
        query(connection, "DO RELEASE_LOCK(%s)", [LOCK])
    for state in swapped:
        plan = read_plan(dump.source, tables=sorted(state.scope.tables))
        restore_from(
            dump.source,
            live,
            name=state.backup,
            only=[],
            replace=True,
            workflow=state.workflow,
            plan=plan,
            hooks=Hooks(),
        )
        log(
            "warning-given",
            message=f"{dump.workflow} was interrupted after it replaced {state.scope}. The swap is now finished.",
        )


def remove_recovery(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    cleanup.clean_up(kube, cluster, lock.workflow, seconds=cleanup.REAP_SECONDS)
