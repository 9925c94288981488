"""Requests to keep a backup until a given time, whatever the retention rules say.

A request is stored beside the backup's verifications, so the catalog needs no further listing to find it. Its key does
not end in ``.json``, so that releases before 0.7.0 do not read it as a verification.
"""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta

from steps.backups.catalog.verifications import VERIFICATIONS
from steps.backups.documents import InvalidDump, dumps, loads
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import server_time
from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.timestamps import format_time, require_time


@dataclass(frozen=True)
class Keep:
    """A request to keep a backup."""

    until: datetime
    note: str = ""

    def __str__(self) -> str:
        note = "".join(each if each.isprintable() else " " for each in self.note).strip()
        return f"kept until {self.until:%Y-%m-%d %H:%M} UTC" + (f": {note}" if note else "")


def keep_key(backup: str) -> str:
    return f"{VERIFICATIONS}/{backup}/kept"


def released_key(backup: str) -> str:
    """Return the key of the marker that ends the protection of a backup of an earlier cluster or an idle group."""
    return f"{VERIFICATIONS}/{backup}/released"


def read_keeps(bucket: Bucket, keys: Iterable[str], now: datetime, refused: set[str]) -> dict[str, Keep]:
    """Return the unexpired requests among `keys`, by backup. Those that cannot be read are added to `refused`."""
    keeps = {}
    for key in keys:
        name = key.split("/")[1]
        if key != keep_key(name):
            continue
        try:
            with suppress(ObjectNotFound):  # The backup was released after the listing.
                document = loads(key, bucket.get(key))
                keeps[name] = Keep(require_time(document["until"]), str(document.get("note") or ""))
        except (ObjectUnreadable, InvalidDump, KeyError, TypeError, ValueError) as error:
            refused.add(name)
            log("verification-unreadable", key=key, why=str(error))
    return {name: keep for name, keep in keeps.items() if keep.until > now}


def write_keep(bucket: Bucket, backup: str, namespace: str, keep: Keep) -> None:
    bucket.put(keep_key(backup), dumps({"until": format_time(keep.until), "note": keep.note, "namespace": namespace}))


def keep_backup(bucket: Bucket, backup: str, namespace: str, days: int, note: str) -> Keep:
    """Keep a backup for `days` from now. This replaces an earlier request.

    A prune run looks for the request after it has deleted the manifest, so one of the two notices the other.
    """
    keep = Keep(server_time(bucket) + timedelta(days=days), note)
    write_keep(bucket, backup, namespace, keep)
    if not bucket.keys(backup_prefix(backup) + MANIFEST):
        raise StepError(f"prune-backups has just started to delete {backup}. Check whether it is still listed.")
    return keep


def release_backup(bucket: Bucket, backup: str) -> bool:
    """Withdraw the request to keep a backup, and return whether there was one."""
    key = keep_key(backup)
    if not bucket.keys(key):
        return False
    bucket.each_layer(key, lambda layer: layer.delete(key), "removed")
    return True
