"""Step `verify-replay`: replay the binlog archive into the scratch cluster, and measure what it lacks (RPO)."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial
from pathlib import Path

from steps.archive_binlogs.lineage import why_not_following
from steps.archive_binlogs.members import read_logs
from steps.binlogs.archive import Extent, archives_of
from steps.binlogs.documents import iso
from steps.binlogs.plan import RecoveryPlan, RecoveryTarget, plan_recovery
from steps.binlogs.replay import replay
from steps.binlogs.spans import belongs_to, gtids_of, span_of
from steps.binlogs.stream import follow
from steps.declare import artifact, input_file, option, outputs_folder, step
from steps.dumps.catalog import Backup, finished_backups
from steps.dumps.encryption import Keyring
from steps.dumps.leases import read_lease
from steps.errors import StepError, Temporary
from steps.kube import client
from steps.kube.client import Kube
from steps.log import log
from steps.mysql.connection import Credentials, query, root_credentials
from steps.mysql.gtid import GtidSet
from steps.mysql.topology import server_addresses
from steps.parameters import NAMESPACE_NAME
from steps.restore.recovery import SETTINGS
from steps.restore.replay_settings import replay_on_scratch
from steps.restore.rows import Target
from steps.restore.step import wait_for_primary
from steps.s3.bucket import Bucket
from steps.verify_backup.record import ORDER, REPLAY, ReplayResult, VerificationRequest, dump_record, load_record

LiveCluster = Callable[[], tuple[Mapping[str, str], Credentials]]
"""Returns the addresses of the live cluster's servers by pod, and its administrator."""


@dataclass(frozen=True)
class VerifyReplayOutputs:
    """What was found."""

    replay: Path = artifact("How far the binlog archive leads, and what it lacks.", REPLAY)


@step("verify-replay")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the scratch cluster.")
@input_file("--order", ORDER, "The order of verify-prepare.")
def verify_replay(namespace: str, order: Path) -> VerifyReplayOutputs:
    """Replay the binlog archive on top of the restored backup. An archive that fails is a result, not an error."""
    given = load_record(VerificationRequest, order)
    kube = client.connect(namespace)
    credentials = root_credentials(kube, kube.cluster(given.scratch))
    scratch = Target(wait_for_primary(kube, given.scratch, credentials), credentials)
    with closing(Bucket.from_environment()) as bucket, read_lease(bucket, given.backup, given.run, lingers=True):
        backup = next((one for one in finished_backups(bucket) if one.name == given.backup), None)
        if backup is None:
            raise StepError(f"Backup {given.backup} was removed during its verification: verify another one.")
        found = check_archive(bucket, backup, scratch, partial(_live_cluster, kube, backup.cluster))
    log("archive-verified", transactions=found.transactions, rpo_seconds=found.rpo_seconds, problem=found.problem)
    path = outputs_folder() / REPLAY
    path.write_bytes(dump_record(found))
    return VerifyReplayOutputs(path)


def _live_cluster(kube: Kube, name: str) -> tuple[Mapping[str, str], Credentials]:
    return server_addresses(kube.servers(name)), root_credentials(kube, kube.cluster(name))


def check_archive(bucket: Bucket, backup: Backup, scratch: Target, live: LiveCluster) -> ReplayResult:
    """Replay the archive that continues a backup into a server that holds that backup.

    Raises:
        Temporary: S3 or the scratch cluster went away; calling this again goes on.
    """
    try:
        for archive in archives_of(bucket, backup.namespace, backup.cluster):
            extent = archive.extent() if belongs_to(backup, archive.history) else None
            if extent and gtids_of(backup).contains(extent.first.before):
                return _check_history(extent, backup, scratch, live)
    except Temporary:
        raise
    except StepError as error:
        return ReplayResult(problem=f"The binlog archive does not replay: {error}")
    return ReplayResult(
        notes=("No binlog archive continues this backup: that takes a backup without include, made while it is on.",)
    )


def _check_history(extent: Extent, backup: Backup, scratch: Target, live: LiveCluster) -> ReplayResult:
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
    found = _measure_rpo(extent, live)  # first: what is committed during the replay is no loss
    if found.problem:
        return found
    started, keyring = time.monotonic(), Keyring.read(os.environ)
    plan = plan_recovery(extent.archive.bucket, [backup], RecoveryTarget(), keyring, [extent.archive])
    notes = _apply(plan, scratch, keyring)
    if extent.status and extent.status.problem:
        notes.append(f"The archiver reports: {extent.status.problem.rstrip('.')}.")
    return replace(
        found,
        transactions=len(plan.gtids),
        last_gtid=str(plan.last.gtid) if plan.last else "",
        last_committed=iso(plan.last.time) if plan.last else "",
        seconds=round(time.monotonic() - started, 3),
        notes=(*found.notes, *notes),
    )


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


def _apply(plan: RecoveryPlan, scratch: Target, keyring: Keyring | None) -> list[str]:
    """Replay a plan with the settings of a recovery; return notes on what was left out."""
    workers = "replica_parallel_workers"
    with scratch.session() as connection:
        query(connection, f"SET GLOBAL {workers} = %s", [SETTINGS[workers]])
        query(connection, "SET GLOBAL group_replication_transaction_size_limit = 0")
    withheld = replay_on_scratch(scratch, partial(replay, scratch.host, scratch.credentials, plan, keyring))
    return [
        f"A recovery leaves out {gtid}: it changes {', '.join(users)} together with one of the cluster's own accounts."
        for gtid, users in withheld.items()
        if users
    ]
