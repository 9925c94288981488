"""Pure functions that decide which MySQL upgrades and downgrades are supported.

The rules come from the MySQL manual ("Upgrade Paths" and "Downgrade Paths"). An LTS series or an innovation release can
be upgraded to any later release up to the next LTS series, so no LTS series can be skipped. An in-place downgrade works
only between patch releases of one LTS series, because an older series does not start on the data files of a newer one.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from steps.clients.mysql.version import LTS, Version

OLDEST = (8, 0)


class Back(StrEnum):
    """The method for rolling an upgraded member back to the old version."""

    IN_PLACE = "in place"
    COPY = "by a new copy of the data"


@dataclass(frozen=True)
class Path:
    """The upgrade or downgrade path between two versions.

    Attributes:
        current: The lowest version among the servers.
        refused: Reason why MySQL does not support the path, with an alternative. Empty if it is supported.
        back: The way in which a member can be rolled back.
        notes: Remarks to show in the plan.
    """

    current: Version
    target: Version
    refused: str = ""
    back: Back = Back.IN_PLACE
    notes: tuple[str, ...] = ()


def upgrade_path(current: Version, target: Version) -> Path:
    """Return the upgrade or downgrade path between two versions, including whether MySQL supports it."""
    if target.series < OLDEST or current.series < OLDEST:
        return Path(current, target, f"{min(current, target)} is older than 8.0, which the operator does not support")
    same_series = current.series == target.series
    # MySQL 8.0 cannot start with data files from a later release.
    can_downgrade = same_series and current.is_lts and current.series != (8, 0)
    if target < current:
        if can_downgrade:
            note = "this is a downgrade, which MySQL allows within one LTS series"
            return Path(current, target, notes=(note,))
        return Path(
            current=current,
            target=target,
            refused=f"{current} to {target} is a downgrade, which MySQL supports only within one LTS series; "
            f"restore a backup from {target.major}.{target.minor} or older into a new cluster of "
            f"{target}",
            back=Back.COPY,
        )
    if between := [series for series in LTS if current.series < series < target.series]:
        first = ".".join(map(str, between[0]))
        return Path(
            current=current,
            target=target,
            refused=f"{current} to {target} skips the LTS series {first}; upgrade to a release of {first} first",
            back=Back.COPY,
        )
    notes = []
    if target.series > LTS[-1]:
        last = ".".join(map(str, LTS[-1]))
        notes.append(
            f"the newest LTS series that Tiphys knows is {last}; check in the release notes that no other is skipped"
        )
    if not target.is_lts and not same_series:
        notes.append(f"{target} is an innovation release, which receives fixes only until the next release")
    return Path(
        current=current,
        target=target,
        refused="",
        back=Back.IN_PLACE if can_downgrade else Back.COPY,
        notes=tuple(notes),
    )


def lowest(versions: Sequence[Version]) -> Version:
    """Return the lowest of the members' versions. It limits the group's features, and the upgrade starts from it."""
    return min(versions)


@dataclass(frozen=True)
class UpgradeFinding:
    """The result of a compatibility check before an upgrade. It is only a note unless `stops` is set.

    Attributes:
        name: Short identifier of the kind of finding, as used in the `accept` parameter.
        seen: Description of the problem and where it was found.
        means: The consequence and the recommended action.
        stops: Whether the finding blocks the upgrade unless it is accepted.
        setting: The stored setting whose removal ends the finding, if there is one.
    """

    name: str
    seen: str
    means: str
    stops: bool = True
    setting: str = ""

    def __str__(self) -> str:
        return f"{self.name}: {self.seen}; {self.means}"
