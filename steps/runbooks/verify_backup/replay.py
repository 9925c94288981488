"""Replays the binlog archive into the scratch cluster, and measures the RPO."""

import time
from collections.abc import Mapping
from contextlib import closing
from dataclasses import replace
from functools import partial

from steps.backups.binlogs.archive.documents import iso
from steps.backups.binlogs.archive.layout import Extent, archives_of
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of, span_of
from steps.backups.binlogs.first_commit import first_commit
from steps.backups.binlogs.lineage import why_not_following
from steps.backups.binlogs.members import read_logs
from steps.backups.catalog.leases import read_lease
from steps.backups.catalog.listing import finished_backups
from steps.backups.catalog.model import Backup
from steps.backups.catalog.origin import cluster_of
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.source import stored_manifest
from steps.backups.loading.rows import Target
from steps.backups.physical.seeding.baseline import as_cloned, read_baseline
from steps.backups.restoring.primary import wait_for_primary
from steps.backups.scratch.records import ReplayResult, VerificationRequest, now
from steps.backups.scratch.recovery import ScratchRecovery
from steps.clients.mysql.connection import Credentials
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.state.topology import server_addresses
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.orchestration.verification.compare import CompareOptions, LiveCluster, SourceComparison, wait_for_archive
from steps.orchestration.verification.comparison_report import replay_problems
from steps.orchestration.verification.server_failure import server_failure, watching_server


def verify_replay(kube: Kube, request: VerificationRequest) -> ReplayResult:
    """Replay the binlog archive on the restored backup. A failed replay is a result, and not an error."""
    credentials = root_credentials(kube, kube.cluster(request.scratch))
    primary = wait_for_primary(ClusterHandle(kube, request.scratch, credentials))
    scratch = Target(primary, credentials, is_only_server=request.servers == 1)
    options = CompareOptions(server=request.compare_server, parallel=request.parallel, rate_limit=request.rate_limit)
    with closing(request.location.open()) as bucket, read_lease(bucket, request.backup, request.run, lingers=True):
        backup = next(
            (
                candidate
                for candidate in finished_backups(bucket, cluster_of(request.backup))
                if candidate.name == request.backup
            ),
            None,
        )
        if backup is None:
            raise StepError(f"Backup {request.backup} was deleted during its verification. Verify a different backup.")
        live = partial(_live_cluster, kube, backup.cluster)
        with watching_server(kube, request, now()) as check_server:
            found = check_archive(bucket, backup, scratch, live, options if request.compare == "source" else None)
            differences = found.comparison.differences if found.comparison else ()
            if problems := [*replay_problems(found), *map(str, differences)]:
                check_server(StepError(problems[0]))
    log("archive-verified", transactions=found.transactions, rpo_seconds=found.rpo_seconds, problem=found.problem)
    if result := found.comparison:
        log("source-compared", tables=result.tables, differences=len(result.differences), reason=result.reason)
    return found


def _live_cluster(kube: Kube, name: str) -> tuple[Mapping[str, str], Credentials]:
    return server_addresses(kube.servers(name)), root_credentials(kube, kube.cluster(name))


def check_archive(
    bucket: Bucket, backup: Backup, scratch: Target, live: LiveCluster, compare: CompareOptions | None
) -> ReplayResult:
    """Replay the binlog archive on a server to which `backup` was restored.

    If `compare` is given, the replay stops at a snapshot of the live cluster, and the server is compared with that
    snapshot.

    Raises:
        Temporary: S3 or the scratch cluster is unavailable. Calling this again resumes the replay.
        StepError: The scratch server has failed.
    """
    if backup.physical:
        # A clone's exact GTID set is known only once a server has recovered it.
        with scratch.session() as connection:
            backup = as_cloned(backup, read_baseline(connection))

    comparison = None
    try:
        extent = _find_history(bucket, backup, wait=compare is not None)
        if extent is None:
            note = (
                "No binlog archive can be replayed on this backup. That requires a backup without `include`, taken "
                "while archiving is enabled."
            )
            return ReplayResult(notes=(note,))
        if obstacle := _why_not_replayable(extent, backup):
            return obstacle
        # Measure the RPO before the replay, so that transactions committed during the replay are not reported as lost.
        rpo = _measure_rpo(extent, live)
        if rpo.problem:
            return rpo

        recovery = ScratchRecovery(extent.archive, backup, scratch)
        if compare:
            comparison = _new_comparison(bucket, extent, backup, scratch, live, compare)
            comparison.run(recovery.advance)
        # A comparison replays up to its snapshot. If there was none, the whole archive is replayed now.
        has_replayed = recovery.result.transactions is not None
        if not has_replayed:
            recovery.advance()
    except StepError as error:
        if server_failure(error):
            raise  # This failure says nothing about the archive, so it must not become the archive's verdict.
        found = ReplayResult(problem=f"The binlog archive cannot be replayed: {error}")
    else:
        notes = (*rpo.notes, *_archiver_notes(extent))
        found = replace(recovery.result, missing=rpo.missing, rpo_seconds=rpo.rpo_seconds, notes=notes)
    # The tables that were compared before a failure are reported too.
    return replace(found, comparison=comparison.result if comparison else None)


def _why_not_replayable(extent: Extent, backup: Backup) -> ReplayResult | None:
    """Return the result for an archive that does not continue a backup up to the present, or None if it does."""
    if fork := extent.archive.history.ended_by:
        return _forked(f"its history forked {fork}")
    span = span_of(backup, extent)
    if span is None:
        return _behind_backup(extent, backup)
    if span.gap:
        return ReplayResult(
            problem=f"The binlog archive has a gap after this backup: {span.gap} were purged before they "
            "were archived. Recovery to a later time needs a newer backup."
        )
    return None


def _new_comparison(
    bucket: Bucket, extent: Extent, backup: Backup, scratch: Target, live: LiveCluster, options: CompareOptions
) -> SourceComparison:
    manifest = stored_manifest(bucket, backup_prefix(backup.name))
    accounts = manifest.settings.operator_accounts
    # A dump keeps the types of the values in JSON documents only if it has recorded them. A clone always does.
    keeps_json_types = manifest.json_types or bool(manifest.physical)
    return SourceComparison(extent.archive, backup, scratch, live, options, accounts, keeps_json_types)


def _archiver_notes(extent: Extent) -> list[str]:
    if extent.status and extent.status.problem:
        return [f"The archiver reports: {extent.status.problem.rstrip('.')}."]
    return []


def _find_history(bucket: Bucket, backup: Backup, *, wait: bool) -> Extent | None:
    """Return the range of transactions in the binlog archive that continues from a backup.

    Return None if there is no such archive. If `wait` is true, first wait for the archive to catch up with the backup.
    """
    for archive in archives_of(bucket, backup.namespace, backup.cluster):
        extent = archive.extent() if belongs_to(backup, archive.history) else None
        if extent and gtids_of(backup).contains(extent.first.before):
            if wait and span_of(backup, extent) is None:
                wait_for_archive(archive, gtids_of(backup))
                return archive.extent()
            return extent
    return None


def _forked(reason: str) -> ReplayResult:
    return ReplayResult(
        problem=f"The binlog archive of this backup no longer follows the cluster: {reason}. Verify a newer backup."
    )


def _behind_backup(extent: Extent, backup: Backup) -> ReplayResult:
    """Return the replay result for a binlog archive that ends before the backup's snapshot.

    A backup that is younger than the archiver's maximum lag gets only a note. For an older backup, the result reports a
    problem.
    """
    ends = f"The binlog archive ends at {iso(extent.complete_until)}, before this backup"
    if extent.status and time.time() - backup.begin.timestamp() < extent.status.max_lag_seconds:
        return ReplayResult(notes=(f"{ends}, so there was nothing to replay yet.",))
    return ReplayResult(problem=f"{ends}. Run check-cluster to see why archive-binlogs has stopped.")


def _measure_rpo(extent: Extent, live: LiveCluster) -> ReplayResult:
    """Measure the RPO by comparing the binlog archive with the live cluster.

    `extent` is the range of transactions in the archive. The caller must read it just before this call.
    """
    try:
        addresses, credentials = live()
        logs = [server for server in read_logs(addresses, credentials) if server.group == extent.archive.history.group]
        if not any(server.online for server in logs):
            raise Temporary("no member of the source cluster is ONLINE")
        if reason := why_not_following(extent, logs, credentials):
            return _forked(reason)
    except StepError as error:
        return ReplayResult(notes=(f"The archive was not compared with the live cluster: {str(error).rstrip('.')}.",))
    member = max(logs, key=lambda server: (server.primary, server.online, len(server.executed)))
    missing = member.executed - extent.last.known
    if not missing:
        return ReplayResult(rpo_seconds=0.0)
    oldest = first_commit(member.address, credentials, extent.last.known) or extent.complete_until
    return ReplayResult(rpo_seconds=round(max((member.time - oldest).total_seconds(), 0.001), 3), missing=str(missing))
