"""Unpack conda-forge's build of MySQL 8.4 into the user's cache, without root access or a conda installation.

``conda-linux-64.txt`` pins the file name and the SHA-256 sum of each package. No package script is run. The programs
find their libraries relative to their own path. conda-forge has no MySQL Router.
"""

import asyncio
import hashlib
import platform
import shutil
import tempfile
from pathlib import Path

from tiphys.local.mysql.debian_packages import DownloadFailed
from tiphys.local.process.progress import Report
from tiphys.local.process.settings import cache_folder

VERSION = "8.4.2"
CHANNEL = "conda-forge"
PINS = Path(__file__).with_name("conda-linux-64.txt")


def root() -> Path:
    """Return the directory of the installation, which exists only after a complete download."""
    return cache_folder() / "mysql-conda" / VERSION


def download(progress: Report) -> None:
    """Download, verify and unpack the packages into `root`. The caller must hold the download lock.

    Raises:
        DownloadFailed: The packages do not suit this machine, or one is unavailable or has the wrong checksum.
    """
    if platform.machine() != "x86_64":
        raise DownloadFailed(f"the pinned packages are for x86_64, but this machine is {platform.machine()}")
    pins = [line.split() for line in PINS.read_text().splitlines()]
    part = root().with_name("part")
    shutil.rmtree(part, ignore_errors=True)
    try:
        for done, (checksum, name) in enumerate(pins):
            progress(f"downloading {VERSION} from conda-forge", done / len(pins))
            asyncio.run(_install(name, checksum, part))
        part.rename(root())
    finally:
        shutil.rmtree(part, ignore_errors=True)


async def _install(name: str, checksum: str, target: Path) -> None:
    """Download one package, and add its files to `target` if it has the right checksum."""
    try:
        from rattler import Channel, Client, package_streaming
    except ImportError as error:
        raise DownloadFailed("py-rattler is not installed; run `make mysql MYSQL=8.4` in a clone of Tiphys") from error

    url = f"{Channel(CHANNEL).base_url}linux-64/{name}"
    with tempfile.TemporaryDirectory() as work:
        package = Path(work, name)
        try:
            await package_streaming.download_to_path(Client(timeout=600), url, package)
        except RuntimeError as error:
            raise DownloadFailed(f"{url} is not available: {error}") from error
        found = hashlib.sha256(package.read_bytes()).hexdigest()
        if found != checksum:
            raise DownloadFailed(f"{url} has the SHA-256 sum {found}, but {checksum} was expected")
        package_streaming.extract(package, target)
