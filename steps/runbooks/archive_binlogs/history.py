"""Finds or starts a cluster's binlog history, and ends that history if the cluster diverges from it."""

import hashlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import takewhile

from steps.backups.binlogs.archive.documents import FOLDER, DamagedArchive, Fork, History, Piece
from steps.backups.binlogs.archive.layout import Archive, Extent, archives_of, read_archive
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of
from steps.backups.binlogs.commits import latest_commit
from steps.backups.binlogs.lineage import compare_backup, snapshot_deadline
from steps.backups.binlogs.members import MemberLog
from steps.backups.catalog.listing import finished_backups
from steps.backups.catalog.model import Backup
from steps.backups.catalog.origin import cluster_of
from steps.clients.mysql.connection import Credentials
from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.cluster.model.resource import Cluster
from steps.core.log import log


def history_of(cluster: Cluster, group: str, administrator: str) -> History:
    """Return the first binlog history of an InnoDBCluster. Its ID changes if the cluster or its group is recreated."""
    created = cluster.created_at
    digest = hashlib.sha256(f"{cluster.uid} {group}".encode()).hexdigest()
    return History(
        namespace=cluster.namespace,
        cluster=cluster.name,
        id=f"{created:%Y%m%d-%H%M%S}-{digest[:8]}",
        group=group,
        created=created,
        administrator=administrator,
    )


def open_history(
    bucket: Bucket,
    history: History,
    logs: Sequence[MemberLog],
    restored: str,
    credentials: Credentials | None,
) -> Archive:
    """Return the archive of a cluster's current binlog history.

    A new history is started if the cluster has none, or if the cluster has diverged from the last one (a fork). The new
    history begins at the newest backup that the members' binary logs still cover. If there is no such backup, it begins
    at the current time.

    Args:
        history: The result of `history_of`.
        logs: The binary log state of the ONLINE members. There must be at least one.
        restored: The name of the backup that the cluster was restored from, if any.
        credentials: An account that can read the binary log. Without it, only the backups' GTIDs are compared.
    """
    previous = next(
        (
            archive
            for archive in archives_of(bucket, history.namespace, history.cluster)
            if _is_same_lineage(archive, history)
        ),
        None,
    )
    if previous and not previous.history.ended_by:
        previous.continue_under_prefix()
        return previous
    backups = finished_backups(bucket, history.cluster)
    member = max(logs, key=lambda server: (server.primary, len(server.executed)))
    if previous and (fork := previous.history.ended_by):
        history = _successor(previous.history, fork, history.administrator)
    else:
        sources = finished_backups(bucket, cluster_of(restored)) if restored else []
        origin = next((backup for backup in sources if backup.name == restored), None)
        history = replace(history, parent=_parent(bucket, history, member, origin))
    own = [backup for backup in backups if belongs_to(backup, history)]
    start = next((backup for backup in own if _can_continue(backup, history, member, logs, credentials)), None)
    known, newest = (gtids_of(start), start.begin) if start else (member.executed, member.time)
    if history.begun_by:
        history = replace(history, created=max(history.created, newest.replace(microsecond=0)))
    # A backup taken after the backup `start` can contain different transactions under the same GTIDs.
    # Compare each later backup that has the same GTID set as `start` with the primary.
    # If a backup has transactions that are not archived yet, the archiver checks that backup later.
    passed = [backup for backup in takewhile(lambda backup: backup is not start, own) if gtids_of(backup) == known]
    if credentials and member.primary:
        foreign = (backup.name for backup in passed if compare_backup(member, credentials, backup).difference)
        history = replace(history, foreign_backups=tuple(foreign))
    last_commit = latest_commit(member, credentials, known) if credentials and member.executed.contains(known) else None
    archive = Archive(bucket.own, history)
    with suppress(ObjectExists):  # An earlier attempt or another archiver may already have written the first piece.
        archive.append(Piece(number=0, known=known, newest=newest, last_commit=last_commit))
    archive.save_history()
    log("history-begun", history=history.name, parent=history.parent, after=str(known))
    return archive


def end_history(archive: Archive, reason: str, logs: Sequence[MemberLog], credentials: Credentials) -> None:
    """Record that a binlog history has ended because the cluster diverged from it (a fork).

    The next `open_history` call starts a new history.
    """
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
    """Use the cluster's backups to yield upper bounds for the time at which it diverged from its binlog archive.

    In earlier Tiphys releases, the archiver did not detect divergence and kept reporting the archive as up to date.
    If the archiver's status were trusted, backups taken after the divergence would therefore look valid.
    """
    last, history = extent.last, extent.archive.history
    primary = next((member for member in logs if member.primary), None)
    for backup in finished_backups(extent.archive.bucket, history.cluster):
        if primary and belongs_to(backup, history) and last.newest < backup.begin <= extent.complete_until:
            committed = latest_commit(primary, credentials, gtids_of(backup) & last.known)
            if committed and max([last.newest, *(gap.found for gap in last.gaps)]) < committed:
                yield max(last.newest, committed.replace(microsecond=0) - timedelta.resolution)


def _is_same_lineage(archive: Archive, history: History) -> bool:
    """Return whether an archive belongs to `history`, or to a later binlog history of the same cluster and group."""
    other = archive.history
    return other.id == history.id or (other.group, other.cluster_created) == (history.group, history.created)


def _successor(ended: History, fork: Fork, administrator: str) -> History:
    """Return the binlog history that follows a fork (the point at which the cluster diverged from its archive).

    The new history starts at the earliest time at which the fork can have occurred. Its ID is derived from the old
    history and the fork, so a retry produces the same ID.
    """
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
    """Return whether a new binlog archive can start at `backup`.

    The members' binary logs must go back as far as the backup. If `credentials` are given, commit times are also
    compared, to check that the group has not reused the backup's GTIDs. If the cluster has diverged from its previous
    archive, that comparison is mandatory.
    """
    in_backup = gtids_of(backup)
    if not any(in_backup.contains(server.purged) for server in logs):
        return False
    if credentials is None:
        return not history.begun_by
    if not history.begun_by:
        return not compare_backup(member, credentials, backup).difference
    committed = latest_commit(member, credentials, in_backup) if member.executed.contains(in_backup) else None
    return committed is not None and committed < snapshot_deadline(backup)


def _parent(bucket: Bucket, history: History, member: MemberLog, origin: Backup | None) -> str:
    """Return the name of the newest binlog history from which a member inherited data, or an empty string.

    A history was inherited if its group UUID appears in the member's GTIDs or in the GTIDs of `origin`, which is the
    backup that the cluster was restored from.
    """
    inherited = f"{member.executed},{origin.gtid_executed if origin else ''}"
    names = {(history.namespace, cluster) for cluster in bucket.folders(f"{FOLDER}/{history.namespace}/")}
    names |= {(origin.namespace, origin.cluster)} if origin else set()
    histories: list[History] = []
    for name in names:
        with suppress(DamagedArchive):  # Damage in another cluster's archive must not stop this archiver.
            histories += [archive.history for archive in archives_of(bucket, *name)]
    ancestors = [other for other in histories if other.group in inherited and other.name != history.name]
    return max(ancestors, key=lambda other: other.created).name if ancestors else ""
