"""Finds a cluster's history, or begins one, and ends one after a fork."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import takewhile

from steps.archive_binlogs.commits import latest_commit
from steps.archive_binlogs.lineage import compare_backup, snapshot_deadline
from steps.archive_binlogs.members import MemberLog
from steps.binlogs.archive import Archive, Extent, archives_of, read_archive
from steps.binlogs.documents import FOLDER, DamagedArchive, Fork, History, Piece
from steps.binlogs.spans import belongs_to, gtids_of
from steps.dumps.catalog import Backup, finished_backups, parse_time
from steps.kube.client import Object
from steps.log import log
from steps.mysql.connection import Credentials
from steps.s3.bucket import Bucket, ObjectExists


def history_of(cluster: Object, group: str, administrator: str) -> History:
    """Return the first history of an InnoDBCluster and its group; a new one of either has another."""
    metadata = cluster["metadata"]
    created = parse_time(metadata["creationTimestamp"])
    digest = hashlib.sha256(f"{metadata['uid']} {group}".encode()).hexdigest()
    return History(
        namespace=metadata["namespace"],
        cluster=metadata["name"],
        id=f"{created:%Y%m%d-%H%M%S}-{digest[:8]}",
        group=group,
        created=created,
        administrator=administrator,
    )


def open_history(
    bucket: Bucket,
    history: History,
    logs: Sequence[MemberLog],
    restored: str = "",
    credentials: Credentials | None = None,
) -> Archive:
    """Return the archive of a cluster's current history, and begin one if there is none or a fork has ended it.

    A new history begins at the newest backup that the members can continue, else now.

    Args:
        bucket: the bucket.
        history: from `history_of`.
        logs: of the ONLINE members, at least one.
        restored: the name of the backup that the cluster was restored from, if any.
        credentials: an account that may read the binary log. Without it, backups are judged by their GTIDs alone.
    """
    previous = next((one for one in archives_of(bucket, history.namespace, history.cluster) if _is(one, history)), None)
    if previous and not previous.history.ended_by:
        return previous
    backups = finished_backups(bucket)
    member = max(logs, key=lambda one: (one.primary, len(one.executed)))
    if previous and (fork := previous.history.ended_by):
        history = _successor(previous.history, fork, history.administrator)
    else:
        origin = next((backup for backup in backups if backup.name == restored), None)
        history = replace(history, parent=_parent(bucket, history, member, origin))
    own = [backup for backup in backups if belongs_to(backup, history)]
    start = next((one for one in own if _can_continue(one, history, member, logs, credentials)), None)
    known, newest = (gtids_of(start), start.begin) if start else (member.executed, member.time)
    if history.begun_by:
        history = replace(history, created=max(history.created, newest.replace(microsecond=0)))
    # The archiver checks the backups that are ahead of it. Those that are not, and were passed over, are excluded here.
    passed = [one for one in takewhile(lambda one: one is not start, own) if gtids_of(one) == known]
    if credentials and member.primary:
        foreign = (one.name for one in passed if compare_backup(member, credentials, one).difference)
        history = replace(history, foreign_backups=tuple(foreign))
    last_commit = latest_commit(member, credentials, known) if credentials and member.executed.contains(known) else None
    archive = Archive(bucket, history)
    with suppress(ObjectExists):  # an earlier try, or another archiver, got this far
        archive.append(Piece(number=0, known=known, newest=newest, last_commit=last_commit))
    archive.save_history()
    log("history-begun", history=history.name, parent=history.parent, after=str(known))
    return archive


def end_history(archive: Archive, reason: str, logs: Sequence[MemberLog], credentials: Credentials) -> None:
    """Record that a fork has ended a history. The next `open_history` begins a new one."""
    archive = read_archive(archive.bucket, archive.prefix)
    if archive.history.ended_by:
        return
    extent = archive.extent()
    after = min([extent.complete_until, *_times_after_fork(extent, logs, credentials)])
    fork = Fork(after=after, found=max(after, datetime.now(UTC)), reason=reason)
    if extent.status:
        archive.save_status(replace(extent.status, complete_until=after, problem=""))
    Archive(archive.bucket, replace(archive.history, ended_by=fork)).save_history()
    log("history-forked", history=archive.history.name, fork=str(fork), next="the schedule starts a backup")


def _times_after_fork(extent: Extent, logs: Sequence[MemberLog], credentials: Credentials) -> Iterator[datetime]:
    """Yield times at which the fork had already happened, although the status claims that the archive was complete.

    Archivers without fork detection kept advancing the status, so backups taken after the fork would pass as older.
    """
    last, history = extent.last, extent.archive.history
    primary = next((one for one in logs if one.primary), None)
    for backup in finished_backups(extent.archive.bucket):
        if primary and belongs_to(backup, history) and last.newest < backup.begin <= extent.complete_until:
            committed = latest_commit(primary, credentials, gtids_of(backup) & last.known)
            if committed and max([last.newest, *(gap.found for gap in last.gaps)]) < committed:
                yield max(last.newest, committed.replace(microsecond=0) - timedelta.resolution)


def _is(archive: Archive, history: History) -> bool:
    """Return whether an archive is a cluster's first history, or one of its successors."""
    other = archive.history
    return other.id == history.id or (other.group, other.cluster_created) == (history.group, history.created)


def _successor(ended: History, fork: Fork, administrator: str) -> History:
    """Return the history that follows a fork, with the earliest possible start. All archivers derive the same id."""
    digest = hashlib.sha256(ended.id.encode()).hexdigest()
    return History(
        namespace=ended.namespace,
        cluster=ended.cluster,
        id=f"{fork.found:%Y%m%d-%H%M%S}-{digest[:8]}",
        group=ended.group,
        created=max(fork.after, ended.created) + timedelta.resolution,
        administrator=administrator,
        parent=ended.name,
        cluster_created=ended.cluster_created or ended.created,
        begun_by=fork,
    )


def _can_continue(
    backup: Backup, history: History, member: MemberLog, logs: Sequence[MemberLog], credentials: Credentials | None
) -> bool:
    """Return whether the members have what follows a backup. After a fork, that needs proof from the binary log."""
    held = gtids_of(backup)
    if not any(held.contains(one.purged) for one in logs):
        return False
    if credentials is None:
        return not history.begun_by
    if not history.begun_by:
        return not compare_backup(member, credentials, backup).difference
    committed = latest_commit(member, credentials, held) if member.executed.contains(held) else None
    return committed is not None and committed < snapshot_deadline(backup)


def _parent(bucket: Bucket, history: History, member: MemberLog, origin: Backup | None) -> str:
    """Return the newest history whose transactions a member has, by its GTIDs or by the backup it was restored from."""
    inherited = f"{member.executed},{origin.gtid_executed if origin else ''}"
    names = {(history.namespace, cluster) for cluster in bucket.folders(f"{FOLDER}/{history.namespace}/")}
    names |= {(origin.namespace, origin.cluster)} if origin else set()
    histories: list[History] = []
    for name in names:
        with suppress(DamagedArchive):  # another cluster's damage must not stop this archive
            histories += [one.history for one in archives_of(bucket, *name)]
    ancestors = [one for one in histories if one.group in inherited and one.name != history.name]
    return max(ancestors, key=lambda one: one.created).name if ancestors else ""
