"""The ``.idx`` file of a chunk, which lists a row boundary after each MiB and ends with the chunk's length.

Each entry is an 8-byte big-endian offset into the uncompressed rows. This is MySQL Shell's format
(``modules/util/dump/dump_writer.cc``). Its loader reads only the last entry.
"""

from __future__ import annotations

from steps.backups.dumps.layout import InvalidDump

INTERVAL = 1024 * 1024
"""Approximate number of row bytes between index entries."""

ENTRY = 8
"""Size of an index entry in bytes."""

SUFFIX = ".idx"
"""Suffix that is appended to a chunk's file name to name its index."""


def chunk_length(file: str, index: bytes) -> int:
    """Return a chunk's uncompressed length, which is the last entry of its index file.

    `index` may be just the tail of the file. Raise InvalidDump if its length is invalid.
    """
    if not index or len(index) % ENTRY:
        raise InvalidDump(f"{file} has {len(index)} bytes, expected a multiple of {ENTRY}. The dump is damaged.")
    return int.from_bytes(index[-ENTRY:], "big")


class ChunkIndex:
    """Builds the index of one chunk while its rows are written. `length` is the number of bytes added so far."""

    def __init__(self) -> None:
        self.length = 0
        self._entries: list[int] = []
        self._next = INTERVAL

    def add(self, rows: bytes | memoryview) -> None:
        """Add the next block of row data, which may end in the middle of a row."""
        begin, self.length = self.length, self.length + len(rows)
        while self.length >= self._next:
            # Find the end of the first row that reaches the next multiple of `INTERVAL`.
            # If the next multiple of `INTERVAL` lies in an earlier block, search from the start of this block.
            offset = max(0, self._next - begin - 1)
            newline = bytes(rows[offset:]).find(b"\n")
            if newline < 0:
                return
            end = begin + offset + newline + 1
            self._entries.append(end)
            self._next = (end // INTERVAL + 1) * INTERVAL

    def dump(self) -> bytes:
        return b"".join(entry.to_bytes(ENTRY, "big") for entry in (*self._entries, self.length))
