"""Fits a test run to the cores and the memory of this machine."""

import os
import re
from dataclasses import dataclass
from pathlib import Path

GIB = 2**30
UNIT_GIB, SCENARIO_GIB, SERVER_GIB = 0.7, 3.0, 2.0
"""Peak memory of one worker of each suite, with the servers that it starts."""
FILE_GIB = 5
"""Peak size of the data directories of all servers."""
MEMORY_FOLDER = "/dev/shm"
MOST_PLATFORMS = 2
"""Each worker for scenarios runs a whole platform."""


@dataclass(frozen=True)
class Layout:
    """The number of workers for each suite.

    Attributes:
        overlap: Whether the scenarios run at the same time as the server tests.
        files_in_memory: Whether there is room for temporary files in memory. On a disk, syncing them takes about a
            third of the CPU time of MySQL's DDL statements.
    """

    unit: int
    scenarios: int
    servers: int
    overlap: bool
    files_in_memory: bool


def layout_for(cores, gib):
    """Return the layout for a machine. Server tests wait for much of the time, so they get two workers per core."""
    unit = _between(1, cores // 2, 4)
    gib -= unit * UNIT_GIB
    scenarios = _between(1, gib // SCENARIO_GIB, MOST_PLATFORMS)
    servers = _between(1, gib // SERVER_GIB, min(2 * cores, 8))
    overlap = cores > 1 and gib >= scenarios * SCENARIO_GIB + servers * SERVER_GIB
    left = gib - scenarios * SCENARIO_GIB - servers * SERVER_GIB
    return Layout(unit, scenarios, servers, overlap, files_in_memory=left >= FILE_GIB)


def _between(least, number, most):
    return max(least, min(int(number), most))


def usable_cores():
    return len(os.sched_getaffinity(0))


def usable_gib(root=Path("/")):
    """Return the available memory. In a container, /proc/meminfo describes the host, so also read the cgroup limits."""
    available = re.search(r"MemAvailable:\s+(\d+) kB", (root / "proc/meminfo").read_text())
    limits = [int(available[1]) * 1024]
    for line in (root / "proc/self/cgroup").read_text().splitlines():
        _, controller, path = line.split(":", 2)
        if controller in ("", "memory"):
            name = "memory.limit_in_bytes" if controller else "memory.max"
            groups = (Path(path), *Path(path).parents)
            files = [root / "sys/fs/cgroup" / controller / group.relative_to("/") / name for group in groups]
            limits += [int(text) for file in files if file.exists() and (text := file.read_text().strip()) != "max"]
    return min(limits) / GIB


def has_memory_folder():
    """Return whether `MEMORY_FOLDER` can hold the temporary files. Some tests run programs from there."""
    if not os.access(MEMORY_FOLDER, os.W_OK):
        return False
    folder = os.statvfs(MEMORY_FOLDER)
    return folder.f_bavail * folder.f_frsize >= FILE_GIB * GIB and not folder.f_flag & os.ST_NOEXEC
