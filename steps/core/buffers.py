"""Operations on ranges of a buffer, for the modules that ``setup.py`` compiles.

This is their uncompiled form. Compiled modules use the one in ``buffers.pxd``, which calls the C library. Both raise
IndexError for a range that is not within its buffer.
"""

type Buffer = bytes | bytearray


def check_range(buffer: Buffer, start: int, stop: int) -> None:
    if not 0 <= start <= stop <= len(buffer):
        raise IndexError("The range is not within the buffer.")


def find(buffer: Buffer, byte: int, start: int, stop: int) -> int:
    """Return the first offset of a byte, or `stop` if the range does not have it."""
    check_range(buffer, start, stop)
    found = buffer.find(byte, start, stop)
    return stop if found < 0 else found


def copy(source: Buffer, start: int, stop: int, target: bytearray, at: int) -> int:
    """Copy a range into another buffer, and return the offset after it."""
    end = at + stop - start
    check_range(source, start, stop)
    check_range(target, at, end)
    target[at:end] = source[start:stop]
    return end


def is_equal(first: Buffer, start: int, stop: int, second: Buffer, at: int) -> bool:
    """Return whether a range has the same bytes as the one at `at` in another buffer."""
    end = at + stop - start
    check_range(first, start, stop)
    check_range(second, at, end)
    return first[start:stop] == second[at:end]


def read_uint(buffer: Buffer, at: int, size: int) -> int:
    """Return a little-endian integer of up to seven bytes."""
    check_range(buffer, at, at + size)
    return int.from_bytes(buffer[at : at + size], "little")


def write_uint32(buffer: bytearray, at: int, value: int) -> None:
    """Write the lowest four bytes of an integer in little-endian order."""
    check_range(buffer, at, at + 4)
    buffer[at : at + 4] = (value & 0xFFFFFFFF).to_bytes(4, "little")
