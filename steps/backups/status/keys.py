"""Compares the keys that backups and binlogs need with those in the Secret."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from steps.backups.binlogs.archive.commit_times import own_time
from steps.backups.binlogs.archive.documents import Gap
from steps.backups.binlogs.archive.key_periods import KeyPeriod, key_periods
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.binlogs.archive.spans import belongs_to, gtids_of, span_of
from steps.backups.catalog.model import Backup
from steps.backups.encryption import PASSED_VARIABLE, PLAIN, Keyring, fingerprint_in, fingerprints_of
from steps.backups.key_policy import SECRET
from steps.backups.status.stored_pieces import with_gaps
from steps.core.errors import BadParameters, Refused

UsableKeys = frozenset[str]
"""The fingerprints of the objects that can be restored. It includes `PLAIN` only if the installation uses no key."""


@dataclass(frozen=True)
class _KeyGap(Gap):
    key: str

    def __str__(self) -> str:
        return f"{self.gtids} ({why_unusable(self.key)})"


def usable_keys(environment: Mapping[str, str]) -> UsableKeys | None:
    """Return None if the environment does not show what the Secret holds."""
    with suppress(BadParameters, Refused):
        keyring = Keyring.read(environment)
        return fingerprints_of(keyring) if keyring or PASSED_VARIABLE in environment else None
    return frozenset()  # Every restore fails with the same error.


def why_unusable(key: str) -> str:
    if key == PLAIN:
        return "unencrypted data, which is refused without accept=unencrypted"
    return f"the key {key}, which the Secret {SECRET} lacks"


def needed_keys(backup: Backup, periods: Sequence[KeyPeriod] = ()) -> set[str]:
    """Return the keys of a backup and of the pieces after it. A differential always has the key of its base."""
    own = (period for period in periods if belongs_to(backup, period.history))
    later = {period.last.key for period in own if not gtids_of(backup).contains(period.gtids)}
    return {fingerprint_in(backup.encryption), *later}


def with_key_gaps(extent: Extent, keys: UsableKeys | None) -> Extent:
    """Return a history with a gap wherever its pieces cannot be used with `keys`."""
    if keys is None:
        return extent
    unusable = [period for period in key_periods(extent) if period.last.key not in keys]
    gaps = [_KeyGap(each.gtids, each.after, own_time(each.last), each.last.key) for each in unusable]
    return with_gaps(extent, gaps)


def can_roll_forward(backup: Backup, extent: Extent, keys: UsableKeys | None) -> bool:
    """Return whether `keys` open a backup and the pieces directly after it. `extent` comes from `with_key_gaps`."""
    if keys is None:
        return True
    span = span_of(backup, extent)
    starts_in_gap = span and isinstance(span.gap, _KeyGap) and span.gap.after < span.begin
    return needed_keys(backup) <= keys and not starts_in_gap


def limited_to_keys(extent: Extent, backups: Sequence[Backup], keys: UsableKeys | None) -> tuple[Extent, list[Backup]]:
    """Return the parts of a history and the backups from which a recovery with `keys` is possible."""
    extent = with_key_gaps(extent, keys)
    return extent, [backup for backup in backups if can_roll_forward(backup, extent, keys)]
