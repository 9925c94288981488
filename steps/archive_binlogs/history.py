"""Finds a cluster's history, or begins one."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from steps.archive_binlogs.members import MemberLog
from steps.binlogs.archive import Archive, archives_of
from steps.binlogs.documents import FOLDER, DamagedArchive, History, Piece
from steps.binlogs.spans import belongs_to, gtids_of
from steps.dumps.catalog import Backup, finished_backups, parse_time
from steps.kube.client import Object
from steps.log import log
from steps.s3.bucket import Bucket, ObjectExists


def history_of(cluster: Object, group: str, administrator: str) -> History:
    """Return the history of an InnoDBCluster and its group; a new one of either has another."""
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


def open_history(bucket: Bucket, history: History, logs: Sequence[MemberLog], restored: str = "") -> Archive:
    """Return a history's archive. A new one begins at the newest backup that the members can continue, else now.

    Args:
        bucket: the bucket.
        history: from `history_of`.
        logs: of the ONLINE members, at least one.
        restored: the name of the backup that the cluster was restored from, if any.
    """
    for archive in archives_of(bucket, history.namespace, history.cluster):
        if archive.history.id == history.id:
            return archive
    backups = finished_backups(bucket)
    newest = max(logs, key=lambda one: len(one.executed))
    first = Piece(number=0, known=newest.executed, newest=newest.time)
    for backup in backups:
        if belongs_to(backup, history) and any(gtids_of(backup).contains(one.purged) for one in logs):
            first = Piece(number=0, known=gtids_of(backup), newest=backup.begin)
            break
    origin = next((backup for backup in backups if backup.name == restored), None)
    archive = Archive(bucket, replace(history, parent=_parent(bucket, history, newest, origin)))
    with suppress(ObjectExists):  # an earlier try, or another archiver, got this far
        archive.append(first)
    archive.save_history()
    log("history-begun", history=history.name, parent=archive.history.parent, after=str(first.known))
    return archive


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
