"""Finds source objects that have changed since they were copied. `presence` finds the copies that are lost.

An audit compares one page of each folder's listing, and the next one continues there, so its cost does not grow with
the archive. It downloads an object only if the listings cannot show that the object is unchanged.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import timedelta

from steps.backups.binlogs.archive.documents import FOLDER as BINLOGS
from steps.backups.binlogs.archive.layout import Extent
from steps.backups.catalog.model import Backup
from steps.backups.dump_format.layout import backup_prefix
from steps.clients.s3.bucket import MAX_KEYS, Bucket
from steps.clients.s3.inventory import StoredObject, list_page, server_time
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable
from steps.runbooks.mirror_backups.buckets import Sides, digest_of
from steps.runbooks.mirror_backups.history import original_id

MAX_CHANGES = 20
_RESOLUTION = timedelta(seconds=3)
"""The two modification times and the difference of the servers' clocks are each rounded to a second."""


class Audit:
    """The attributes are carried from one run to the next in the mirror's status."""

    def __init__(self, sides: Sides, changed: list[str], positions: dict[str, str]) -> None:
        self.changed = changed
        self.positions = positions
        self.started: dict[str, float] = {}
        self.verified: dict[str, float] = {}
        self._sides = sides

    def run(self, backups: Sequence[Backup], extents: Sequence[Extent]) -> None:
        sides = self._sides
        folders = {backup_prefix(each.name): backup_prefix(each.name) for each in backups}
        for extent in extents:
            original = f"{BINLOGS}/{sides.namespace}/{sides.cluster}/{original_id(extent.archive.history)}/"
            folders |= {
                f"{original}files/": f"{original}files/",
                f"{original}pieces/": f"{extent.archive.prefix}pieces/",
            }
        now = server_time(sides.source)
        clock_difference = now - server_time(sides.mirror)
        changed: list[str] = []
        positions = {}
        started = {}
        verified = {folder: self.verified.get(folder, 0.0) for folder in folders}
        for folder, copy_folder in folders.items():
            page = list_page(sides.source, folder, self.positions.get(folder, folder))
            copies = dict(_copies(sides.mirror, page, folder, copy_folder))
            suspects = {key for key in self.changed if key.startswith(folder)}
            suspects |= {
                each.key for each in page if _may_differ(each, copies.get(each.key), clock_difference, verified[folder])
            }
            for key in sorted(suspects):
                if len(changed) < MAX_CHANGES and self._differs(key, copy_folder + key.removeprefix(folder)):
                    changed.append(key)
            start = self.started.get(folder, 0.0) if folder in self.positions else (now - _RESOLUTION).timestamp()
            if len(changed) == MAX_CHANGES:
                start = verified[folder]  # Some objects may not have been compared.
            if len(page) == MAX_KEYS:
                positions[folder] = page[-1].key
                started[folder] = start
            else:
                verified[folder] = start
        self.changed = changed
        self.positions = positions
        self.started = started
        self.verified = verified

    def _differs(self, key: str, copy_key: str) -> bool:
        with suppress(ObjectNotFound, ObjectUnreadable):  # One of the sides has pruned or archived it.
            return digest_of(self._sides.source, key) != digest_of(self._sides.mirror, copy_key)
        return False


def _copies(
    mirror: Bucket, page: Sequence[StoredObject], folder: str, copy_folder: str
) -> Iterator[tuple[str, StoredObject]]:
    """Yield the mirror's objects in the range of a page, by their keys in the source."""
    if not page:
        return
    after = copy_folder + page[0].key.removeprefix(folder)[:-1]
    last = copy_folder + page[-1].key.removeprefix(folder)
    while after < last and (copies := list_page(mirror, copy_folder, after)):
        yield from ((folder + each.key.removeprefix(copy_folder), each) for each in copies)
        after = copies[-1].key


def _may_differ(
    original: StoredObject, copy: StoredObject | None, clock_difference: timedelta, verified: float
) -> bool:
    """Equal objects have different ETags if they were uploaded in other parts, or encrypted with KMS."""
    if copy is None or (original.etag and original.etag == copy.etag):
        return False
    is_as_new_as_copy = original.modified - clock_difference > copy.modified - _RESOLUTION
    return original.size != copy.size or (is_as_new_as_copy and original.modified.timestamp() >= verified)
