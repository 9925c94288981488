"""The system calls for process descriptors. Some builds of Python, such as conda-forge's, lack their wrappers."""

import ctypes
import os

# The numbers are the same on x86-64 and Arm.
_SEND_SIGNAL = 424
_OPEN = 434
_libc = ctypes.CDLL(None, use_errno=True)


def pidfd_open(pid: int) -> int:
    return _checked(_libc.syscall(_OPEN, pid, 0))


def pidfd_send_signal(pidfd: int, number: int) -> None:
    _checked(_libc.syscall(_SEND_SIGNAL, pidfd, number, None, 0))


def _checked(result: int) -> int:
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
