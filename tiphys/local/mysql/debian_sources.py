"""Read the system's apt sources, so that a different suite can be downloaded from the same mirror.

Both the one-line format (``sources.list(5)``) and the deb822 format (``*.sources``) are supported.
"""

from __future__ import annotations

import re
import shlex
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

KEYRINGS = (
    Path("/usr/share/keyrings/debian-archive-keyring.gpg"),
    Path("/usr/share/keyrings/debian-archive-keyring.pgp"),
    Path("/etc/apt/trusted.gpg.d/debian-archive-keyring.gpg"),
)
"""Paths where the debian-archive-keyring package installs the Debian archive keys."""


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
