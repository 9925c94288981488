"""A reason why a move would fail or would break an application, together with its cure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import Advice
from steps.core.blocker import split_blockers
from steps.migration.blocker import ON_SOURCE, Blocker

FUNCTIONS = "functions"
LOGINS = "logins"
SERVER_VARIABLES = "settings"
TIME_ZONE = "time-zone"
"""The names under which obstacles can be accepted."""


class Obstacle(str):
    """A `Blocker` as a string, for the refusals of a plan and for released callers. Formatting it drops its cure."""

    __slots__ = ("advice", "name")
    name: str
    advice: Sequence[Advice]

    @classmethod
    def of(cls, seen: str, cure: str, *advice: Advice, name: str = "") -> Obstacle:
        return cls._from_blocker(Blocker.of(seen, cure, *advice, name=name))

    @classmethod
    def on_source(cls, seen: str, *statements: str, cure: str = ON_SOURCE, name: str = "") -> Obstacle:
        """Return an obstacle that statements on the source remove. They must run in one session."""
        return cls._from_blocker(Blocker.on_source(seen, *statements, cure=cure, name=name))

    @classmethod
    def on_members(cls, seen: str, cluster: ClusterSnapshot, sql: str, *, cure: str, name: str) -> Obstacle:
        """Return an obstacle that SQL removes which does not replicate, and so must run on each member."""
        return cls._from_blocker(Blocker.on_members(seen, cluster, sql, cure=cure, name=name))

    @classmethod
    def _from_blocker(cls, blocker: Blocker) -> Obstacle:
        obstacle = cls(blocker.text)
        obstacle.name = blocker.name
        obstacle.advice = blocker.advice
        return obstacle

    def _as_blocker(self) -> Blocker:
        return Blocker(str(self), tuple(self.advice), self.name)


def cures(reasons: Iterable[str]) -> list[Advice]:
    return [advice for each in reasons if isinstance(each, Obstacle) for advice in each.advice]


def split_accepted(obstacles: Iterable[Obstacle], accepted: Collection[str]) -> tuple[list[str], list[str]]:
    """Return the refusals for the obstacles that are not accepted, and a warning for each of the others."""
    unaccepted, warnings = split_blockers([each._as_blocker() for each in obstacles], accepted)
    return [Obstacle._from_blocker(each) for each in unaccepted], warnings
