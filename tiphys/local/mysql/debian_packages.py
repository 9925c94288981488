"""Unpack Debian packages into a private directory, without root access or changes to the system's packages.

apt resolves dependencies, downloads packages and verifies signatures, using a private state, cache, source list and
empty package database. ``dpkg-deb`` then extracts the files. No package is configured and no package script is run.

The mirror comes from the system's apt sources, in the one-line format (``sources.list(5)``) or the deb822 format.
"""

import os
import re
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from tiphys.local.process.progress import Report

KEYRINGS = (
    Path("/usr/share/keyrings/debian-archive-keyring.gpg"),
    Path("/usr/share/keyrings/debian-archive-keyring.pgp"),
    Path("/etc/apt/trusted.gpg.d/debian-archive-keyring.gpg"),
)
"""Paths where the debian-archive-keyring package installs the Debian archive keys."""

SUITE = "sid"
PROGRAMS = ("apt-get", "apt-config", "dpkg-deb", "dpkg")
SPACE_NEEDED = 1_200_000_000
"""Disk space in bytes required to download and unpack the packages, including a safety margin."""

# Disable the hooks in the system's apt configuration, because they would modify the system's package cache.
CONFIGURATION = """\
#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear DPkg::Pre-Install-Pkgs;
Dir::State "{work}/state";
Dir::State::status "{work}/status";
Dir::Cache "{work}/cache";
Dir::Etc::sourcelist "/dev/null";
Dir::Etc::sourceparts "{work}/sources";
Dir::Etc::preferences "/dev/null";
Dir::Etc::preferencesparts "{work}/none";
APT::Sandbox::User "";
APT::Install-Recommends "false";
APT::Get::Assume-Yes "true";
APT::Update::Error-Mode "any";
APT::Default-Release "";
Acquire::Languages "none";
Acquire::Check-Valid-Until "false";
Acquire::Retries "3";
"""


@dataclass(frozen=True)
class Source:
    """An apt package source.

    Attributes:
        uri: Mirror URI in apt's syntax (http, https, file, mirror+file and so on).
        suites: Suites that the system uses from this mirror.
        components: Archive components, such as ``main``.
        signed_by: Keyring path or ASCII-armored key. Empty if the source does not specify one.
    """

    uri: str
    suites: tuple[str, ...]
    components: tuple[str, ...]
    signed_by: str = ""

    def for_suite(self, suite: str, keyring: str) -> str:
        """Return a deb822 stanza for `suite` on this mirror. Use `keyring` if the source does not specify a key."""
        signed_by = self.signed_by or keyring
        # Use the `copy:` scheme instead of `file:`, so that apt copies the packages into its cache.
        uri = self.uri.replace("file:", "copy:", 1) if self.uri.startswith("file:") else self.uri
        return f"Types: deb\nURIs: {uri}\nSuites: {suite}\nComponents: main\nSigned-By: {signed_by}\n"


def one_line_sources(text: str) -> Iterator[Source]:
    """Yield the binary sources in a ``sources.list`` file, skipping comments and deb-src lines."""
    for line in text.splitlines():
        match = re.match(r"\s*deb\s+(?:\[(?P<options>[^\]]*)\]\s+)?(?P<rest>[^#]+)", line)
        if not match:
            continue
        fields = match["rest"].split()
        if len(fields) < 2:
            continue
        options = dict(option.split("=", 1) for option in (match["options"] or "").split() if "=" in option)
        yield Source(fields[0], (fields[1],), tuple(fields[2:]), options.get("signed-by", ""))


def stanza_sources(text: str) -> Iterator[Source]:
    """Yield the enabled binary sources of a deb822 ``*.sources`` file, one for each URI."""
    lines = [line for line in text.splitlines() if not line.startswith("#")]
    for stanza in re.split(r"\n\s*\n", "\n".join(lines)):
        fields: dict[str, str] = {}
        name = ""
        for line in stanza.splitlines():
            if line[:1].isspace() and name:
                fields[name] += "\n" + line
            elif ":" in line:
                name, value = line.split(":", 1)
                name = name.strip().lower()
                fields[name] = value.strip()
        enabled = fields.get("enabled", "yes").strip().lower() not in ("no", "false", "0", "off")
        if not enabled or "deb" not in fields.get("types", "").split():
            continue
        for uri in fields.get("uris", "").split():
            yield Source(
                uri,
                tuple(fields.get("suites", "").split()),
                tuple(fields.get("components", "").split()),
                fields.get("signed-by", "").rstrip(),
            )


def archive_sources(sources: list[Source]) -> list[Source]:
    """Return the sources that appear to be the distribution's main archive, without duplicate mirrors.

    The security archive is excluded because it has no complete suite. A source is assumed to be a third-party archive
    if it has no ``main`` component or has its own signing key. A wrong guess costs only one failed download.
    """
    by_uri: dict[str, Source] = {}
    for source in sources:
        security = any(suite.endswith(("-security", "/updates")) for suite in source.suites)
        # Treat a source with a non-Debian keyring as a third-party archive, even if it has a `main` component.
        from_vendor = source.signed_by.startswith("/") and "debian" not in Path(source.signed_by).name
        if "main" in source.components and not security and not from_vendor:
            if source.uri.startswith("cdrom:"):
                continue
            by_uri.setdefault(source.uri, source)
    return list(by_uri.values())


def read_sources() -> list[Source]:
    """Read the system's apt sources from the paths in its apt configuration."""
    shell = subprocess.run(
        ["apt-config", "shell", "LIST", "Dir::Etc::sourcelist/f", "PARTS", "Dir::Etc::sourceparts/d"],
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    paths = dict(assignment.split("=", 1) for assignment in shlex.split(shell))
    files = [Path(paths.get("LIST", "/etc/apt/sources.list"))]
    parts = Path(paths.get("PARTS", "/etc/apt/sources.list.d"))
    files += sorted(parts.glob("*.list")) + sorted(parts.glob("*.sources"))
    sources: list[Source] = []
    for file in files:
        try:
            text = file.read_text(errors="replace")
        except OSError:
            continue
        sources += stanza_sources(text) if file.suffix == ".sources" else one_line_sources(text)
    return sources


# `Check-Valid-Until` is off because a Debian sid mirror may serve an expired release file. apt still checks signatures.


class DownloadFailed(Exception):
    """The Debian packages could not be downloaded."""


def possible() -> str:
    """Return the reason why Debian packages cannot be downloaded on this machine, or an empty string if they can."""
    missing = [program for program in PROGRAMS if not shutil.which(program)]
    if missing:
        return f"required programs are not installed: {', '.join(missing)}"
    if not archive_sources(read_sources()):
        return "no apt source points to a Debian archive with the main component"
    if not any(keyring.exists() for keyring in KEYRINGS):
        return "the Debian archive keys (package debian-archive-keyring) are not installed"
    return ""


def download(packages: list[str], target: Path, progress: Report) -> dict[str, str]:
    """Download `packages` and their dependencies and unpack them into `target`.

    Args:
        target: Directory to create. It must be on the same file system as the files' final location.

    Returns:
        The version of each unpacked package, by name.

    Raises:
        DownloadFailed: None of this machine's mirrors could supply the packages.
    """
    if reason := possible():
        raise DownloadFailed(reason)
    target.parent.mkdir(parents=True, exist_ok=True)
    free = shutil.disk_usage(target.parent).free
    if free < SPACE_NEEDED:
        raise DownloadFailed(
            f"{target.parent} has {free // 10**6} MB free, but {SPACE_NEEDED // 10**6} MB are needed. Free up space "
            "or set TIPHYS_CACHE to a directory on another file system"
        )
    keyring = next(str(keyring) for keyring in KEYRINGS if keyring.exists())
    failures = []
    for source in archive_sources(read_sources()):
        with tempfile.TemporaryDirectory(dir=target.parent, prefix="apt-") as folder:
            try:
                archives = _fetch(packages, source, keyring, Path(folder), progress)
            except DownloadFailed as failure:
                failures.append(f"{source.uri}: {failure}")
                continue
            return _unpack(archives, target, progress)
    raise DownloadFailed("; ".join(failures))


def _fetch(packages: list[str], source: Source, keyring: str, work: Path, progress: Report) -> list[Path]:
    """Download `packages` and their dependencies from `source` with apt. Return the paths of the .deb files."""
    for folder in ("state/lists/partial", "cache/archives/partial", "sources", "none"):
        (work / folder).mkdir(parents=True)
    (work / "status").touch()
    (work / "sources" / "debian.sources").write_text(source.for_suite(SUITE, keyring))
    (work / "apt.conf").write_text(CONFIGURATION.format(work=work))
    progress("reading package lists", None)
    _apt(["update"], work, progress, "reading package lists")
    _apt(["install", "--download-only", *packages], work, progress, "downloading packages")
    if not (archives := sorted((work / "cache" / "archives").glob("*.deb"))):
        raise DownloadFailed("apt-get did not download any packages")
    return archives


def _apt(arguments: list[str], work: Path, progress: Report, activity: str) -> None:
    """Run apt-get with the private configuration in `work` and report its download progress."""
    read_fd, write_fd = os.pipe()
    environment = {**os.environ, "APT_CONFIG": str(work / "apt.conf"), "LC_ALL": "C"}
    with (work / "apt.log").open("w+") as output:
        process = subprocess.Popen(
            ["apt-get", "-q", "-o", f"APT::Status-Fd={write_fd}", *arguments],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            pass_fds=(write_fd,),
            env=environment,
        )
        os.close(write_fd)
        with os.fdopen(read_fd, errors="replace") as status:
            for line in status:
                parts = line.split(":", 3)
                if parts[0] == "dlstatus" and len(parts) == 4:
                    progress(activity, min(float(parts[2]) / 100, 1.0))
        code = process.wait()
        output.seek(0)
        lines = output.read().strip().splitlines()
    if code:
        errors = [line for line in lines if line.startswith("E:")] or lines[-3:]
        raise DownloadFailed(f"apt-get {arguments[0]} failed: {' '.join(errors)}")


def _unpack(archives: list[Path], target: Path, progress: Report) -> dict[str, str]:
    """Unpack every archive into `target` and return the packages' versions."""
    target.mkdir(parents=True)
    versions: dict[str, str] = {}

    def unpack(archive: Path) -> tuple[str, str]:
        fields = subprocess.run(
            ["dpkg-deb", "--show", "--showformat=${Package}\t${Version}", str(archive)],
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        name, version = fields.split("\t")
        subprocess.run(["dpkg-deb", "-x", str(archive), str(target)], check=True)
        return name, version

    # Unpack base-files first, because it creates the merged-/usr links (lib -> usr/lib) that other packages need.
    first = [archive for archive in archives if archive.name.startswith(("base-files_", "libc6_"))]
    others = [archive for archive in archives if archive not in first]
    progress("unpacking", 0.0)
    versions.update(map(unpack, first))
    with ThreadPoolExecutor(max_workers=2) as pool:
        for count, (name, version) in enumerate(pool.map(unpack, others), start=1):
            versions[name] = version
            progress("unpacking", count / len(others))
    for unneeded in ("usr/share/doc", "usr/share/man", "usr/share/locale"):
        shutil.rmtree(target / unneeded, ignore_errors=True)
    return versions
