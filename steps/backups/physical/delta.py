"""Stores a block of a differential as its changes against the base, and rebuilds it.

Only content is compared. Page LSNs would miss changes after a data directory has been reset to an earlier copy.
"""

import ctypes
import struct
from collections.abc import Iterable
from functools import cache

import zstandard

from steps.backups.physical import frames
from steps.backups.physical.base import Base, BlockReader, StoredBlock
from steps.backups.physical.frames import split_block
from steps.backups.physical.protocol import Block

PAGE_BYTES = 16 * 1024
"""The unit in which blocks are compared. It need not be the server's page size."""
_RECORD = struct.Struct("<IQ16sH")
"""The base's object and position, the tag of the new block, and the number of changed pages."""
_NOT_IN_BASE = 0
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3


class WrongBlock(ValueError):
    """A rebuilt block is not the one that was backed up."""


class DeltaCodec:
    """Encodes or rebuilds the blocks of one object of a differential."""

    def __init__(self, base: Base) -> None:
        _reuse_freed_memory()
        self._base, self._reader = base, BlockReader(base)
        self._compressor = frames.new_compressor()

    def encode(self, space: int, packets: memoryview) -> bytes:
        head, new = split_block(packets)
        tag = self._base.tag(new)
        stored = self._base.find(space, Block.parse(head[4:]).offset)
        changed: list[int] = []
        if stored is None:
            stored, changes = StoredBlock(_NOT_IN_BASE, 0, b""), self._compressor.compress(new)
        elif stored.tag == tag:
            changes = b""
        else:
            old_packets = self._reader.read(stored.object, stored.position)
            _, old = split_block(old_packets)
            changed = _changed_pages(old_packets, new)
            changes = _compress_against(_pages(old, changed), _pages(new, changed))
        record = _RECORD.pack(stored.object, stored.position, tag, len(changed))
        return b"".join([record, struct.pack(f"<{len(changed)}H", *changed), head, changes])

    def decode(self, content: bytes) -> bytes:
        """Return the packets that `encode` got. Raise WrongBlock if the base yields other data."""
        number, position, tag, count = _RECORD.unpack_from(content)
        changed = struct.unpack_from(f"<{count}H", content, _RECORD.size)
        head, changes = split_block(memoryview(content)[_RECORD.size + 2 * count :])
        if number == _NOT_IN_BASE:
            parts = [memoryview(zstandard.ZstdDecompressor().decompress(changes))]
        else:
            _, old = split_block(self._reader.read(number, position))
            new_pages = _decompress_against(_pages(old, changed), changes) if changed else b""
            parts = _merged(old[: Block.parse(head[4:]).length], changed, memoryview(new_pages))
        packets = b"".join([head, *parts])
        if self._base.tag(memoryview(packets)[len(head) :]) != tag:
            raise WrongBlock
        return packets

    def close(self, *, is_complete: bool = True) -> None:
        self._reader.close()


@cache
def _reuse_freed_memory() -> None:
    """Keep glibc from returning each block's buffers to the kernel, which costs a third of the CPU time."""
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):
        mallopt(_M_MMAP_THRESHOLD, 4 << 20)
        mallopt(_M_TRIM_THRESHOLD, 8 << 20)


def _changed_pages(old_packets: bytes, new: memoryview) -> list[int]:
    head, _ = split_block(old_packets)

    def is_unchanged(start: int) -> bool:
        # This compares without a copy, and is much faster than the comparison of two views.
        return old_packets.startswith(new[start : start + PAGE_BYTES], len(head) + start)

    return [start // PAGE_BYTES for start in range(0, len(new), PAGE_BYTES) if not is_unchanged(start)]


def _pages(block: memoryview, numbers: Iterable[int]) -> bytes:
    return b"".join(block[number * PAGE_BYTES : (number + 1) * PAGE_BYTES] for number in numbers)


def _merged(old: memoryview, changed: Iterable[int], new_pages: memoryview) -> list[memoryview]:
    """Return the parts of a block in order, taking the changed pages from `new_pages`."""
    parts, end = [], 0
    for index, number in enumerate(changed):
        parts += [old[end : number * PAGE_BYTES], new_pages[index * PAGE_BYTES : (index + 1) * PAGE_BYTES]]
        end = (number + 1) * PAGE_BYTES
    return [*parts, old[end:]]


def _dictionary(old_pages: bytes) -> zstandard.ZstdCompressionDict:
    return zstandard.ZstdCompressionDict(old_pages, dict_type=zstandard.DICT_TYPE_RAWCONTENT)


def _compress_against(old_pages: bytes, new_pages: bytes) -> bytes:
    # zstd ignores the part of a dictionary beyond eight times its hash table, and a larger table is much slower.
    bits = max(len(old_pages) - 1, PAGE_BYTES).bit_length()
    parameters = zstandard.ZstdCompressionParameters.from_level(1, window_log=bits + 1, hash_log=bits - 3, min_match=7)
    return zstandard.ZstdCompressor(dict_data=_dictionary(old_pages), compression_params=parameters).compress(new_pages)


def _decompress_against(old_pages: bytes, changes: memoryview) -> bytes:
    return zstandard.ZstdDecompressor(dict_data=_dictionary(old_pages)).decompress(changes)
