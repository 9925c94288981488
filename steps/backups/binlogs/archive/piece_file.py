"""Streams the file of a binlog piece to and from S3. The file is a binary log that contains only whole transactions."""

import hashlib
import io
import json
import sys
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from datetime import datetime
from typing import IO, cast

import zstandard

from steps.backups.binlogs.archive.documents import DamagedArchive, Piece
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.encryption import (
    HOW_TO_ACCEPT,
    Cipher,
    DecryptionError,
    Keyring,
    Readable,
    check_plain_allowed,
    fingerprint_in,
)
from steps.clients.mysql.binlog.events import (
    CHUNK_BYTES,
    MAGIC,
    PAYLOAD,
    CorruptBinlog,
    Event,
    Transaction,
    payload_header,
)
from steps.clients.mysql.binlog.scanner import Batch, Scanner, Screen
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.clients.s3.download import ObjectStream
from steps.clients.s3.retry import ObjectArchived, ObjectNotFound
from steps.clients.s3.upload import Upload
from steps.core.errors import StepError
from steps.core.timestamps import from_microseconds

PIECE_BYTES = 8 << 20
"""Maximum size of the events in a binlog piece. When it is reached, the archiver starts a new piece."""


class PieceWriter:
    """Writes the binlog piece that follows `previous`. `size` is the total size of the events so far, in bytes."""

    def __init__(
        self, archive: Archive, previous: Piece, format_description: bytes, source: str, keyring: Keyring | None
    ) -> None:
        self._archive, self._previous, self._source = archive, previous, source
        key = archive.new_file_key(previous.number + 1)
        self._cipher = Cipher.new(keyring, key) if keyring else None
        self._upload = Upload(archive.bucket, key, self._cipher.sealer if self._cipher else None)
        self._zstd = zstandard.ZstdCompressor(level=1, write_checksum=True).compressobj()
        self._buffer = bytearray(MAGIC + format_description)
        self._single: list[Gtid] = []
        self._batched: dict[str, list[int]] = {}
        self._times: list[datetime] = []
        self.size = self._largest = 0

    def add(self, transaction: Transaction, events: Iterable[Event]) -> None:
        """Append a transaction. If this fails, the binlog piece contains a partial transaction and must be aborted."""
        for event in events:
            if event.type == PAYLOAD:
                self._largest = max(self._largest, payload_header(event)[0])
            self._write(event.data)
            for chunk in event.rest:
                self._write(chunk)
        self._single.append(transaction.gtid)
        self._times.append(transaction.committed)
        self._largest = max(self._largest, transaction.size)
        self.size += transaction.size

    def add_batch(self, batch: Batch) -> None:
        """Append ordinary transactions. If this fails, the binlog piece must be aborted."""
        self._write(batch.data)
        self._batched.setdefault(batch.source, []).extend(batch.numbers)
        self._times += [from_microseconds(min(batch.times)), from_microseconds(max(batch.times))]
        self._largest = max(self._largest, batch.largest)
        self.size += len(batch.data)

    def finish(self) -> Piece:
        """Store a binlog piece's file, then its manifest. Raise ObjectExists if another archiver wrote it first."""
        try:
            self._upload.write(self._zstd.compress(self._buffer) + self._zstd.flush())
            self._upload.finish()
        except StepError:
            self.abort()
            raise
        gtids = GtidSet.of(self._single)
        for source, numbers in self._batched.items():
            gtids |= GtidSet.of_numbers(source, numbers)
        last_commit = max(self._times)
        key = fingerprint_in(self._cipher and self._cipher.description)
        key_since = self._previous.key_since if key == self._previous.key else 0
        piece = Piece(
            number=self._previous.number + 1,
            known=self._previous.known | gtids,
            newest=max(self._previous.newest, last_commit),
            gaps=self._previous.gaps,
            gtids=gtids,
            first_commit=min(self._times),
            last_commit=last_commit,
            largest=self._largest,
            source=self._source,
            file=self._upload.key,
            size=self._upload.size,
            sha256=self._upload.sha256,
            key=key,
            key_since=key_since or self._previous.number + 1,
        )
        try:
            self._archive.append(piece, self._cipher)
        except ObjectExists:
            self._archive.bucket.delete(piece.file)
            raise
        return piece

    def abort(self) -> None:
        """Discard the uploaded parts."""
        self._upload.abort()

    def _write(self, data: bytes) -> None:
        self._buffer += data
        if len(self._buffer) >= CHUNK_BYTES:
            self._upload.write(self._zstd.compress(self._buffer))
            self._buffer.clear()


def cipher_of(piece: Piece, keyring: Keyring | None) -> Cipher | None:
    """Return the cipher that decrypts a binlog piece, or None if the piece is not encrypted.

    Raises:
        StepError: The key is not in the keyring, or the manifest was modified.
        Refused: The piece is not encrypted, but must be.
    """
    if not piece.stored.get("encryption"):
        action = f"Start from a later backup, or stop before this piece. {HOW_TO_ACCEPT}"
        check_plain_allowed(keyring, f"The binlog {piece.file}", action)
        return None
    cipher = Cipher.of(piece.stored, keyring)
    cipher.open_manifest(json.dumps(piece.stored).encode())
    return cipher


def download(bucket: Bucket, piece: Piece) -> bytes:
    """Return the stored bytes of a binlog piece's file, for use as `content` in `open_file` and `open_piece`.

    Raises:
        DamagedArchive: The file is missing or does not match its manifest.
    """
    with _reporting_damage(piece), closing(_CheckedFile(bucket, piece)) as stored:
        content = b""
        while len(content) <= piece.size and (part := stored.read(piece.size + 1)):
            content += part
        return content


@contextmanager
def open_file(
    bucket: Bucket, piece: Piece, keyring: Keyring | None, content: bytes | None = None
) -> Iterator[IO[bytes]]:
    """Open a binlog piece as a binary log file that `mysqlbinlog` can read. It is streamed unless `content` is given.

    Raises:
        DamagedArchive: The file is missing or does not match its manifest.
    """
    with _reporting_damage(piece):
        cipher = cipher_of(piece, keyring)
        if content is not None and hashlib.sha256(content).hexdigest() != piece.sha256:
            raise CorruptBinlog("its SHA-256 does not match its manifest")
        with closing(_CheckedFile(bucket, piece)) if content is None else io.BytesIO(content) as stored:
            compressed: Readable = cipher.open(piece.file, stored) if cipher else stored
            plain = zstandard.ZstdDecompressor().stream_reader(cast(IO[bytes], compressed))
            yield io.BufferedReader(cast(io.RawIOBase, plain), CHUNK_BYTES)


@contextmanager
def open_piece(
    bucket: Bucket, piece: Piece, keyring: Keyring | None, content: bytes | None = None
) -> Iterator[Scanner]:
    """Open a reader for a binlog piece's transactions. Opening and reading raise the same errors as `open_file`."""
    with open_file(bucket, piece, keyring, content) as file:
        file.read(len(MAGIC))
        yield _PieceReader(piece, cast(io.BufferedReader, file))


@contextmanager
def _reporting_damage(piece: Piece) -> Iterator[None]:
    try:
        yield
    except (CorruptBinlog, DecryptionError, ObjectNotFound, zstandard.ZstdError) as error:
        raise DamagedArchive(
            f"The archived binlog {piece.file} with {piece.gtids} is damaged: {str(error).rstrip('.')}. Restore it "
            "from a copy of the bucket, or choose an earlier target or a later backup."
        ) from error
    except ObjectArchived as error:
        raise DamagedArchive(str(error)) from error


class _PieceReader(Scanner):
    """A binlog reader that raises DamagedArchive for corrupt data.

    It converts the errors itself, because it may be iterated outside the `with` block that opened it.
    """

    def __init__(self, piece: Piece, file: io.BufferedReader) -> None:
        super().__init__(file)
        self._piece = piece

    def scan(self, screen: Screen, count: int = sys.maxsize) -> Iterator[Batch | Transaction | Event]:
        with _reporting_damage(self._piece):
            yield from super().scan(screen, count)

    def __iter__(self) -> Iterator[Transaction | Event]:
        with _reporting_damage(self._piece):
            yield from super().__iter__()

    def _events(self, first: Event, left: int) -> Iterator[Event]:
        with _reporting_damage(self._piece):
            yield from super()._events(first, left)

    def _rest(self, data: bytes, length: int) -> Iterator[bytes]:
        with _reporting_damage(self._piece):
            yield from super()._rest(data, length)


class _CheckedFile(ObjectStream):
    """A stream of a binlog piece's file that verifies the SHA-256 before it returns the last bytes."""

    def __init__(self, bucket: Bucket, piece: Piece) -> None:
        super().__init__(bucket, piece.file)
        self._expected, self._sha256 = piece.sha256, hashlib.sha256()

    def read(self, size: int, /) -> bytes:
        data = super().read(size)
        self._sha256.update(data)
        if self.offset == self.size and self._sha256.hexdigest() != self._expected:
            raise CorruptBinlog("its SHA-256 does not match its manifest")
        return data
