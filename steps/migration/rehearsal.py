"""Creates a server's definitions on a scratch server, for the rehearsals of a move and of an upgrade."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from steps.backups.comparison.inventory import Inventory, read_inventory
from steps.backups.dump_format.metadata import RestorePlan, read_plan
from steps.backups.dump_format.source import FolderSource
from steps.backups.dump_format.source_settings import read_settings
from steps.backups.dumping.dump import DumpOptions, write_definitions
from steps.backups.loading import extensions
from steps.backups.loading.missing import MissingObject, read_missing
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.backups.restoring.primary import find_primary
from steps.backups.scratch import cluster as scratch_cluster
from steps.backups.scratch.likeness import copy_settings, copy_time_zones
from steps.backups.scratch.records import VerificationRequest, now
from steps.clients.mysql.connection import query
from steps.cluster.locks import journal
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.restores.state import read_restores
from steps.core.errors import StepError
from steps.core.log import log
from steps.migration.source import Schemas, SourceServer

START_SECONDS = 600


def dump_definitions(
    source: SourceServer, schemas: Schemas, dump: FolderSource, namespace: str
) -> tuple[RestorePlan, Inventory]:
    options = DumpOptions("rehearsal", "", namespace, "the source", schemas, frozenset(), 0)
    with source.snapshot(schemas, 1) as snapshot:
        write_definitions(dump.folder, snapshot, options)
        inventory = read_inventory(snapshot.control, schemas)
        settings = read_settings(snapshot.control)
        snapshot.unlock()
    return replace(read_plan(dump), settings=settings), inventory


@contextmanager
def scratch_server(cluster: ClusterHandle, workflow: str, version: str, mode: str) -> Iterator[Target]:
    """Start a server like the cluster's. If the step is killed, its retry or `reap` removes it.

    Args:
        mode: With "upgrade", `version` takes precedence over the version in the cluster's spec.
    """
    name = scratch_cluster.scratch_name(cluster.name, workflow)
    request = VerificationRequest(workflow, cluster.namespace, cluster.name, "", "", mode, now(), scratch=name)
    scratch_cluster.remove(cluster.kube, name, workflow)
    try:
        request = replace(request, server_version=version, timeout_seconds=START_SECONDS)
        scratch_cluster.start_scratch(cluster.kube, request, workflow)
        yield find_primary(ClusterHandle(cluster.kube, name))
    finally:
        try:
            scratch_cluster.remove(cluster.kube, name, workflow)
            journal.remove(cluster.kube, workflow)
        except StepError as error:
            log("warning-given", message=f"The CronWorkflow reap will remove the scratch cluster {name}. {error}")


def imitate_cluster(scratch: Target, primary: Target, source: SourceServer) -> None:
    with scratch.session() as copy, primary.session() as live, source.session() as original:
        scratch_cluster.stop_events(copy)
        query(copy, "SET GLOBAL innodb_flush_log_at_trx_commit = 0, GLOBAL sync_binlog = 0")
        extensions.install(copy, read_settings(live))
        copy_settings(live, copy)
        copy_time_zones(original, copy)


def load_definitions(scratch: Target, dump: FolderSource, plan: RestorePlan, name: str) -> list[MissingObject]:
    """Create the objects, and return those that MySQL has rejected."""
    restore_from(dump, scratch, name=name, only=[], keep_events_disabled=True, plan=plan)
    with scratch.session() as connection:
        missing = [item for restore in read_restores(connection) for item in read_missing(connection, restore.id)]
    return [item for item in missing if item.kind != "histogram"]
