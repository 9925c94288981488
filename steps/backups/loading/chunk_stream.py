"""Streams the rows of a chunk file: decompresses them, verifies them and splits them into batches."""

import hashlib
import io
import re
from typing import IO, Protocol, cast

import zstandard

from steps.backups.dump_format.metadata import ChunkFile
from steps.backups.dump_format.source import Stream
from steps.backups.encryption import DecryptionError
from steps.core.errors import StepError

READ_BYTES = 128 * 1024
"""Read size in bytes. Loading a chunk uses a few buffers of this size, regardless of the chunk size."""


class DamagedChunk(StepError):
    """A chunk file does not match the dump's metadata."""


class Readable(Protocol):
    """A byte stream from which the MySQL driver reads rows."""

    def read(self, size: int = -1, /) -> bytes:
        """Return up to `size` bytes, or empty bytes at the end of the stream."""
        ...


class _Hashed(io.RawIOBase):
    """A stream wrapper that computes the size and SHA-256 of the bytes read."""

    def __init__(self, stream: Stream) -> None:
        super().__init__()
        self.stream, self.sha256, self.size = stream, hashlib.sha256(), 0

    def readable(self) -> bool:
        return True

    def read(self, size: int = -1, /) -> bytes:
        part = self.stream.read(size if size > 0 else READ_BYTES)
        self.sha256.update(part)
        self.size += len(part)
        return part


class ChunkRows:
    """The decompressed rows of one chunk. The chunk is verified before the end of the stream is reported."""

    def __init__(self, chunk: ChunkFile, stream: Stream) -> None:
        self.chunk, self.offset = chunk, 0
        self._raw = _Hashed(stream)
        # Limit the window size, which bounds the memory that one zstd frame can request.
        decompressor = zstandard.ZstdDecompressor(max_window_size=1 << 27)
        raw = cast(IO[bytes], self._raw)
        self._rows = decompressor.stream_reader(raw, read_size=READ_BYTES, read_across_frames=True, closefd=False)

    def read(self, size: int = READ_BYTES, /) -> bytes:
        """Return up to `size` bytes of rows, or empty bytes at the end of the chunk.

        Raises:
            DamagedChunk: The chunk cannot be decrypted or decompressed, or has the wrong size or checksum.
        """
        try:
            part: bytes = self._rows.read(size)
        except DecryptionError as error:
            raise DamagedChunk(str(error)) from error
        except zstandard.ZstdError as error:
            raise DamagedChunk(
                f"{self.chunk.file} cannot be decompressed: {error}. Restore from a different backup."
            ) from error
        self.offset += len(part)
        if not part or self.offset > self.chunk.data_bytes:
            self._check()
        return part

    def skip(self, size: int) -> None:
        """Skip `size` bytes of rows that are already loaded."""
        while size and (part := self.read(min(size, READ_BYTES))):
            size -= len(part)
        if size:
            raise DamagedChunk(
                f"{self.chunk.file} is shorter than the part that was already loaded from it, so it was "
                "truncated or replaced. Restore from a different backup."
            )

    def _check(self) -> None:
        if self.offset != self.chunk.data_bytes:
            raise DamagedChunk(
                f"{self.chunk.file} contains {'at least ' * (self.offset > self.chunk.data_bytes)}{self.offset} "
                f"bytes of rows, but the dump's metadata lists {self.chunk.data_bytes}. The file was truncated or "
                "replaced. Restore from a different backup."
            )
        while self._raw.read(READ_BYTES):
            pass
        if self.chunk.sha256 and self._raw.sha256.hexdigest() != self.chunk.sha256:
            raise DamagedChunk(
                f"{self.chunk.file} is damaged: its SHA-256 differs from the manifest. Restore from a different backup."
            )


class RowBatches:
    """Splits a stream of rows into batches at row boundaries.

    `next_batch` starts a batch and `read` returns its bytes. `size` is the number of bytes read from the current batch.

    Args:
        rows: Lines that end with a line feed. A backslash escapes the next character.
    """

    def __init__(self, rows: Readable) -> None:
        self._rows = rows
        self._ready = self._rest = b""
        self.size, self._limit, self._last = 0, 0, False

    def next_batch(self, limit: int) -> bool:
        """Start a batch of about `limit` bytes. Return False if no rows are left."""
        self.size, self._limit, self._last = 0, limit, False
        self._rest = self._rest or self._block()
        return bool(self._rest)

    def read(self, size: int = READ_BYTES, /) -> bytes:
        """Return up to `size` bytes of the current batch, or empty bytes at its end."""
        if not self._ready and not self._last:
            block, self._rest = self._rest or self._block(), b""
            if self.size + len(block) >= self._limit:
                # Cut the block if the batch's last row ends in it. Otherwise keep it whole, as a row can span blocks.
                end = self._end(block)
                self._last = end > 0 or not block
                block, self._rest = (block[:end], block[end:]) if end else (block, b"")
            self._ready = block
        data, self._ready = self._ready[:size], self._ready[size:]
        self.size += len(data)
        return data

    def _block(self) -> bytes:
        """Read a block that does not end in the middle of an escape sequence."""
        block = self._rows.read(READ_BYTES)
        while _escapes(block) % 2 and (more := self._rows.read(1)):
            block += more
        return block

    def _end(self, block: bytes) -> int:
        """Return the offset in `block` at which the batch ends, or 0 if the batch continues past `block`.

        A batch ends after the row that reaches its size limit.
        """
        start = max(0, self._limit - self.size - 1)
        while start and block[start - 1 : start] == b"\\":
            start -= 1
        found = _LINE_END.search(block, start)
        return found.end() if found else 0


_LINE_END = re.compile(rb"(?<!\\)(?:\\\\)*\n")
"""Matches the end of a row. A line feed after an odd number of backslashes is part of a value."""


def _escapes(block: bytes) -> int:
    return len(block) - len(block.rstrip(b"\\"))
