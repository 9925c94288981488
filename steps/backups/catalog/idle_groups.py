"""Finds the groups of backups that get no new ones, as after a one-off backup or a change of the schedule's method.

The retention rules apply to each group separately, so they keep such a group and all later binlogs until its release.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from steps.backups.catalog.earlier_clusters import earlier_series, mark_released, release_command
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import FAIL
from steps.clients.s3.bucket import Bucket
from steps.core.advice import Advice, Risk, manual
from steps.core.text import join_names

_MIN_PAUSE = timedelta(days=65)
"""Allows a monthly schedule to miss one backup."""
_MAX_PAUSE = timedelta(days=400)


@dataclass(frozen=True, kw_only=True)
class IdleGroup:
    """The unreleased backups of an idle group, newest first, and whether a newer good backup has all their tables."""

    backups: Sequence[Backup]
    is_covered: bool

    def __str__(self) -> str:
        names = join_names([each.name for each in self.backups], 3)
        if self.backups[0].include:  # Binlogs are never replayed on such backups.
            return names
        return f"{names} and any binlogs since {self.backups[-1].begin:%Y-%m-%d}"

    def advice(self) -> Advice:
        last = self.backups[0]
        kind = "physical backup" if last.physical else f"dump with {last.selection or 'all tables'}"
        if last.diverged:
            kind = f"backup of the diverged member {last.pod}"
        reason = f"Pruning keeps {self} indefinitely, because there is no newer {kind}."
        if self.is_covered:
            effect = "Newer backups cover the same tables. After a release, the retention rules apply."
        else:
            effect = "After a release, the backups stay, but the binlogs expire, also for data that newer backups lack."
        command = f"{release_command(last.name, last.namespace)} --group"
        return manual(
            f"If you no longer take such backups, release them:\n{command}", f"{reason} {effect}", Risk.DATA_LOSS
        )


def idle_groups(backups: Sequence[Backup], now: datetime) -> list[IdleGroup]:
    """Return the idle groups among the backups of one cluster name, which are newest first."""
    idle = []
    for group in _releasable_groups(backups):
        newer = successors(group[0], backups)
        if min(newer[0].begin, now) - group[0].begin > _allowed_pause(group):
            idle.append(IdleGroup(backups=group, is_covered=any(covers(each, group[0]) for each in newer)))
    return idle


def _releasable_groups(backups: Sequence[Backup]) -> list[list[Backup]]:
    """Return the unreleased backups of each group that good backups of another group have followed."""
    # The last good backup of an earlier cluster needs a release of its own.
    protected = [series for series in earlier_series(backups) if any(each.verdict != FAIL for each in series)]
    earlier = {each.name for series in protected for each in series}
    groups: dict[tuple[bool, str | None, str], list[Backup]] = {}
    for backup in backups:
        if not (backup.is_released or backup.name in earlier):
            member = backup.pod if backup.diverged else None
            groups.setdefault((backup.physical, member, backup.selection), []).append(backup)
    return [group for group in groups.values() if successors(group[0], backups)]


def _allowed_pause(group: Sequence[Backup]) -> timedelta:
    last_interval = group[0].begin - group[1].begin if len(group) > 1 else timedelta(0)
    return min(max(2 * last_interval, _MIN_PAUSE), _MAX_PAUSE)


def successors(backup: Backup, backups: Sequence[Backup]) -> list[Backup]:
    """Return the newer good backups that can replace a backup, at least as the start of a recovery."""
    newer = [each for each in backups if each.begin > backup.begin and not (each.diverged or each.is_released)]
    good = [each for each in newer if each.verdict != FAIL and not each.verification_unreadable]
    return [each for each in good if covers(each, backup) or not (each.include or backup.include)]


def covers(newer: Backup, older: Backup) -> bool:
    """Return whether a backup selects every table that another does. Patterns are compared as text."""
    if older.diverged or not set(newer.exclude) <= set(older.exclude):
        return False
    if not newer.include:
        return True
    return bool(older.include) and set(older.include) <= set(newer.include)


def release_group(bucket: Bucket, catalog: Catalog, backup: Backup) -> bool:
    """Release a backup and its predecessors in its group. Return False if no other group can replace them."""
    with_same_name = catalog.of(backup.cluster, backup.namespace)
    backups = [each for each in with_same_name if not each.foreign or (backup.foreign and each.owner == backup.owner)]
    return mark_released(bucket, backup, _releasable_groups(backups))
