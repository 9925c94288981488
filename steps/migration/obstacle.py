"""A reason why a move would fail or would break an application, together with its cure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from steps.core.advice import Advice
from steps.migration.blocker import ON_SOURCE, Blocker

FUNCTIONS = "functions"
LOGINS = "logins"
SERVER_VARIABLES = "settings"
STAYING_SCHEMAS = "staying-schemas"
TIME_ZONE = "time-zone"
"""The names under which obstacles can be accepted."""


class Obstacle(str):
    """A `Blocker` as a string, for the refusals of a plan. Formatting it drops its cure."""

    __slots__ = ("advice", "name")
    name: str
    advice: Sequence[Advice]

    @classmethod
    def of(cls, seen: str, cure: str, *advice: Advice, name: str = "") -> Obstacle:
        return cls.from_blocker(Blocker.of(seen, cure, *advice, name=name))

    @classmethod
    def on_source(cls, seen: str, *statements: str, cure: str = ON_SOURCE, name: str = "") -> Obstacle:
        """Return an obstacle that statements on the source remove. They must run in one session."""
        return cls.from_blocker(Blocker.on_source(seen, *statements, cure=cure, name=name))

    @classmethod
    def from_blocker(cls, blocker: Blocker) -> Obstacle:
        obstacle = cls(blocker.text)
        obstacle.name = blocker.name
        obstacle.advice = blocker.advice
        return obstacle

    def as_blocker(self) -> Blocker:
        return Blocker(str(self), tuple(self.advice), self.name)


def cures(reasons: Iterable[str]) -> list[Advice]:
    return [advice for each in reasons if isinstance(each, Obstacle) for advice in each.advice]
