"""Says whether each previous backup key can be dropped. This reads the data of the whole namespace."""

import os
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress

from steps.backups.binlogs.archive.documents import FOLDER
from steps.backups.binlogs.archive.key_periods import key_periods
from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.model import Catalog
from steps.backups.encryption import Keyring, fingerprint_in
from steps.backups.mirror.location import pulled_mirror
from steps.backups.mirror.status import mirrored_clusters, read_statuses
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.finding import OK, Finding, first, unknown
from steps.cluster.model.client import Kube
from steps.cluster.model.resource import Cluster
from steps.cluster.model.standby_role import role_of
from steps.core.errors import StepError

_CHECK = "previous-key"
_Use = tuple[str | None, str]
"""A fingerprint, or None if it is unknown, and the name of the data that needs it."""


def check_previous_keys(kube: Kube, catalog: Catalog | str) -> list[Finding]:
    keyring = None
    with suppress(StepError):  # `check_keys` reports an invalid Secret.
        keyring = Keyring.read(os.environ)
    if keyring is None or isinstance(catalog, str):
        return []
    previous = [key.fingerprint for key in keyring.previous]
    uses = _uses_by_backups(catalog)
    if set(previous) - {key for key, _ in uses}:
        try:
            with closing(Bucket.from_environment(connections=32)) as bucket:
                uses = list(key_uses(bucket, kube.namespace, kube.clusters()))
        except StepError as error:
            return [unknown(_CHECK, str(error))]
    return [
        Finding(_CHECK, OK, f"key {position} of `previous` ({key}) {_verdict(key, uses)}")
        for position, key in enumerate(previous, 1)
    ]


def _verdict(fingerprint: str, uses: Sequence[_Use]) -> str:
    if users := sorted({name for key, name in uses if key == fingerprint}, reverse=True):
        return f"is needed by {first(users, 2)}"
    if unchecked := sorted({name for key, name in uses if key is None}):
        return f"has no known use, but may be needed by {first(unchecked, 3)}"
    return "can be dropped, unless you keep copies outside this bucket"


def key_uses(bucket: Bucket, namespace: str, clusters: Sequence[Cluster]) -> Iterator[_Use]:
    """Yield all that needs the namespace's Secret, including the data of deleted clusters and mirrors."""
    yield from _uses_in(bucket, namespace)
    for source in bucket.own.folders("mirrors/"):
        yield from ((key, f"mirrored {name}") for key, name in _uses_in(pulled_mirror(bucket, source), source))
    for cluster in mirrored_clusters(bucket, namespace):
        statuses = read_statuses(bucket, namespace, cluster).values()
        if not statuses or not all(status.is_pulled for status in statuses):
            yield None, f"the mirror of {cluster} in another bucket"
    yield from ((None, f"the source of the standby {each.name}") for each in clusters if not role_of(each).is_primary)


def _uses_by_backups(catalog: Catalog) -> list[_Use]:
    return [(fingerprint_in(backup.encryption), f"backup {backup.name}") for backup in catalog.backups]


def _uses_in(bucket: Bucket, namespace: str) -> Iterator[_Use]:
    catalog = read_catalog(bucket)
    yield from _uses_by_backups(catalog)
    yield from ((None, f"unreadable backup {name}") for name in catalog.unreadable)
    yield from ((None, f"unfinished backup {each.name}") for each in catalog.unfinished if each.ours)
    for cluster in bucket.folders(f"{FOLDER}/{namespace}/"):
        damage: list[str] = []
        extents = [archive.extent() for archive in archives_of(bucket, namespace, cluster, damage)]
        periods = [period for extent in extents for period in key_periods(extent)]
        yield from ((period.last.key, f"binlogs of {cluster}") for period in periods)
        if damage or any(extent.damage for extent in extents):
            yield None, f"unreadable binlogs of {cluster}"
        if not all(period.last.key_since for period in periods):
            yield None, f"binlogs of {cluster} from Tiphys 0.7.0 or older (only if a change of the key was reverted)"
