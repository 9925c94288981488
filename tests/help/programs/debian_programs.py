"""Unpacks Debian's packages of Prometheus's programs into the project's cache."""

import fcntl
import subprocess
import tempfile
from pathlib import Path

from tiphys.local.mysql import debian_packages
from tiphys.local.process.settings import cache_folder

PACKAGES = {"promtool": "promtool", "prometheus-alertmanager": "prometheus-alertmanager"}
"""The Debian package that contains each program."""


def cached(program: str) -> Path:
    """Return the path of a program in the cache, whether or not it is installed."""
    return cache_folder() / "debian" / program / program


def install(program: str) -> None:
    """Install a program in `PACKAGES`, unless it is in the cache."""
    target = cached(program).parent
    target.parent.mkdir(parents=True, exist_ok=True)
    with target.with_name(f"{program}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not target.exists():
            _unpack(program, target)


def _unpack(program: str, target: Path) -> None:
    """Create the folder `target` with the unpacked packages and a script that starts the program."""
    with tempfile.TemporaryDirectory(dir=target.parent) as work:
        part = Path(work, program)
        debian_packages.download([PACKAGES[program]], part / "root", lambda *_: None)
        loader = next(part.glob("root/usr/lib/*/ld-linux-*.so.*"), None)
        if loader is None:
            raise debian_packages.DownloadFailed("the packages contain no dynamic loader")
        # Use the loader and C library from the packages, because this machine's C library may be too old.
        libraries, binary = loader.parent.relative_to(part), f"root/usr/bin/{program}"
        command = f'"$here"/{libraries / loader.name} --library-path "$here"/{libraries} "$here"/{binary}'
        enter = 'cd "$here"/root\n' if _relocate_templates(part / binary) else ""
        (part / program).write_text(f'#!/bin/sh\nhere=${{0%/*}}\n{enter}exec {command} "$@"\n')
        (part / program).chmod(0o755)
        subprocess.run([part / program, "--version"], check=True, capture_output=True)
        part.rename(target)


def _relocate_templates(binary: Path) -> bool:
    """Patch an Alertmanager binary to read its templates relative to the working directory.

    Debian's build has no option for the template path, so the absolute path in the binary is overwritten with a
    relative path of the same length. Return False if the binary does not contain that path and so is not Alertmanager.
    """
    absolute, relative = b"/usr/share/prometheus/alertmanager", b"usr/share/prometheus//alertmanager"
    content = binary.read_bytes()
    if absolute not in content:
        return False
    binary.write_bytes(content.replace(absolute, relative))
    return True
