"""Map an image tag to the default MySQL installation or to an additional version that the user has installed.

    ~/.cache/tiphys/mysql-versions/9.7.3/     unpacked Debian packages or a binary distribution

If the tag's exact version is installed, it is used. Otherwise the newest installed release of the same series is used,
because patch releases share a data format, and an Event on the pod records the substitution. If the series is not
installed, the image is treated as missing from the registry. If the installation has no Router, the newest installed
Router is used, and an Event records that too.
"""

import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tiphys.local.mysql import conda_packages
from tiphys.local.mysql.installation import MySQL, MySQLUnavailable, distribution, unpacked
from tiphys.local.mysql.packages import SERIES, provided
from tiphys.local.process.settings import cache_folder

TESTED = "9.7.4"
"""MySQL version to assume if a cluster does not specify a version and MySQL is not installed."""

FOLDER = "TIPHYS_MYSQL_VERSIONS"
"""Environment variable that overrides the ``mysql-versions`` directory in the cache."""


@dataclass(frozen=True)
class Choice:
    """The MySQL installation selected for an image tag.

    If the installation's version differs from the tag, `note` describes the substitution and is recorded as an Event
    on the pod. Otherwise, `note` is empty.
    """

    mysql: MySQL
    note: str = ""


def folder() -> Path:
    """Return the directory that holds additional MySQL installations, with one subdirectory per version."""
    return Path(os.environ.get(FOLDER) or cache_folder() / "mysql-versions")


def installed() -> list[MySQL]:
    """Return all MySQL installations on this machine, starting with the default one.

    Raises:
        MySQLUnavailable: MySQL is not installed.
    """
    reason, found = "", []
    try:
        found = provided()
    except MySQLUnavailable as error:
        reason = str(error)
    roots = sorted(folder().iterdir()) if folder().is_dir() else []
    found += [described(root) for root in roots if re.fullmatch(r"\d+\.\d+\.\d+", root.name)]
    if not found:
        raise MySQLUnavailable(reason)
    return found


def described(root: Path) -> MySQL:
    """Return the MySQL installation in `root`, a directory named after its version.

    Raises:
        MySQLUnavailable: The directory contains neither Debian packages nor a binary distribution.
    """
    if (root / "usr/sbin/mysqld").exists():
        return unpacked(root, root.name)
    programs = tuple(
        program_folder for program_folder in (root / "bin", root / "sbin") if (program_folder / "mysqld").exists()
    )
    if not programs:
        raise MySQLUnavailable(
            f"{root} contains neither usr/sbin/mysqld nor bin/mysqld. Unpack MySQL {root.name} into that directory"
        )
    return distribution(root, "versions")


def choose(image: str, available: Sequence[MySQL]) -> Choice:
    """Select the installation to run for an image such as ``.../community-server:9.7.4``.

    Raises:
        MySQLUnavailable: No release of the tag's series is installed. The message lists the installed versions.
    """
    name, _, tag = image.rpartition(":")
    for mysql in available:
        if mysql.version == tag:
            return Choice(mysql)
    requested = _version_tuple(tag)
    same_series = [mysql for mysql in available if requested and _version_tuple(mysql.version)[:2] == requested[:2]]
    if same_series:
        newest = max(same_series, key=lambda candidate: _version_tuple(candidate.version))
        return Choice(
            newest, f"{image} is not installed; running {newest.version} from the same release series instead"
        )
    versions = ", ".join(sorted({mysql.version for mysql in available}, key=_version_tuple))
    if not requested:
        raise MySQLUnavailable(
            f"image {image} is not available: the tag must be a full version number (installed: {versions})"
        )
    remedy = f"To use {tag}, unpack it into {folder() / tag}"
    if requested[:2] == _version_tuple(conda_packages.VERSION)[:2]:
        remedy += f", or download {conda_packages.VERSION} with `{SERIES}=8.4 python -m tiphys.local.mysql.packages`"
    raise MySQLUnavailable(
        f"image {image} is not available: no release of MySQL {requested[0]}.{requested[1]} is installed "
        f"(installed: {versions}). {remedy}"
    )


def resolve_router(image: str) -> Choice:
    """Select the installation to run for a Router image. A Router also works with servers of older releases.

    Raises:
        MySQLUnavailable: The tag's series is not installed, or no Router of that or a later release is.
    """
    available = installed()
    chosen = choose(image, available)
    if chosen.mysql.has_router:
        return chosen
    version = chosen.mysql.version
    routers = [mysql for mysql in available if mysql.has_router]
    newest = max(routers, key=lambda candidate: _version_tuple(candidate.version), default=None)
    if newest is None or _version_tuple(newest.version) < _version_tuple(version):
        raise MySQLUnavailable(
            f"image {image} is not available: no MySQL Router {version} or later is installed. "
            f"Unpack one into {chosen.mysql.basedir}"
        )
    return Choice(newest, f"MySQL {version} is installed without Router; running Router {newest.version} instead")


def resolve(image: str) -> Choice:
    """Select the installation to run for an image from the versions that are currently installed.

    Raises:
        MySQLUnavailable: No installed version matches the image.
    """
    return choose(image, installed())


def default_version() -> str:
    """Return the default MySQL version for clusters: the installed version, or `TESTED` if MySQL is not installed."""
    try:
        return installed()[0].version
    except MySQLUnavailable:
        return TESTED


def _version_tuple(version: str) -> tuple[int, ...]:
    found = re.match(r"(\d+)\.(\d+)\.(\d+)", version)
    return tuple(map(int, found.groups())) if found else ()
