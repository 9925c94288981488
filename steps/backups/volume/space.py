"""Keeps enough of the volume free for pruning and restores, which must write too."""

import os
import re
from contextlib import suppress
from pathlib import Path

RESERVE = "reserve"
"""A file that holds space in case another program fills the file system."""
_ESSENTIAL = re.compile(r"/(removing|readers|\.prune)/|/(tiphys\.json|start\.json|removing)$")


def used_fraction(root: Path) -> float:
    """Return the usage of blocks or inodes, whichever is higher."""
    disk = os.statvfs(root)
    return 1 - min(disk.f_bavail / disk.f_blocks, disk.f_favail / disk.f_files if disk.f_files else 1)


def admit(root: Path, path: str, size: int) -> bool:
    """Return whether an object may be written. Data is refused first, then reports, and essential objects never."""
    disk = os.statvfs(root)
    margin = min(64 << 20, disk.f_blocks * disk.f_frsize // 20)
    free = min(disk.f_bavail * disk.f_frsize - size, disk.f_favail * 65536 if disk.f_files else 3 * margin)
    if free < margin / 2:
        (root / RESERVE).unlink(missing_ok=True)
    elif free > 2 * margin:
        with suppress(OSError), (root / RESERVE).open("xb") as file:
            os.posix_fallocate(file.fileno(), 0, margin)
    return bool(_ESSENTIAL.search(path)) or free > (margin / 2 if "/runs/" in path else margin)
