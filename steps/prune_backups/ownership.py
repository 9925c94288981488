"""Decides which unfinished backups and verification records belong to a namespace.

Their S3 keys contain the cluster's name but not its namespace, and other namespaces can use the same cluster name.
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property

from steps.binlogs.documents import FOLDER as BINLOGS
from steps.dumps.catalog import Catalog
from steps.dumps.layout import InvalidDump, loads
from steps.s3.bucket import Bucket, ObjectNotFound
from steps.s3.retry import ObjectUnreadable


@dataclass
class Ownership:
    bucket: Bucket
    catalog: Catalog
    namespace: str

    def owns(self, recorded_namespace: str, unprefixed: bool) -> bool:
        """Return whether an unfinished backup or a verification record belongs to this namespace.

        Earlier versions of Tiphys did not record the namespace. An item without one belongs to this namespace if two
        conditions hold: it is under the bucket's configured key prefix, and no other namespace has data under that
        prefix.
        """
        if recorded_namespace:
            return recorded_namespace == self.namespace
        return not unprefixed and not self._is_shared

    def owns_record(self, layer: Bucket, key: str) -> bool:
        """Return whether a verification record belongs to this namespace."""
        recorded = ""
        with suppress(ObjectNotFound, ObjectUnreadable, InvalidDump):
            recorded = str(loads(key, layer.get(key)).get("namespace") or "")
        return self.owns(recorded, layer is self.bucket.unprefixed)

    @cached_property
    def _is_shared(self) -> bool:
        namespaces = {
            *(backup.namespace for backup in self.catalog.backups if not backup.unprefixed),
            *(backup.namespace for backup in self.catalog.unfinished if not backup.unprefixed),
            *self.bucket.own.folders(f"{BINLOGS}/"),
        }
        return bool(namespaces - {"", self.namespace})
