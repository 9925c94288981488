"""A dictionary that compiled code can read without the GIL. ``byte_map.pxd`` has the C types."""

from array import array

import cython

if not cython.compiled:
    from steps.core.buffers import copy, is_equal

_FIRST_SLOTS = 16


class ByteMap:
    """Maps bytes and a tag to a number of 0 or more. It is not thread-safe."""

    def __init__(self) -> None:
        self._items: dict[tuple[bytes, int], int] = {}
        self._rebuild(_FIRST_SLOTS, 0)

    def get(self, buffer: bytes, start: int, stop: int, tag: int) -> int:
        """Return the number for a range of a buffer, or -1 if there is none."""
        return self._values[self._slot(buffer, start, stop, tag)]

    def put(self, key: bytes, tag: int, value: int) -> None:
        self._items[key, tag] = value
        is_crowded = 2 * len(self._items) > len(self._values)
        if is_crowded or self._used + len(key) > len(self._keys):
            self._rebuild(len(self._values) * (2 if is_crowded else 1), 2 * (self._used + len(key)))
        else:
            self._insert(key, tag, value)

    def _rebuild(self, slots: int, key_bytes: int) -> None:
        self._keys, self._used = bytearray(key_bytes), 0
        self._starts = array("q", [0]) * slots
        self._lengths = array("q", [0]) * slots
        self._tags = array("q", [0]) * slots
        self._values = array("q", [-1]) * slots
        for (key, tag), value in self._items.items():
            self._insert(key, tag, value)

    def _insert(self, key: bytes, tag: int, value: int) -> None:
        slot = self._slot(key, 0, len(key), tag)
        self._starts[slot] = self._used
        self._lengths[slot] = len(key)
        self._tags[slot] = tag
        self._values[slot] = value
        self._used = copy(key, 0, len(key), self._keys, self._used)

    def _slot(self, buffer: bytes, start: int, stop: int, tag: int) -> int:
        """Return the slot that has a key, or else the free one where it belongs."""
        digest = (tag ^ tag >> 24) & 0xFFFFFF
        for at in range(start, stop):
            digest = (digest * 131 + buffer[at]) & 0xFFFFFFF
        mask = len(self._values) - 1
        slot = digest * 0x9E3779B >> 20 & mask
        while self._values[slot] >= 0:
            is_alike = self._tags[slot] == tag and self._lengths[slot] == stop - start
            if is_alike and is_equal(buffer, start, stop, self._keys, self._starts[slot]):
                break
            slot = slot + 1 & mask
        return slot
