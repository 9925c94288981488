"""Keeps `backup=latest` from silently choosing a backup that was made with `include` or `exclude`."""

import shlex
from collections.abc import Sequence
from contextlib import suppress
from itertools import dropwhile

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.binlogs.archive.spans import gtids_of
from steps.backups.binlogs.recovery_plan import MAX_EXTRA_REPLAY, holds_more
from steps.backups.catalog.missing_files import has_all_files, lacking_files
from steps.backups.catalog.model import Backup
from steps.backups.catalog.verifications import FAIL
from steps.backups.like import stored_spec
from steps.clients.mysql.name_pattern import split_patterns
from steps.clients.s3.bucket import Bucket
from steps.core.log import log


def without_one_offs(bucket: Bucket, backups: Sequence[Backup]) -> list[Backup]:
    """Return a cluster's backups, newest first, without the leading ones that exclude more than its usual backups."""
    return list(dropwhile(lambda backup: _is_one_off(bucket, backup, backups), backups))


def _is_one_off(bucket: Bucket, backup: Backup, backups: Sequence[Backup]) -> bool:
    if not backup.exclude:
        return False
    earlier = [each for each in backups if each.begin < backup.begin and each.verdict != FAIL]
    fuller = next((each for each in earlier if holds_more(each, backup) and not lacking_files(bucket, each.name)), None)
    if fuller is None or set(backup.exclude) <= _scheduled_exclusions(bucket, backup):
        return False
    # A schedule outside Tiphys can be recognized only by its repeated backups.
    is_repeated = any(each.selection == backup.selection for each in earlier)
    return not is_repeated or backup.begin - fuller.begin <= MAX_EXTRA_REPLAY


def _scheduled_exclusions(bucket: Bucket, backup: Backup) -> set[str]:
    """Return the patterns that the cluster's scheduled backups excluded when this backup was made."""
    source = stored_spec(bucket, backup.name)
    patterns: set[str] = set()
    for text in source.annotations.values() if source else ():
        with suppress(ValueError):  # An annotation that cannot be split starts no backup.
            values = [word.removeprefix("exclude=") for word in shlex.split(text) if word.startswith("exclude=")]
            patterns.update(pattern for value in values for pattern in split_patterns(value))
    return patterns


def best_of_latest(bucket: Bucket, backups: Sequence[Backup]) -> Backup:
    """Return a cluster's newest backup, or an older one that has the same GTID set and includes more data."""
    newest = backups[0]
    same = [
        candidate
        for candidate in backups
        if holds_more(candidate, newest)
        and candidate.verdict != FAIL
        and candidate.gtid_executed
        and gtids_of(candidate) == gtids_of(newest)
    ]
    # Ignore an older backup if the cluster may have lost transactions or reused GTIDs between it and the newest one.
    # If the GTID history forked between two backups, they may contain different data despite equal GTID sets.
    if same:
        forks = [candidate.history.ended_by for candidate in archives_of(bucket, newest.namespace, newest.cluster)]
        same = [
            candidate
            for candidate in same
            if not any(f and f.after < newest.begin and candidate.begin < f.found for f in forks)
        ]
    same.sort(key=lambda candidate: len(candidate.exclude))
    return next((candidate for candidate in same if has_all_files(bucket, candidate.name)), newest)


def log_choice(chosen: Backup, backups: Sequence[Backup]) -> None:
    """If the chosen backup is partial, log what it excludes and suggest the last complete backup before it."""
    if not chosen.selection:
        return
    complete = next((backup for backup in backups if not backup.selection and backup.begin <= chosen.begin), None)
    advice = "no earlier backup of this cluster is complete"
    if complete:
        advice = (
            f"backup={complete.name} is complete, but lacks what was written after {complete.data_time.isoformat()} "
            "unless the binlog archive is replayed with until"
        )
    log("backup-partial", backup=chosen.name, left_out=chosen.selection, next=advice)
