"""Short paths for Unix sockets, because a pod's directory can exceed the 107-character limit on socket paths."""

from __future__ import annotations

import hashlib
import os
import stat
from pathlib import Path

LIMIT = 107 - len("/mysql.sock")
"""Maximum length of a socket's directory path. unix(7) allows 108 bytes, including the terminating NUL."""


def _base() -> Path:
    # Avoid XDG_RUNTIME_DIR, because it is cleared at logout while the servers may still be running.
    return Path(f"/tmp/tiphys-{os.geteuid()}")


def short_link(folder: Path) -> Path:
    """Return a path to `folder` that is short enough for a Unix socket: either `folder` or a symlink to it.

    The symlinks are created in a directory private to this user. Dangling symlinks are removed as a side effect.

    Raises:
        PermissionError: The symlink directory is not private to this user.
    """
    if len(os.fsencode(folder)) <= LIMIT:
        return folder
    base = _base()
    base.mkdir(mode=0o700, exist_ok=True)
    status = base.lstat()
    if status.st_uid != os.geteuid() or not stat.S_ISDIR(status.st_mode) or status.st_mode & 0o077:
        raise PermissionError(
            f"{base} must be a directory that only the current user can access. Remove it and try again"
        )
    for other in base.iterdir():
        if other.is_symlink() and not other.exists():
            other.unlink(missing_ok=True)
    link = base / hashlib.sha256(str(folder).encode()).hexdigest()[:12]
    if not link.is_symlink() or os.readlink(link) != str(folder):
        temporary = base / f"{link.name}.{os.getpid()}"
        temporary.unlink(missing_ok=True)
        temporary.symlink_to(folder)
        temporary.replace(link)
    return link
