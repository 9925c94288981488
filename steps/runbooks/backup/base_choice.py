"""Decides whether a backup with `differential=true` is a differential or a new base."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta

from steps.backups.catalog.leases import REMOVING, read_lease
from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import FAIL
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.source import S3Source
from steps.backups.encryption import DecryptionError, Keyring
from steps.backups.physical.base import Base
from steps.backups.physical.stored import missing_object
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.core.text import counted, format_bytes

BASE_AGE_DAYS = 7
OUTGROWN_SHARE = 0.5
"""A base is replaced when a differential has reached this share of its size."""


@dataclass(frozen=True)
class BaseChoice:
    """The base of a new differential, or else the reason why the backup is a new base."""

    base: Base | None = None
    reason: str = ""


class BaseFinder:
    """Judges the newest base of a cluster. Older ones are never used, so that pruning can remove them.

    Attributes:
        server: The UUID of the server whose pages a differential would be small for, or empty if there is none.
    """

    def __init__(self, bucket: Bucket, cluster: str, namespace: str, keyring: Keyring, age_days: int) -> None:
        self._bucket, self._keyring = bucket, keyring
        catalog = read_catalog(bucket, cluster, leftovers=False)
        bases = [each for each in catalog.of(cluster, namespace) if each.is_base and not each.foreign]
        self._name = bases[0].name if bases else ""
        self._obstacle = _obstacle(bases[0], catalog, keyring, age_days) if bases else "there was no base"
        self.server = "" if self._obstacle else bases[0].server

    @contextmanager
    def choose(self, server: str) -> Iterator[BaseChoice]:
        """Yield the choice for a backup of `server`. A chosen base is not pruned while the block runs."""
        if self._obstacle or server != self.server:
            yield BaseChoice(reason=self._obstacle or f"the base {self._name} was taken from another server")
            return
        with read_lease(self._bucket, self._name, resumable=False):
            yield self._open_leased_base()

    def _open_leased_base(self) -> BaseChoice:
        # Pruning writes its marker before it reads the leases, so one of the two sides always sees the other.
        if self._bucket.keys(f"{REMOVING}/{self._name}"):
            return BaseChoice(reason=f"the base {self._name} was being pruned")
        try:
            base = Base(S3Source(self._bucket, backup_prefix(self._name), self._keyring))
        except ObjectNotFound, InvalidDump, DecryptionError:
            return BaseChoice(reason=f"the manifest of the base {self._name} was missing or damaged")
        if missing := missing_object(base.source, base.manifest):
            return BaseChoice(reason=f"the base {self._name} lacked its file {missing.name}")
        return BaseChoice(base)


def _obstacle(base: Backup, catalog: Catalog, keyring: Keyring, age_days: int) -> str:
    """Return why a base should get no further differential, or an empty string."""
    differentials = [each for each in catalog.backups if each.base and each.base.name == base.name]
    the_base = f"the base {base.name}"
    if base.owner != catalog.installation or base.unprefixed:
        return f"{the_base} had another owner or prefix"
    if (base.encryption or {}).get("key") != keyring.current.fingerprint:
        return f"{the_base} had another key"
    if catalog.at - base.begin >= timedelta(days=age_days):
        return f"{the_base} was at least {counted(age_days, 'day')} old"
    if any(each.verification and each.verdict == FAIL for each in (base, *differentials)):
        return f"{the_base} or one of its differentials had failed verification"
    if differentials and differentials[0].size > OUTGROWN_SHARE * base.size:
        return f"the changes since {the_base} had exceeded {OUTGROWN_SHARE:.0%} of its size"
    return ""


def describe_choice(manifest: Manifest) -> str:
    """Return a sentence about a base or a differential, or an empty string for any other backup."""
    if base := manifest.base:
        saved = format_bytes(max(0, base.size - manifest.size))
        share = f"{manifest.size / base.size:.1%} of its size"
        return f"It is a differential against the base {base.name}. It has {share}, which saves about {saved}."
    return f"It is a new base, because {manifest.base_reason}." if manifest.is_base else ""
