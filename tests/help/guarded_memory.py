"""Buffers that end at an inaccessible page, so that native code which goes past their end crashes the test."""

import ctypes
import mmap

_libc = ctypes.CDLL(None, use_errno=True)
_NO_ACCESS = 0


def guarded(size):
    """Return a writable view of `size` bytes, and its address. The address is valid as long as the view exists."""
    usable = (size // mmap.PAGESIZE + 1) * mmap.PAGESIZE
    region = mmap.mmap(-1, usable + mmap.PAGESIZE)
    end = ctypes.addressof(ctypes.c_char.from_buffer(region)) + usable
    assert _libc.mprotect(ctypes.c_void_p(end), ctypes.c_size_t(mmap.PAGESIZE), _NO_ACCESS) == 0
    return memoryview(region)[usable - size : usable], end - size
