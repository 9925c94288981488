"""Provide MySQL for the local platform, from PATH if it is recent enough and from Debian packages otherwise.

The packages come from the Debian suite that has the current MySQL LTS release. They are unpacked into the user's cache
and run with their own dynamic loader, so they work on older systems and need neither root nor Docker. ``python -m
tiphys.local.mysql.packages`` downloads anything missing and prints the installation in use.

With ``TIPHYS_MYSQL=8.4``, the server and the clients are conda-forge's 8.4 build instead. The default installation is
still needed for its Router.
"""

import functools
import json
import logging
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from tiphys.local.mysql import conda_packages, debian_packages
from tiphys.local.mysql.installation import (
    OLDEST,
    MySQL,
    MySQLUnavailable,
    distribution,
    on_path,
    parse_version,
    unpacked,
)
from tiphys.local.process.files import locked
from tiphys.local.process.progress import Report, shown, silent
from tiphys.local.process.settings import cache_folder

PACKAGES = ["mysql-server-core", "mysql-client-core", "mysql-router"]

SERIES = "TIPHYS_MYSQL"
"""Environment variable that selects the release series to use, such as 8.4."""

__all__ = [
    "MySQL",
    "MySQLUnavailable",
    "copy_data",
    "data_template",
    "ensure",
    "find",
    "in_cache",
    "on_path",
    "parse_version",
]


def _folder() -> Path:
    return cache_folder() / "mysql"


def in_cache() -> MySQL:
    """Return the MySQL installation that was unpacked from Debian packages into the cache.

    Raises:
        MySQLUnavailable: The packages have not been downloaded.
    """
    record = _folder() / "packages.json"
    try:
        version = str(json.loads(record.read_text())["mysql"])
    except FileNotFoundError:
        raise MySQLUnavailable(f"no packages have been downloaded to {_folder()} yet") from None
    except (ValueError, KeyError) as error:
        raise MySQLUnavailable(f"{record} is damaged; remove {_folder()} and try again") from error
    return unpacked(_folder() / "root", version)


@functools.lru_cache(maxsize=4)
def _find_cached(_path: str, _cache: str) -> MySQL:
    try:
        return on_path()
    except MySQLUnavailable as path_reason:
        try:
            return in_cache()
        except MySQLUnavailable as cache_reason:
            raise MySQLUnavailable(f"{path_reason}; {cache_reason}") from None


def _default() -> MySQL:
    return _find_cached(os.environ.get("PATH", ""), str(cache_folder()))


def _is_selected(version: str) -> bool:
    series = os.environ.get(SERIES)
    return not series or f"{version}.".startswith(f"{series}.")


def provided() -> list[MySQL]:
    """Return the default installation and, if it was downloaded, conda-forge's. The selected series comes first.

    Raises:
        MySQLUnavailable: The default installation is missing.
    """
    found = [_default()]
    if conda_packages.root().is_dir():
        found.append(distribution(conda_packages.root(), "conda-forge"))
    return sorted(found, key=lambda mysql: not _is_selected(mysql.version))


def find() -> MySQL:
    """Return the MySQL installation to use without downloading anything.

    Raises:
        MySQLUnavailable: MySQL is not installed yet. Call `ensure` to download it.
    """
    mysql = provided()[0]
    if not _is_selected(mysql.version):
        raise MySQLUnavailable(
            f"{SERIES} is {os.environ[SERIES]}, but that release series is not installed. Unset it to use "
            f"{mysql.version}, or run `{SERIES}=8.4 python -m tiphys.local.mysql.packages` to download 8.4"
        )
    return mysql


def ensure(progress: Report = silent) -> MySQL:
    """Return the MySQL installation to use, downloading packages into the cache if there is none.

    Raises:
        MySQLUnavailable: MySQL is not installed and could not be downloaded.
    """
    default = _ensure_default(progress)
    if not _is_selected(default.version) and _is_selected(conda_packages.VERSION):
        _ensure_conda(progress)
    return find()


def _ensure_conda(progress: Report) -> None:
    with locked(cache_folder() / "mysql-conda.lock"):
        if conda_packages.root().is_dir():
            return
        try:
            conda_packages.download(progress)
        except (debian_packages.DownloadFailed, OSError) as error:
            raise MySQLUnavailable(
                f"MySQL {conda_packages.VERSION} could not be downloaded: {error}. Try again, or install mysqld and "
                "mysqlrouter of that release series on PATH."
            ) from error


def _ensure_default(progress: Report) -> MySQL:
    try:
        return _default()
    except MySQLUnavailable as error:
        reason = str(error)
    progress("waiting for another download", None)
    with locked(cache_folder() / "mysql.lock"):
        try:
            return _default()  # Another process may have finished the download while this one waited for the lock.
        except MySQLUnavailable:
            pass
        try:
            _fetch(progress)
            return _default()
        except (debian_packages.DownloadFailed, subprocess.CalledProcessError) as error:
            raise MySQLUnavailable(
                f"MySQL {'.'.join(map(str, OLDEST))} or later was not found: {reason}. Downloading the Debian "
                f"packages also failed: {error}. Install mysqld and mysqlrouter (8.4 or later) on PATH, then try "
                "again."
            ) from error


def _fetch(progress: Report) -> None:
    """Download the packages into a temporary directory and rename it to the final path when it is complete."""
    folder = _folder()
    folder.parent.mkdir(parents=True, exist_ok=True)
    # Remove temporary directories left by failed downloads.
    # No other process can be using the temporary directories, because the caller holds the download lock.
    for leftover in folder.parent.glob("mysql.part-*"):
        shutil.rmtree(leftover, ignore_errors=True)
    part = Path(tempfile.mkdtemp(dir=folder.parent, prefix="mysql.part-"))
    try:
        versions = debian_packages.download(PACKAGES, part / "root", progress)
        mysql = unpacked(part / "root", "unknown")
        completed = subprocess.run(
            mysql.command("mysqld", "--version"), capture_output=True, text=True, env={**mysql.environment}
        )
        try:
            version = ".".join(map(str, parse_version(completed.stdout)))
        except ValueError as error:
            raise debian_packages.DownloadFailed(
                f"the downloaded server does not run on this machine: {error} {completed.stderr.strip()[:300]}"
            ) from error
        record = {"mysql": version, "suite": debian_packages.SUITE, "packages": dict(sorted(versions.items()))}
        (part / "packages.json").write_text(json.dumps(record, indent=2) + "\n")
        if folder.exists():
            shutil.rmtree(folder)
        part.rename(folder)
    finally:
        shutil.rmtree(part, ignore_errors=True)


def data_template(progress: Report = silent, mysql: MySQL | None = None, settings: Sequence[str] = ()) -> Path:
    """Return a template data directory created by ``mysqld --initialize-insecure``.

    The template is created once per version, for `mysql` or the default installation. Members start from a copy (see
    `copy_data`). It has a ``root@localhost`` account without a password. It has no ``auto.cnf``, so each copy gets its
    own server UUID.
    """
    mysql = mysql or ensure(progress)
    target = cache_folder() / "mysql-data" / "-".join([mysql.version, mysql.origin, *settings])
    options = [*mysql.server_options, *(f"--{setting}" for setting in settings)]
    if target.is_dir():
        return target
    with locked(cache_folder() / "mysql-data.lock"):
        if target.is_dir():
            return target
        progress("initializing a data directory", None)
        target.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        with tempfile.TemporaryDirectory(dir=target.parent, prefix="part-") as work:
            data = Path(work) / "data"
            completed = subprocess.run(
                mysql.command("mysqld", "--no-defaults", *options, "--initialize-insecure", f"--datadir={data}"),
                capture_output=True,
                text=True,
                env={**os.environ, **mysql.environment},
                cwd=work,
            )
            if completed.returncode:
                last = "\n".join(completed.stderr.strip().splitlines()[-5:])
                raise MySQLUnavailable(f"mysqld {mysql.version} could not initialize a data directory:\n{last}")
            (data / "auto.cnf").unlink(missing_ok=True)
            data.rename(target)
    return target


def copy_data(target: Path, mysql: MySQL | None = None, settings: Sequence[str] = ()) -> None:
    """Copy the template data directory to `target` atomically.

    Args:
        target: The new member's data directory. It must be empty or not exist.
        mysql: Installation that will use the directory. None means the default installation.
        settings: Server options that can only be set at initialization, as ``name=value``.

    Raises:
        FileExistsError: `target` is not empty.
    """
    if target.is_dir() and any(target.iterdir()):
        raise FileExistsError(f"Cannot create a data directory in {target} because it is not empty")
    template = data_template(mysql=mysql, settings=settings)
    target.parent.mkdir(parents=True, exist_ok=True)
    part = Path(tempfile.mkdtemp(dir=target.parent, prefix=f".{target.name}.part-"))
    try:
        subprocess.run(
            ["cp", "-a", "--reflink=auto", "--sparse=always", f"{template}/.", str(part)],
            check=True,
            capture_output=True,
        )
        part.chmod(0o750)
        part.replace(target)  # rename(2) can replace an existing directory if that directory is empty.
    finally:
        shutil.rmtree(part, ignore_errors=True)


def main() -> int:
    """Download MySQL if necessary and print the installation in use."""
    logging.basicConfig(level=logging.INFO, format="%(message)s")
    try:
        with shown("MySQL") as progress:
            mysql = ensure(progress)
            template = data_template(progress)
    except MySQLUnavailable as error:
        print(f"Error: {error}", file=sys.stderr)
        return 1
    print(f"MySQL {mysql.version} ({mysql.origin}) in {mysql.basedir}; data template {template}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
