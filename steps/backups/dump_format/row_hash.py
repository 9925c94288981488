"""The hash of a chunk's uncompressed rows, with which `verify-backup` compares a restored table."""

import hashlib
from dataclasses import replace

from blake3 import blake3

from steps.backups.dump_format.manifest import File


class RowHash:
    """BLAKE3 or SHA-256. Both resist collisions, but BLAKE3 is ten times as fast on a CPU without SHA instructions."""

    def __init__(self, *, uses_blake3: bool) -> None:
        self._uses_blake3 = uses_blake3
        self._hash = blake3() if uses_blake3 else hashlib.sha256()

    @classmethod
    def like(cls, file: File) -> RowHash:
        """Return an empty hash of the kind that a manifest entry has."""
        return cls(uses_blake3=file.data_blake3 is not None)

    def update(self, rows: bytes | memoryview) -> None:
        self._hash.update(rows)

    def added_to(self, file: File) -> File:
        """Return the manifest entry with the digest."""
        digest = self._hash.hexdigest()
        return replace(file, data_blake3=digest) if self._uses_blake3 else replace(file, data_sha256=digest)

    def matches(self, file: File) -> bool:
        return self.added_to(file) == file
