"""The version of a MySQL server or Router, as in a spec, an image tag, ``@@version`` or a backup."""

import re
from dataclasses import dataclass, replace

type Series = tuple[int, int]

LTS = ((8, 0), (8, 4), (9, 7))
"""The long-term support (LTS) series. 8.0 is included because it has received only bug fixes since 8.0.34."""


@dataclass(frozen=True, order=True)
class Version:
    """A version such as 9.7.4. `update` is the fourth number of a release between two patch releases."""

    major: int
    minor: int
    patch: int
    update: int = 0

    def __str__(self) -> str:
        release = f"{self.major}.{self.minor}.{self.patch}"
        return f"{release}.{self.update}" if self.update else release

    @property
    def series(self) -> Series:
        return self.major, self.minor

    @property
    def is_lts(self) -> bool:
        return self.series in LTS

    @property
    def without_update(self) -> Version:
        """The version that ``@@version`` reports."""
        return replace(self, update=0)

    @property
    def number(self) -> int:
        """The form in versioned comments and data files, such as 90704."""
        return self.major * 10000 + self.minor * 100 + self.patch


def parse_version(text: str) -> Version | None:
    """Parse the version at the start of a text, such as ``9.7.4-commercial``. Return None if there is none."""
    match = re.match(r"(\d{1,3})\.(\d{1,3})\.(\d{1,4})(?:\.(\d{1,8}))?(?![\d.])", text)
    return Version(*map(int, match.groups("0"))) if match else None


def version_or_zero(text: str) -> Version:
    """Parse a version for a comparison, in which an unknown one is older than all others."""
    return parse_version(text) or Version(0, 0, 0)


def series_of(text: str) -> Series:
    return version_or_zero(text).series
