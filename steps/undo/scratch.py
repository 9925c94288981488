"""Creates the scratch cluster on which an undo derives cascades, and removes it afterwards."""

from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import contextmanager

from steps.backups.catalog.model import Backup
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.primary import find_primary
from steps.backups.scratch import cluster as scratch_cluster
from steps.backups.scratch.load import provide_server, scratch_request
from steps.clients.s3.bucket import Bucket
from steps.cluster.locks import journal
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.termination import fail_on_sigterm
from steps.undo.request import Scratch


@contextmanager
def scratch_on_demand(cluster: ClusterHandle, bucket: Bucket, workflow: str) -> Iterator[Scratch]:
    """Yield the means to restore a backup on a scratch server. If the step is killed, `reap` removes that server."""
    name, is_used = scratch_cluster.scratch_name(cluster.name, workflow), False
    background = ThreadPoolExecutor(1)
    removals: list[Future[bool]] = []

    def restore(backup: Backup, part: RestorePlan | None) -> Target:
        nonlocal is_used
        is_used = True
        source = S3Source(bucket, backup_prefix(backup.name))
        with fail_on_sigterm():
            wait(removals)
            # The data of an earlier attempt cannot be used, because it may have passed the first transaction.
            scratch_cluster.remove(cluster.kube, name, workflow)
            request = scratch_request(cluster, workflow, backup, source)
            provide_server(cluster.kube, request, workflow, (source, part) if part else None)
            return find_primary(ClusterHandle(cluster.kube, name))

    def release() -> None:
        removals.append(background.submit(scratch_cluster.remove, cluster.kube, name, workflow))

    try:
        yield Scratch(bucket, cluster.namespace, restore, release)
    finally:
        # The removal below completes one that has failed in the background, and reports its error.
        background.shutdown()
        if is_used:
            _remove(cluster.kube, name, workflow)


def _remove(kube: Kube, name: str, workflow: str) -> None:
    try:
        scratch_cluster.remove(kube, name, workflow)
        # The entry of a step that holds the cluster lock is removed together with that lock.
        if (entry := journal.find(kube, workflow)) and entry.lock.operation == scratch_cluster.NAME:
            journal.remove(kube, workflow)
    except StepError as error:
        log("warning-given", message=f"The CronWorkflow reap will remove the scratch cluster {name}. {error}")
