"""Keeps `backup=latest` from silently choosing a backup that was made with `include` or `exclude`."""

from __future__ import annotations

from collections.abc import Sequence

from steps.binlogs.archive import archives_of
from steps.binlogs.plan import holds_more
from steps.binlogs.spans import gtids_of
from steps.dumps.catalog import FAIL, Backup
from steps.log import log
from steps.s3.bucket import Bucket


def best_of_latest(bucket: Bucket, backups: Sequence[Backup]) -> Backup:
    """Return the newest of a cluster's backups, or a more complete one with exactly the same transactions."""
    newest = backups[0]
    same = [
        one
        for one in backups
        if holds_more(one, newest) and one.verdict != FAIL and one.gtid_executed and gtids_of(one) == gtids_of(newest)
    ]
    if same:  # across a fork, equal GTIDs are not the same transactions
        forks = [one.history.ended_by for one in archives_of(bucket, newest.namespace, newest.cluster)]
        same = [one for one in same if not any(f and f.after < newest.begin and one.begin < f.found for f in forks)]
    return min(same, key=lambda one: len(one.exclude), default=newest)


def log_choice(chosen: Backup, backups: Sequence[Backup]) -> None:
    """Log what the chosen backup left out, and name the newest complete one among the cluster's backups."""
    if not chosen.selection:
        return
    complete = next((one for one in backups if not one.selection and one.begin <= chosen.begin), None)
    advice = "no earlier backup of this cluster is complete"
    if complete:
        advice = (
            f"backup={complete.name} is complete, but lacks what was written after {complete.begin.isoformat()} "
            "unless the binlog archive is replayed with until"
        )
    log("backup-partial", backup=chosen.name, left_out=chosen.selection, next=advice)
