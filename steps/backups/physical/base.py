"""A base: a physical backup whose blocks can be found by tablespace and offset, and read one at a time.

Each data object has an index, and one directory says which index covers each part of a tablespace. A reader therefore
keeps only the directory and a few indexes in memory.
"""

import struct
from bisect import bisect_right
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property, lru_cache
from typing import NamedTuple

import zstandard

from steps.backups.dump_format.manifest import MANIFEST, BaseReference, Manifest
from steps.backups.dump_format.source import FolderSource, S3Source, Stream, read_all
from steps.backups.encryption import Cipher
from steps.backups.physical import frames
from steps.backups.physical.frames import DamagedObject, data_object_name, read_exactly, reporting_damage, split_block
from steps.backups.physical.protocol import Block, Stage

DIRECTORY = "directory"
_ENTRY = struct.Struct("<IQQ16s")
"""A block in an index: its tablespace, its offset there, its position in the object, and its tag."""
_RUN = struct.Struct("<IQQI")
"""Consecutive blocks in the directory: their tablespace, their first and last offset, and their object's number."""
_CACHED_INDEXES = 16
_OPEN_STREAMS = 6
"""A base was written over several connections, so neighboring small files are in different objects."""
_SKIPPED_BYTES = 2 << 20
"""A reader reads through a gap of up to this size, which is faster than a new request."""


class DamagedBase(DamagedObject):
    """An object of a base is missing or damaged."""


class StoredBlock(NamedTuple):
    """The place of a block in a base, and the tag of its content."""

    object: int
    position: int
    tag: bytes


def _index_name(number: int) -> str:
    return f"file-copy.{number:06}.index"


class BaseWriter:
    """Writes the indexes and the directory of a new base, with the function `put`."""

    def __init__(self, put: Callable[[str, bytes], None], cipher: Cipher) -> None:
        self.put, self.tag = put, cipher.tagger()
        self.runs: list[tuple[int, int, int, int]] = []

    def encoder(self, number: int) -> frames.BlockEncoder:
        return _IndexingEncoder(self, number)

    def finish(self) -> None:
        self.put(DIRECTORY, b"".join(_RUN.pack(*run) for run in sorted(self.runs)))


class _IndexingEncoder:
    def __init__(self, writer: BaseWriter, number: int) -> None:
        self._writer, self._number = writer, number
        self._compressor = frames.new_compressor()
        self._index = bytearray()
        self._runs: list[tuple[int, int, int, int]] = []
        self._position = 0
        self._next_block: tuple[int, int] | None = None

    def encode(self, space: int, packets: memoryview) -> bytes:
        head, data = split_block(packets)
        offset = Block.parse(head[4:]).offset
        self._index += _ENTRY.pack(space, offset, self._position, self._writer.tag(data))
        continues_run = (space, offset) == self._next_block
        first = self._runs.pop()[1] if continues_run else offset
        self._runs.append((space, first, offset, self._number))
        self._next_block = space, offset + len(data)
        content = self._compressor.compress(packets)
        self._position += frames.HEADER.size + len(content)
        return content

    def close(self, *, is_complete: bool) -> None:
        if is_complete:
            self._writer.put(_index_name(self._number), bytes(self._index))
            self._writer.runs.extend(self._runs)


class Base:
    """Thread-safe read access to a base.

    Raises:
        ObjectNotFound: The base has no manifest.
        StepError: Its key is missing, or its manifest was modified.
    """

    def __init__(self, source: FolderSource | S3Source) -> None:
        self.source = source
        self.manifest = Manifest.parse(read_all(source, MANIFEST), physical=True)
        self.tag = source.cipher().tagger()
        self._index = lru_cache(_CACHED_INDEXES)(self._read_index)

    @property
    def reference(self) -> BaseReference:
        manifest = self.manifest
        return BaseReference(manifest.name, str((manifest.encryption or {})["mac"]), manifest.size)

    def find(self, space: int, offset: int) -> StoredBlock | None:
        """Return the block that starts at an offset of a tablespace, if the base has one."""
        after = bisect_right(self._directory, (space, offset), key=lambda run: run[:2])
        if not after:
            return None
        run_space, _, last, number = self._directory[after - 1]
        return self._index(number).get((space, offset)) if run_space == space and offset <= last else None

    @cached_property
    def _directory(self) -> list[tuple[int, int, int, int]]:
        with reporting_damage(self.source.place, DIRECTORY, DamagedBase):
            return list(_RUN.iter_unpack(read_all(self.source, DIRECTORY)))

    def _read_index(self, number: int) -> dict[tuple[int, int], StoredBlock]:
        name = _index_name(number)
        with reporting_damage(self.source.place, name, DamagedBase):
            entries = _ENTRY.iter_unpack(read_all(self.source, name))
            return {(space, offset): StoredBlock(number, position, tag) for space, offset, position, tag in entries}


@dataclass
class _OpenObject:
    stream: Stream
    position: int


class BlockReader:
    """Reads blocks of a base for one thread. Neighboring blocks share a request."""

    def __init__(self, base: Base) -> None:
        self._source = base.source
        self._open: dict[int, _OpenObject] = {}
        self._decompressor = zstandard.ZstdDecompressor()

    def read(self, number: int, position: int) -> bytes:
        """Return the packets of a block. Raise DamagedBase if it cannot be decrypted or decompressed."""
        name = data_object_name(Stage.FILE_COPY, number)
        with reporting_damage(self._source.place, name, DamagedBase):
            opened = self._seek(number, name, position)
            _, content = frames.read_frame(opened.stream) or (0, b"")
            opened.position = position + frames.HEADER.size + len(content)
            return self._decompressor.decompress(content)

    def _seek(self, number: int, name: str, position: int) -> _OpenObject:
        opened = self._open.get(number)
        if opened and 0 <= position - opened.position <= _SKIPPED_BYTES:
            read_exactly(opened.stream, position - opened.position)
            self._open[number] = self._open.pop(number)  # The first entry is the least recently used one.
            return opened
        if opened or len(self._open) == _OPEN_STREAMS:
            self._open.pop(number if opened else next(iter(self._open))).stream.close()
        self._open[number] = _OpenObject(self._source.open_at(name, position), position)
        return self._open[number]

    def close(self) -> None:
        while self._open:
            self._open.popitem()[1].stream.close()
