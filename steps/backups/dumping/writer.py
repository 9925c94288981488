"""Writes the files of a backup, compressing chunks as they stream and recording sizes and checksums."""

import hashlib
import secrets
import threading
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import replace
from itertools import islice
from threading import BoundedSemaphore
from types import TracebackType

import zstandard

from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.layout import Chunk
from steps.backups.dump_format.manifest import MANIFEST, File, Manifest
from steps.backups.dump_format.packs import MIN_TABLES, PackWriter, is_packable
from steps.backups.dump_format.result_set import Block
from steps.backups.dump_format.row_hash import RowHash
from steps.backups.encryption import Cipher
from steps.clients.s3.bucket import Bucket, ObjectExists
from steps.clients.s3.inventory import delete_objects
from steps.clients.s3.small_objects import MIN_OBJECTS
from steps.clients.s3.time_limits import EARLY_RETRIES, short_time_limits
from steps.clients.s3.upload import Upload
from steps.core.errors import StepError
from steps.core.log import log

COMPRESSION_LEVEL = 1
"""The zstd level that MySQL Shell also uses. Higher levels cost more time than they save."""

CONNECTIONS = 16
"""Number of concurrent uploads of small files. The same number of files can be queued."""
_FILES_PER_TABLE = 3


class BackupWriter:
    """A thread-safe writer for the files of one backup. It records a manifest entry for each file.

    Args:
        prefix: Key prefix of the backup, including the trailing slash.
        advance: Progress callback that receives the number of rows written.
        cipher: Cipher for all files, or None for an unencrypted backup.

    Attributes:
        files: Manifest entries of the completed and the queued files, by name.
    """

    def __init__(
        self,
        bucket: Bucket,
        prefix: str,
        advance: Callable[[int], None],
        cipher: Cipher | None = None,
    ) -> None:
        self.bucket, self.prefix, self.files = bucket, prefix, dict[str, File]()
        self.cipher = cipher
        self.advance, self._ending = advance, False
        self._marker = ""
        self._lock = threading.Lock()
        self._queue: SmallFiles | None = None
        self._pack_writer, self._is_packing = PackWriter(self._put_object), False

    @contextmanager
    def in_background(self, *, tables: int = 0) -> Iterator[None]:
        """Queue small files and the completion of uploads, so that the source does not wait. The block's end waits.

        Args:
            tables: Number of tables. The files of many share objects if the backup is encrypted. MySQL Shell must be
                able to read an unencrypted one.
        """
        self._is_packing = tables >= MIN_TABLES and self.cipher is not None
        has_many_objects = tables * _FILES_PER_TABLE >= MIN_OBJECTS and not self._is_packing
        bucket = self.bucket.for_small_objects(self.prefix) if has_many_objects else self.bucket
        try:
            with short_time_limits(EARLY_RETRIES), SmallFiles(bucket.put) as self._queue:
                yield
                self._pack_writer.flush()
        finally:
            self._queue, self._is_packing = None, False

    @property
    def packs(self) -> dict[str, File]:
        return self._pack_writer.packs

    def put(self, name: str, content: bytes) -> None:
        if self.cipher:
            content = self.cipher.seal(name, content)
        position = None
        if self._is_packing and is_packable(name, len(content)):
            position = self._pack_writer.add(content)
        else:
            self._put_object(name, content)
        self._record(name, File(len(content), hashlib.sha256(content).hexdigest(), position=position))

    def _put_object(self, name: str, content: bytes) -> None:
        (self._queue or self.bucket).put(self.prefix + name, content)

    def claim(self, name: str) -> None:
        """Reserve the backup's name by creating a placeholder for one of its files, which is overwritten later.

        Raises:
            ObjectExists: Another backup has already created the file. That backup's files are not changed.
        """
        content = f"-- {secrets.token_hex(16)}\n".encode()
        self.bucket.put_new(self.prefix + name, content, placeholder=True)
        self._record(name, File(len(content), hashlib.sha256(content).hexdigest()))

    def mark(self, key: str, content: bytes) -> None:
        """Write a marker object that shows the backup is unfinished.

        The marker is unencrypted and is stored outside the backup's folder.
        """
        self._marker = key
        self.bucket.put(key, content)

    def unmark(self) -> None:
        if self._marker:
            with suppress(StepError):  # A leftover marker is harmless, so ignore a failure to delete it.
                self.bucket.delete(self._marker)

    def chunk(self, chunk: Chunk, blocks: Iterable[Block], keys: KeyRange | None = None) -> None:
        """Write one chunk with a known number. `keys` is its key range if the rows are in key order."""
        stream = _ChunkStream(self, chunk, keys)
        try:
            for block in blocks:
                stream.write(block)
            stream.finish(chunk)
        except BaseException:
            stream.upload.abort()
            raise

    def chunks(
        self, base: str, blocks: Iterable[Block], bytes_per_chunk: int, keys: KeyRange | None = None
    ) -> list[str]:
        """Write an unknown number of rows, starting new chunks as needed, and return the names of their files.

        If the rows are in primary key order, `keys` is their overall key range.

        The last chunk is marked by ``@@`` in its file name, but a file cannot be renamed once its upload has started.
        If the upload of the final rows has already started, an empty chunk is therefore added to carry that mark.
        """
        number = rows = 0

        def next_stream(last: bool) -> _ChunkStream:
            return _ChunkStream(self, Chunk(base, number, last), replace(keys, offset=rows) if keys else None)

        stream = next_stream(False)
        try:
            for block in blocks:
                if stream.length >= bytes_per_chunk:
                    rest = stream.end_row(block)
                    if stream.whole:
                        stream.finish(Chunk(base, number, False))
                        number, rows = number + 1, rows + stream.rows
                        stream = next_stream(False)
                    block = rest
                stream.write(block)
            if stream.upload.begun:
                stream.finish(Chunk(base, number, False))
                number, rows = number + 1, rows + stream.rows
                stream = next_stream(True)
            stream.finish(Chunk(base, number, True))
        except BaseException:
            stream.upload.abort()
            raise
        return [Chunk(base, each, each == number).file for each in range(number + 1)]

    def put_compressed(self, name: str, pieces: Iterable[bytes]) -> None:
        """Write a zstd file, and record the size and the checksum of its content."""
        upload, sha256, size = self.upload(name), hashlib.sha256(), 0
        compressor, remaining = zstandard.ZstdCompressor(level=COMPRESSION_LEVEL).compressobj(), iter(pieces)
        try:
            while block := b"".join(islice(remaining, 1000)):
                upload.write(compressor.compress(block))
                sha256.update(block)
                size += len(block)
            upload.write(compressor.flush())
            self.finish(upload, size)
        except BaseException:
            upload.abort()
            raise
        self._record(name, File(upload.size, upload.sha256, data_bytes=size, data_sha256=sha256.hexdigest()))

    def upload(self, name: str) -> Upload:
        """Start the upload of one file. Its name can be changed until the first part is sent."""
        cipher = self.cipher
        sealer = (lambda key: cipher.sealer(key.removeprefix(self.prefix))) if cipher else None
        return Upload(self.bucket, self.prefix + name, sealer)

    def finish(self, upload: Upload, data_bytes: int) -> None:
        """Complete an upload, and record the file with its uncompressed size."""
        upload.send_rest()
        if self._queue:
            self._queue.submit(upload.complete, upload.abort)
        else:
            upload.complete()
        self._record(upload.key.removeprefix(self.prefix), File(upload.size, upload.sha256, data_bytes=data_bytes))

    def end(self, manifest: Manifest) -> None:
        """Write ``tiphys.json``, which completes the backup. Raise ObjectExists if a different one already exists."""
        content = manifest.dump()
        if self.cipher:
            content = self.cipher.seal_manifest(content)
        self._ending = True
        try:
            self.bucket.put_new(self.prefix + MANIFEST, content)
        except ObjectExists:
            self._ending = False
            raise

    def give_up(self) -> None:
        """Delete the files written so far. Any that S3 fails to delete are logged and left in place.

        A write of ``tiphys.json`` that appeared to fail may have succeeded, so that file is deleted first. If this
        deletion fails, the other files are kept, because the backup may be listed as complete.
        """
        names = [*(name for name, file in self.files.items() if file.position is None), *self.packs]
        count = len(names) + self._ending
        try:
            if self._ending:
                self.bucket.delete(self.prefix + MANIFEST)
            delete_objects(self.bucket, [self.prefix + name for name in names])
        except StepError as error:
            log("files-not-removed", prefix=self.prefix, files=count, reason=str(error))
            return
        self.unmark()
        log("files-removed", prefix=self.prefix, files=count)

    def _record(self, name: str, file: File) -> None:
        with self._lock:
            self.files[name] = file


class _ChunkStream:
    def __init__(self, writer: BackupWriter, chunk: Chunk, keys: KeyRange | None = None) -> None:
        self.writer, self.keys = writer, keys
        self.upload = writer.upload(chunk.file)
        self.length = 0  # Before compression.
        self.rows = 0
        self.whole = True
        self._is_streaming = False
        self._row_hash = RowHash(uses_blake3=True)
        self._compressor = zstandard.ZstdCompressor(level=COMPRESSION_LEVEL).compressobj()

    def end_row(self, block: Block) -> Block:
        """Complete a partly written row with the first bytes of `block`, and return the rest of the block.

        Afterwards, `whole` is true if the row is complete.
        """
        if self.whole or not block.rows:
            return block
        # Newlines in values are escaped, so the first newline ends the row.
        end = bytes(block.data).index(b"\n") + 1
        self.write(Block(block.data[:end], 1))
        return Block(block.data[end:], block.rows - 1)

    def write(self, block: Block) -> None:
        if not len(block.data):
            return
        self.whole = block.data[-1] == ord("\n")
        if compressed := self._compressor.compress(block.data):  # zstd holds back the first 128 KiB.
            self._is_streaming = True
            self.upload.write(compressed)
        self._row_hash.update(block.data)
        self.length += len(block.data)
        self.rows += block.rows
        self.writer.advance(block.rows)

    def finish(self, chunk: Chunk) -> None:
        """Complete the upload under the file name of `chunk`."""
        self.upload.key = self.upload.key if self.upload.begun else self.writer.prefix + chunk.file
        name = self.upload.key.removeprefix(self.writer.prefix)
        if self._is_streaming:
            self.upload.write(self._compressor.flush())
            self.writer.finish(self.upload, self.length)
        else:
            self.writer.put(name, self._compressor.flush())
        keys = None if self.keys is None else self.keys.to_json()
        file = replace(self.writer.files[name], rows=self.rows, data_bytes=self.length, keys=keys)
        self.writer._record(name, self._row_hash.added_to(file))


class SmallFiles:
    """A context manager that writes files in a thread pool and waits for all of them on exit."""

    def __init__(self, write: Callable[[str, bytes], None]) -> None:
        self._write = write
        self._pool = ThreadPoolExecutor(CONNECTIONS)
        self._slots = BoundedSemaphore(2 * CONNECTIONS)
        self._error: BaseException | None = None

    def put(self, name: str, content: bytes) -> None:
        """Queue a file for writing. An error from an earlier file is raised here or on exit."""
        self.submit(lambda: self._write(name, content))

    def submit(self, request: Callable[[], None], undo: Callable[[], None] = lambda: None) -> None:
        """Queue a request like `put`. If it or an earlier one fails, `undo` is called."""
        self._slots.acquire()
        if self._error:
            self._slots.release()
            raise self._error
        self._pool.submit(self._run, request, undo)

    def _run(self, request: Callable[[], None], undo: Callable[[], None]) -> None:
        try:
            if self._error is None:
                request()
        except BaseException as error:
            self._error = self._error or error
        finally:
            self._slots.release()
        if self._error:
            undo()

    def __enter__(self) -> SmallFiles:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, where: TracebackType | None
    ) -> None:
        self._pool.shutdown()
        if error is None and self._error:
            raise self._error
