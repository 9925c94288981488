"""Step `verify-replay`: replay the binlog archive into the scratch cluster, and measure what it lacks (RPO)."""

from __future__ import annotations

import time
from collections.abc import Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path

from steps.archive_binlogs.lineage import why_not_following
from steps.archive_binlogs.members import read_logs
from steps.binlogs.archive import Extent, archives_of
from steps.binlogs.documents import iso
from steps.binlogs.spans import belongs_to, gtids_of, span_of
from steps.binlogs.stream import follow
from steps.declare import artifact, input_file, option, outputs_folder, step
from steps.dumps.catalog import Backup, finished_backups
from steps.dumps.leases import read_lease
from steps.errors import StepError, Temporary
from steps.kube import client
from steps.kube.client import Kube
from steps.log import log
from steps.mysql.connection import Credentials, root_credentials
from steps.mysql.gtid import GtidSet
from steps.mysql.topology import server_addresses
from steps.parameters import NAMESPACE_NAME
from steps.restore.rows import Target
from steps.restore.step import wait_for_primary
from steps.s3.bucket import Bucket
from steps.verify_backup.compare import CompareOptions, LiveCluster, SourceComparison, wait_for_archive
from steps.verify_backup.record import ORDER, REPLAY, ReplayResult, VerificationRequest, dump_record, load_record
from steps.verify_backup.recovery import ScratchRecovery


@dataclass(frozen=True)
class VerifyReplayOutputs:
    """What was found."""

    replay: Path = artifact("How far the binlog archive leads, what it lacks, and the comparison.", REPLAY)


@step("verify-replay")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the scratch cluster.")
@input_file("--order", ORDER, "The order of verify-prepare.")
def verify_replay(namespace: str, order: Path) -> VerifyReplayOutputs:
    """Replay the binlog archive on top of the restored backup. An archive that fails is a result, not an error."""
    given = load_record(VerificationRequest, order)
    kube = client.connect(namespace)
    credentials = root_credentials(kube, kube.cluster(given.scratch))
    scratch = Target(wait_for_primary(kube, given.scratch, credentials), credentials)
    options = CompareOptions(server=given.compare_server, parallel=given.parallel, rate_limit=given.rate_limit)
    with closing(Bucket.from_environment()) as bucket, read_lease(bucket, given.backup, given.run, lingers=True):
        backup = next((one for one in finished_backups(bucket) if one.name == given.backup), None)
        if backup is None:
            raise StepError(f"Backup {given.backup} was removed during its verification: verify another one.")
        live = partial(_live_cluster, kube, backup.cluster)
        found = check_archive(bucket, backup, scratch, live, options if given.compare == "source" else None)
    log("archive-verified", transactions=found.transactions, rpo_seconds=found.rpo_seconds, problem=found.problem)
    if result := found.comparison:
        log("source-compared", tables=result.tables, differences=len(result.differences), reason=result.reason)
    path = outputs_folder() / REPLAY
    path.write_bytes(dump_record(found))
    return VerifyReplayOutputs(path)


def _live_cluster(kube: Kube, name: str) -> tuple[Mapping[str, str], Credentials]:
    return server_addresses(kube.servers(name)), root_credentials(kube, kube.cluster(name))


def check_archive(
    bucket: Bucket, backup: Backup, scratch: Target, live: LiveCluster, compare: CompareOptions | None = None
) -> ReplayResult:
    """Replay the archive that continues a backup into a server that holds that backup.

    With `compare`, the replay ends at a snapshot of the live cluster, and the two are compared.

    Raises:
        Temporary: S3 or the scratch cluster went away; calling this again goes on.
    """
    comparison = None
    try:
        if (extent := _find_history(bucket, backup, wait=compare is not None)) is None:
            note = "No binlog archive continues this backup: that takes a backup without include, made while it is on."
            return ReplayResult(notes=(note,))
        if fork := extent.archive.history.ended_by:
            return _forked(f"its history forked {fork}")
        span = span_of(backup, extent)
        if span is None:
            return _behind_backup(extent, backup)
        if span.gap:
            return ReplayResult(
                problem=f"The binlog archive has a gap after this backup: {span.gap} were purged before they were "
                "archived. Later moments need a newer backup."
            )
        rpo = _measure_rpo(extent, live)  # first: what is committed during the replay is no loss
        if rpo.problem:
            return rpo
        recovery = ScratchRecovery(extent.archive, backup, scratch)
        if compare:
            comparison = SourceComparison(extent.archive, backup, scratch, live, compare)
            comparison.run(recovery.advance)
        if recovery.result.transactions is None:
            recovery.advance()
    except Temporary:
        raise
    except StepError as error:
        found = ReplayResult(problem=f"The binlog archive does not replay: {error}")
    else:
        found = replace(recovery.result, missing=rpo.missing, rpo_seconds=rpo.rpo_seconds, notes=rpo.notes)
        if extent.status and extent.status.problem:
            found = replace(found, notes=(*found.notes, f"The archiver reports: {extent.status.problem.rstrip('.')}."))
    return replace(found, comparison=comparison.result if comparison else None)


def _find_history(bucket: Bucket, backup: Backup, *, wait: bool) -> Extent | None:
    """Return the history that continues a backup; with `wait`, after giving it time to reach a new backup."""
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
    """Judge an archive that has not reached the backup: that is in order only within the archiver's allowed lag."""
    ends = f"The binlog archive ends at {iso(extent.complete_until)}, before this backup"
    if extent.status and time.time() - backup.begin.timestamp() < extent.status.max_lag_seconds:
        return ReplayResult(notes=(f"{ends}, so there was nothing to replay yet.",))
    return ReplayResult(problem=f"{ends}: run check-cluster to see why archive-binlogs has stopped.")


def _measure_rpo(extent: Extent, live: LiveCluster) -> ReplayResult:
    """Compare an extent that was just read with the live cluster."""
    try:
        addresses, credentials = live()
        logs = [one for one in read_logs(addresses, credentials) if one.group == extent.archive.history.group]
        if not any(one.online for one in logs):
            raise Temporary("no member of the cluster that wrote it is ONLINE")
        if reason := why_not_following(extent, logs, credentials):
            return _forked(reason)
    except StepError as error:
        return ReplayResult(notes=(f"The archive was not compared with the live cluster: {str(error).rstrip('.')}.",))
    member = max(logs, key=lambda one: (one.primary, one.online, len(one.executed)))
    missing = member.executed - extent.last.known
    if not missing:
        return ReplayResult(rpo_seconds=0.0)
    oldest = _first_commit(member.address, credentials, extent.last.known) or extent.complete_until
    return ReplayResult(rpo_seconds=round(max((member.time - oldest).total_seconds(), 0.001), 3), missing=str(missing))


def _first_commit(address: str, credentials: Credentials, known: GtidSet) -> datetime | None:
    """Return when the first transaction beyond `known` was committed; None if the member cannot send it."""
    with suppress(StepError), follow(address, credentials, known) as stream:
        return next(stream.reader.transactions()).committed
    return None
