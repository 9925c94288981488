"""Keeps the temporary files of a test run in memory, if the machine has enough of it.

On a disk, syncing files takes about a third of the CPU time of MySQL's DDL statements.
"""

import os
import re
import tempfile
from pathlib import Path

FOLDER = "/dev/shm"
FILE_BYTES = 10 * 2**30
"""Free space that the folder must have for the data directories of all servers."""
MEMORY_BYTES = FILE_BYTES + 8 * 2**30
"""Memory that must be available for those files and for the servers themselves."""


def use_memory_for_temporary_files() -> None:
    """Set TMPDIR to `FOLDER`, unless TMPDIR is already set or the folder is unsuitable."""
    if "TMPDIR" not in os.environ and _is_suitable():
        os.environ["TMPDIR"] = tempfile.tempdir = FOLDER


def _is_suitable() -> bool:
    try:
        folder = os.statvfs(FOLDER)
        available = re.search(r"MemAvailable:\s+(\d+) kB", Path("/proc/meminfo").read_text())
        # In a container, /proc/meminfo shows the memory of the host and not the container's limit.
        limit_file = Path("/sys/fs/cgroup/memory.max")
        limit = limit_file.read_text().strip() if limit_file.exists() else "max"
    except OSError:
        return False
    has_memory = available is not None and int(available[1]) * 1024 >= MEMORY_BYTES
    is_within_limit = limit == "max" or int(limit) >= MEMORY_BYTES
    has_space = folder.f_bavail * folder.f_frsize >= FILE_BYTES
    # Some tests create programs in their temporary directory and run them.
    is_usable = os.access(FOLDER, os.W_OK) and not folder.f_flag & os.ST_NOEXEC
    return has_memory and is_within_limit and has_space and is_usable
