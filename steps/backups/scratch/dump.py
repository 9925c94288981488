"""The temporary dump that carries tables between another server and a live cluster."""

import os
from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import partial
from typing import ClassVar

from steps.backups.catalog.origin import OPERATOR_REQUESTS
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source, Source
from steps.backups.dumping.dump import DumpOptions, write_dump
from steps.backups.dumping.memory import BYTES_PER_CHUNK, MEMORY_MIB, plan_memory
from steps.backups.dumping.snapshot import Snapshot, take_snapshot
from steps.backups.encryption import Keyring
from steps.backups.loading.rows import Target
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import abort_upload, delete_objects, list_uploads
from steps.core.log import log

TakeSnapshot = Callable[[int], AbstractContextManager[Snapshot]]
"""Takes a snapshot with the given number of readers."""


@dataclass(frozen=True)
class RunDump:
    """A dump that belongs to one run. It is outside `backups/`, so it is never treated as a backup."""

    runbook: ClassVar[str]
    reserved_mib: ClassVar[int] = 0
    bucket: Bucket
    namespace: str
    workflow: str

    @property
    def prefix(self) -> str:
        return f"runs/{self.workflow}/{self.runbook}.{self.namespace}/"

    @property
    def source(self) -> Source:
        keyring = Keyring.read(os.environ)
        # The parameter `accept` covers the named backup, but not this dump.
        return S3Source(self.bucket, self.prefix, replace(keyring, accepts_plain=False) if keyring else None)

    @property
    def _name(self) -> str:
        return f"{self.runbook}.{self.namespace}.{self.workflow}"

    def is_complete(self) -> bool:
        return bool(self.bucket.keys(self.prefix + MANIFEST))

    def write_tables(self, server: Target, selection: Selection, cluster: str = "", live: bool = False) -> None:
        """Dump the requested tables of a scratch server or a primary."""
        subject = "the primary" if live else "the scratch server"
        take = partial(take_snapshot, server.host, server.port, server.credentials, what=subject, watch=live)
        self.write_snapshot(take, selection, subject, cluster)

    def write_snapshot(
        self, take: TakeSnapshot, selection: Selection, subject: str, cluster: str = "", *, allow_ddl: bool = False
    ) -> Snapshot:
        """Dump a snapshot, encrypted like a backup. The files of an interrupted attempt are deleted first."""
        self.delete()
        budget = plan_memory(MEMORY_MIB - self.reserved_mib, 4)
        self.bucket.part_bytes = budget.part_bytes
        options = DumpOptions(self._name, cluster, self.namespace, subject, selection, frozenset(), BYTES_PER_CHUNK)
        options = replace(options, keyring=Keyring.read(os.environ), allow_ddl=allow_ddl)
        with take(budget.readers) as snapshot:
            write_dump(self.bucket, self.prefix, snapshot, options, sealed=True)
        return snapshot

    def delete(self) -> None:
        if keys := self.bucket.keys(self.prefix):
            # Delete the manifest before the data files, so that a partly deleted dump never looks complete.
            self.bucket.delete(self.prefix + MANIFEST)
            delete_objects(self.bucket, keys)
            log("files-removed", prefix=self.prefix, files=len(keys))
        # Also delete the marker for an unfinished encrypted dump, which an interrupted `write_dump` leaves behind.
        self.bucket.delete(f"{OPERATOR_REQUESTS}/{self._name}")
        for upload in list_uploads(self.bucket, self.prefix):
            abort_upload(self.bucket, upload)
