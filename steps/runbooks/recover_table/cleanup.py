"""Removes the temporary resources of a table recovery.

The exit handler calls this. If the workflow was terminated, which skips the exit handler, `reap` calls it instead.
"""

from collections.abc import Callable
from contextlib import closing
from dataclasses import replace

from steps.backups.dump_format.metadata import read_plan
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.backups.restoring.primary import wait_for_primary
from steps.backups.scratch import cluster as scratch_cluster
from steps.backups.swap.replace import Hooks
from steps.clients.s3.bucket import Bucket
from steps.cluster.locks import cluster_lock, journal
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model import client
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.options import RunOptions
from steps.core.declare import step
from steps.core.log import log
from steps.runbooks.recover_table.interruptions import drop_unfinished, had_local_dump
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
    handle = ClusterHandle(kube, cluster)
    if journal.find(kube, workflow) or kube.find_cluster(scratch_cluster.scratch_name(cluster, workflow)):
        clean_up(handle, workflow)
        cluster_lock.release(handle, workflow)


def clean_up(cluster: ClusterHandle, workflow: str, seconds: float = scratch_cluster.REMOVE_SECONDS) -> None:
    """Clean up after a recover-table run.

    The scratch cluster is removed even if the live cluster or the bucket is unavailable, unless it has the only copy of
    the definitions that an interrupted swap needs.
    """

    def primary(name: str) -> Target:
        handle = ClusterHandle(cluster.kube, name)
        return Target(wait_for_primary(handle, seconds), handle.credentials)

    scratch = scratch_cluster.scratch_name(cluster.name, workflow)
    needs_scratch = had_local_dump(cluster.kube, scratch)
    try:
        with closing(Bucket.from_environment()) as bucket:
            dump = TemporaryDump(bucket, cluster.namespace, workflow)
            may_have_loaded = needs_scratch or dump.is_complete()
            if may_have_loaded and cluster.find():
                settle(primary(cluster.name), dump, lambda: primary(scratch))
            needs_scratch = False
            dump.delete()
    finally:
        if not needs_scratch:
            scratch_cluster.remove(cluster.kube, scratch, workflow, seconds)


def settle(live: Target, dump: TemporaryDump, find_scratch: Callable[[], Target] | None = None) -> None:
    """Drop the partly loaded tables of an interrupted run. If the run already swapped them in, finish the swap.

    Args:
        find_scratch: Returns the scratch server, from which a lost dump is written again.
    """
    for state in drop_unfinished(live, dump.workflow):
        if find_scratch and not dump.is_complete():
            dump.write_names(find_scratch(), sorted(state.scope.tables))
        plan = read_plan(dump.source, tables=sorted(state.scope.tables))
        restore_from(
            dump.source,
            live,
            name=state.backup,
            only=[],
            replace=True,
            workflow=state.workflow,
            plan=replace(plan, fingerprint=state.fingerprint),
            hooks=Hooks(),
        )
        log(
            "warning-given",
            message=f"{dump.workflow} was interrupted after it replaced {state.scope}. The swap is now finished.",
        )


def remove_recovery(kube: Kube, cluster: str, lock: ClusterLock) -> None:
    clean_up(ClusterHandle(kube, cluster), lock.workflow, seconds=REAP_SECONDS)
