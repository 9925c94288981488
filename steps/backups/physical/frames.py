"""The frames of which the objects of a physical backup consist.

A skippable zstd frame precedes each of them, and gives its clone chunk number and its length, so that a reader can skip
a chunk without decompressing it.
"""

import struct
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Protocol

import zstandard

from steps.backups.dump_format.source import Stream
from steps.backups.encryption import DecryptionError
from steps.backups.physical.protocol import Buffer, Stage
from steps.clients.s3.retry import ObjectNotFound
from steps.core.errors import StepError

HEADER = struct.Struct("<IIII")
_SKIPPABLE = 0x184D2A50

_COMPRESSION = zstandard.ZstdCompressionParameters.from_level(1, window_log=20, hash_log=12, min_match=6)
"""zstd level 1 with a hash table of 16 KiB instead of 64 KiB, which fits in a CPU's first-level cache.

Compression takes the largest share of a backup's CPU time. The negative levels are faster still, but they omit Huffman
coding, which makes tables with text up to 40% larger.
"""


class DamagedObject(StepError):
    """An S3 object of a physical backup is missing or fails its integrity check.

    `name` is the object's name within the backup's folder.
    """

    def __init__(self, place: str, name: str, problem: str) -> None:
        super().__init__(f"The object {name} {problem}, so {place} cannot be restored. Use a different backup.")
        self.name = name


class BlockEncoder(Protocol):
    """Encodes the blocks of one object of a base or a differential, each as a frame of its own."""

    def encode(self, space: int, packets: memoryview) -> bytes:
        """Return the content of the frame for a descriptor and its data, which belongs to the tablespace `space`."""
        ...

    def close(self, *, is_complete: bool) -> None: ...


def object_name(stage: int, part: str) -> str:
    return f"{Stage(stage).name.lower().replace('_', '-')}.{part}.zst"


def data_object_name(stage: int, number: int) -> str:
    return object_name(stage, f"{number:06}")


def new_compressor() -> zstandard.ZstdCompressor:
    return zstandard.ZstdCompressor(compression_params=_COMPRESSION)


def encode_frame(compressor: zstandard.ZstdCompressor, chunk: int, packets: Buffer) -> bytes:
    return with_header(chunk, compressor.compress(packets))


def with_header(chunk: int, content: bytes) -> bytes:
    return HEADER.pack(_SKIPPABLE, 8, chunk, len(content)) + content


def read_frame(stream: Stream) -> tuple[int, bytes] | None:
    """Return the chunk number and the content of the next frame, or None at the end of the object."""
    if not (header := read_exactly(stream, HEADER.size)):
        return None
    _, _, chunk, length = HEADER.unpack(header)
    return chunk, read_exactly(stream, length)


def read_exactly(stream: Stream, size: int) -> bytes:
    """Return `size` bytes, or fewer at the end of the stream."""
    parts = []
    while size and (part := stream.read(size)):
        parts.append(part)
        size -= len(part)
    return b"".join(parts)


def split_block(packets: Buffer) -> tuple[memoryview, memoryview]:
    """Split a descriptor and its data packet before the first byte of the file's content."""
    view = memoryview(packets)
    start = 4 + int.from_bytes(view[:3], "little") + 5
    return view[:start], view[start:]


@contextmanager
def reporting_damage(place: str, name: str, error_type: type[DamagedObject] = DamagedObject) -> Iterator[None]:
    """Convert the errors that mean that an object is not as it was written."""
    try:
        yield
    except ObjectNotFound as error:
        raise error_type(place, name, "is missing") from error
    except (DecryptionError, zstandard.ZstdError, struct.error) as error:
        raise error_type(place, name, "is damaged, truncated or replaced") from error
