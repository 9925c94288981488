"""Installs programs from conda-forge into the project's cache. The installer verifies each package's checksum."""

import fcntl
import shutil
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from tiphys.local.mysql.installation import MySQL, distribution
from tiphys.local.process.settings import cache_folder

PACKAGES = {
    "actionlint": ("actionlint", "1.7.12"),
    "etcd": ("etcd", "3.4.16"),
    "garage": ("garage", "2.2.0"),
    "helm": ("kubernetes-helm", "4.2.0"),
    "kube-apiserver": ("kubernetes-server", "1.34.3"),
    "kubectl": ("kubernetes-client", "1.34.3"),
    "mc": ("minio-client", "2025.08.13.08.35.41"),
    "minio": ("minio-server", "2025.01.20.14.49.07"),
    "rclone": ("rclone", "1.73.3"),
    "weed": ("seaweedfs", "4.18"),
}
"""The package that contains each program, and its version."""
_WITH_RATTLER = """
import asyncio, pathlib, sys, rattler

async def install(package, prefix, cache):
    gateway = rattler.Gateway(cache_dir=cache)
    system = rattler.VirtualPackage.detect()
    records = await rattler.solve(["conda-forge"], [package], gateway=gateway, virtual_packages=system)
    await rattler.install(records, prefix, cache_dir=cache, show_progress=False)

asyncio.run(install(sys.argv[1], *map(pathlib.Path, sys.argv[2:])))
"""


class InstallFailed(Exception):
    """A package could not be installed."""


def cached(program: str) -> Path:
    """Return the path of a program in the cache, whether or not it is installed."""
    _, version = PACKAGES[program]
    return cache_folder() / program / version / program


def install(program: str) -> None:
    """Install a program in `PACKAGES`, unless it is in the cache."""
    target = cached(program)
    target.parent.mkdir(parents=True, exist_ok=True)
    with target.with_name("lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not target.exists():
            with tempfile.TemporaryDirectory(dir=target.parent) as work:
                prefix = _download("==".join(PACKAGES[program]), Path(work))
                # Install a copy of the downloaded binary, which may be only a link into the temporary package cache.
                Path(shutil.copy(prefix / "bin" / program, work)).replace(target)


def mysql_server(version: str) -> MySQL:
    """Return another version of MySQL, after installing it unless it is in the cache."""
    prefix = _environment(cache_folder() / "mysql-sources" / version, f"mysql-server=={version}")
    return replace(distribution(prefix, "sources"), version=version)


def _environment(folder: Path, package: str) -> Path:
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "complete").exists():
            _download(package, folder)
            (folder / "complete").touch()
    return folder / "prefix"


def _download(package: str, work: Path) -> Path:
    prefix = work / "prefix"
    if micromamba := shutil.which("micromamba"):
        _run(
            micromamba, "create", "--yes", "--quiet", "-p", prefix, "--override-channels", "-c", "conda-forge", package
        )
    else:
        _run(sys.executable, "-c", _WITH_RATTLER, package, prefix, work / "cache")
    return prefix


def _run(*command: str | Path) -> None:
    try:
        subprocess.run(command, check=True, capture_output=True, text=True, timeout=600)
    except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
        cause = error.stderr.strip()[-300:] if isinstance(error, subprocess.CalledProcessError) else "timed out"
        raise InstallFailed(f"the installation from conda-forge failed: {cause}") from error
