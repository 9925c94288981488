"""Finds Prometheus's programs, or unpacks Debian's packages of them into the project's cache.

`make prometheus` runs this file.
"""

from __future__ import annotations

import fcntl
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tiphys.local.mysql import debian_packages
from tiphys.local.process.settings import cache_folder

PACKAGES = {"promtool": "promtool", "prometheus-alertmanager": "prometheus-alertmanager"}
"""The Debian package that contains each program."""


class ProgramUnavailable(Exception):
    """The program is not on PATH and could not be installed."""


def find_or_install(program: str) -> str:
    """Return the path of a program in `PACKAGES`, installing it if necessary.

    A program on PATH takes precedence, so that other versions can be tested.
    """
    if on_path := shutil.which(program):
        return on_path
    target = cache_folder() / "debian" / program
    target.parent.mkdir(parents=True, exist_ok=True)
    with target.with_name(f"{program}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not target.exists():
            try:
                _install(program, target)
            except (debian_packages.DownloadFailed, subprocess.CalledProcessError, OSError) as error:
                raise ProgramUnavailable(
                    f"Debian's package {PACKAGES[program]} cannot be installed ({error}). Put {program} on PATH."
                ) from error
    return str(target / program)


def _install(program: str, target: Path) -> None:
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


if __name__ == "__main__":
    try:
        for name in sys.argv[1:] or PACKAGES:
            print(find_or_install(name))
    except ProgramUnavailable as failure:
        sys.exit(str(failure))
