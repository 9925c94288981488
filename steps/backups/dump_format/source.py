"""A common interface for reading a dump from a local directory or an S3 prefix."""

import io
import os
import posixpath
import threading
from collections.abc import Mapping
from contextlib import closing
from functools import cached_property
from pathlib import Path
from typing import Protocol

from steps.backups.documents import InvalidDump, loads
from steps.backups.dump_format.manifest import MANIFEST, Manifest, check_name
from steps.backups.dump_format.packs import PREFIX as PACK_PREFIX
from steps.backups.dump_format.packs import PackReader
from steps.backups.encryption import (
    HEADER_BYTES,
    HOW_TO_ACCEPT,
    Cipher,
    DecryptionError,
    Keyring,
    check_plain_allowed,
    read_to_end,
    stored_offset,
)
from steps.clients.s3 import small_objects
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.download import ObjectStream
from steps.clients.s3.retry import ObjectNotFound
from steps.core.errors import StepError

MAX_MANIFEST_BYTES = 256 * 2**20
"""Enough for more than a million files. Parsing a manifest takes several times its size in memory."""


class Stream(Protocol):
    def read(self, size: int, /) -> bytes:
        """Return up to `size` bytes, or no bytes at the end of the stream."""
        ...

    def close(self) -> None: ...


class Source(Protocol):
    """Thread-safe read access to the files of one dump."""

    place: str
    """The dump's location for messages: a directory path or ``s3://bucket/prefix``."""

    def files(self) -> Mapping[str, int]:
        """Return the stored size in bytes of each file, by name."""
        ...

    def open(self, name: str) -> Stream:
        """Open a file. An encrypted file is decrypted and authenticated as it is read."""
        ...


def read_all(source: Source, name: str) -> bytes:
    """Read a small file into memory."""
    return _read_and_close(source.open(name))


def download_manifest(bucket: Bucket, prefix: str) -> bytes:
    """Return the tiphys.json under a prefix as it is stored. Raise InvalidDump if it is too large."""
    with closing(ObjectStream(bucket, prefix + MANIFEST)) as stream:
        head = stream.read(2**20)
        if stream.size > MAX_MANIFEST_BYTES:
            limit = MAX_MANIFEST_BYTES // 2**20
            raise InvalidDump(f"{MANIFEST} is damaged: it is larger than {limit} MiB. Use a different backup.")
        return head + read_to_end(stream)


def stored_manifest(bucket: Bucket, prefix: str) -> Manifest:
    """Return the manifest of a dump or a physical backup. This needs no key, and does not authenticate it."""
    return Manifest.parse(download_manifest(bucket, prefix), physical=True)


def _read_and_close(stream: Stream) -> bytes:
    try:
        return read_to_end(stream)
    finally:
        stream.close()


class _DecryptingSource:
    """Base class for reading a dump's files. If the dump is encrypted, files are decrypted as they are read."""

    place: str
    _named_prefix = ""
    """The dump's prefix, if the dump was selected by its name."""

    def __init__(self, keyring: Keyring | None = None) -> None:
        self._lock, self._keyring = threading.Lock(), keyring
        self._manifest: bytes | None = None
        self._cipher: Cipher | None = None
        self._headers: dict[str, bytes] = {}
        self._packs: PackReader | None = None

    def files(self) -> Mapping[str, int]:
        """Return the stored size of each file. If the dump has packs, this needs its key."""
        objects = self.objects()
        if any(name.startswith(PACK_PREFIX) for name in objects):
            self._manifest_and_cipher()
        return self._packs.sizes(objects) if self._packs else objects

    def objects(self) -> Mapping[str, int]:
        """Return the size of each object in the dump's folder."""
        raise NotImplementedError

    def open(self, name: str) -> Stream:
        """Open a file, decrypting it if necessary. Raise StepError if the file or its encryption key is missing."""
        manifest, cipher = self._manifest_and_cipher()
        if name == MANIFEST and not manifest:
            # A manifest that has appeared since would be returned without authentication.
            raise ObjectNotFound(str(missing_file(self.place, name)))
        if cipher is None:
            self._check_plain_allowed()
        if name == MANIFEST:
            return io.BytesIO(manifest)
        stored = io.BytesIO(self._packs.read(name)) if self._packs and name in self._packs else self._open(name)
        return stored if cipher is None else cipher.open(name, stored)

    def open_at(self, name: str, position: int) -> Stream:
        """Open an encrypted file at a position of its content."""
        if name not in self._headers:
            self._headers[name] = self._read_range(name, 0, HEADER_BYTES)
        stream = self.cipher().open(name, self._open(name, stored_offset(position)))
        try:
            stream.resume(self._headers[name], position)
        except BaseException:
            stream.close()
            raise
        return stream

    def cipher(self) -> Cipher:
        """Return the cipher of a backup that must be encrypted."""
        if (cipher := self._manifest_and_cipher()[1]) is None:
            raise DecryptionError(f"{MANIFEST} of {self.place} was modified: it lists no encryption.")
        return cipher

    @property
    def is_encrypted(self) -> bool:
        return self._manifest_and_cipher()[1] is not None

    def _check_plain_allowed(self) -> None:
        """Allow a local folder, because steps write their rehearsals to one."""

    def _open(self, name: str, start: int = 0) -> Stream:
        raise NotImplementedError

    def _stored_manifest(self) -> bytes:
        return _read_and_close(self._open(MANIFEST))

    def _read_range(self, name: str, start: int, size: int) -> bytes:
        with closing(self._open(name, start)) as stream:
            return stream.read(size)

    def _manifest_and_cipher(self) -> tuple[bytes, Cipher | None]:
        """Return ``tiphys.json`` (empty if it is missing) and the cipher (None if the dump is not encrypted)."""
        with self._lock:
            if self._manifest is None:
                self._manifest, self._cipher = self._read_manifest()
            return self._manifest, self._cipher

    def _read_manifest(self) -> tuple[bytes, Cipher | None]:
        try:
            content = self._stored_manifest()
        except ObjectNotFound:
            return b"", None
        keyring, document = self._keyring or Keyring.read(os.environ), loads(MANIFEST, content)
        check_name(document, self._named_prefix)
        if not document.get("encryption"):
            return content, None
        cipher = Cipher.of(document, keyring)
        content = cipher.open_manifest(content)
        if document.get("packs"):
            self._packs = PackReader(Manifest.parse(content), self._read_range)
        return content, cipher


class FolderSource(_DecryptingSource):
    """A dump in a local directory."""

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.folder, self.place = folder, str(folder)

    def objects(self) -> Mapping[str, int]:
        if not self.folder.is_dir():
            raise StepError(f"The directory {self.folder} does not exist. Specify a directory that contains a dump.")
        return {path.name: path.stat().st_size for path in self.folder.iterdir() if path.is_file()}

    def beside(self, backup: str) -> FolderSource:
        """Return another backup in the same parent directory."""
        return FolderSource(self.folder.resolve().parent / backup)

    def _open(self, name: str, start: int = 0) -> Stream:
        try:
            file = (self.folder / name).open("rb")
        except FileNotFoundError:
            raise ObjectNotFound(str(missing_file(self.place, name))) from None
        file.seek(start)
        return file


class S3Source(_DecryptingSource):
    """A dump under a bucket prefix, which must end with a slash.

    If `keyring` is given, it is used instead of the encryption keys in the environment. With `by_address`, the user
    has chosen a location instead of a name, so the folder may hold any backup.
    """

    def __init__(
        self, bucket: Bucket, prefix: str, keyring: Keyring | None = None, *, by_address: bool = False
    ) -> None:
        super().__init__(keyring)
        self._named_prefix = "" if by_address else prefix
        self.bucket, self.prefix = bucket.holder(prefix), prefix
        self.place = self.bucket.url(prefix)
        self._small_files: frozenset[str] = frozenset()

    def objects(self) -> Mapping[str, int]:
        """Return the stored size of each object directly under the prefix.

        Raises:
            StepError: The bucket does not exist, or the credentials are invalid.
            Temporary: S3 is unavailable.
        """
        sizes = {key.removeprefix(self.prefix): size for key, size in self.bucket.keys(self.prefix).items()}
        sizes = {name: size for name, size in sizes.items() if name and "/" not in name}
        small_files = frozenset(name for name, size in sizes.items() if size <= small_objects.MAX_BYTES)
        self._small_files = small_files if len(small_files) >= small_objects.MIN_OBJECTS else frozenset()
        return sizes

    def beside(self, backup: str) -> S3Source:
        """Return another backup in the same folder of the bucket."""
        parent = posixpath.dirname(self.prefix.rstrip("/"))
        return S3Source(self.bucket, posixpath.join(parent, backup, ""), self._keyring)

    def _check_plain_allowed(self) -> None:
        check_plain_allowed(self._keyring or Keyring.read(os.environ), self.place, HOW_TO_ACCEPT)

    def _open(self, name: str, start: int = 0) -> Stream:
        if name in self._small_files and not start:
            return io.BytesIO(self._small_file_bucket.get(self.prefix + name))
        return ObjectStream(self.bucket, self.prefix + name, start)

    @cached_property
    def _small_file_bucket(self) -> Bucket:
        return self.bucket.for_small_objects(self.prefix)

    def _stored_manifest(self) -> bytes:
        return download_manifest(self.bucket, self.prefix)

    def _read_range(self, name: str, start: int, size: int) -> bytes:
        return self.bucket.head(self.prefix + name, size, start)


def missing_file(place: str, name: str) -> StepError:
    return StepError(
        f"{place} has no {name}, so the dump is incomplete. Restore from a different backup (backup=NAME)."
    )
