"""A reason why a move would fail or would break an application, together with its cure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from steps.clients.kube.pods import name_of
from steps.cluster.operator.accounts import sql_command
from steps.cluster.waiting import ClusterSnapshot
from steps.core.advice import Advice, manual
from steps.core.report.text import capitalized, sentence

FUNCTIONS = "functions"
LOGINS = "logins"
SERVER_VARIABLES = "settings"
TIME_ZONE = "time-zone"
"""The names under which obstacles can be accepted."""
ON_SOURCE = "run on the source"


class Obstacle(str):
    """The text of a refusal, with its cure as data.

    Attributes:
        name: The value of the parameter `accept` that overrides it, or empty if none does.
    """

    __slots__ = ("advice", "name")
    name: str
    advice: Sequence[Advice]

    @classmethod
    def of(cls, seen: str, cure: str, *advice: Advice, name: str = "") -> Obstacle:
        obstacle = cls(f"{seen}: {cure}")
        obstacle.name = name
        obstacle.advice = advice or [manual(sentence(cure), sentence(seen))]
        return obstacle

    @classmethod
    def on_source(cls, seen: str, *statements: str, cure: str = ON_SOURCE, name: str = "") -> Obstacle:
        """Return an obstacle that statements on the source remove. They must run in one session."""
        action = "\n".join([f"{capitalized(cure)}:", *(f"{each};" for each in statements)])
        return cls.of(seen, f"{cure}: {'; '.join(statements)}", manual(action, sentence(seen)), name=name)

    @classmethod
    def on_members(cls, seen: str, cluster: ClusterSnapshot, sql: str, *, cure: str, name: str) -> Obstacle:
        """Return an obstacle that SQL removes which does not replicate, and so must run on each member."""
        commands = [sql_command(cluster.cluster.namespace, name_of(pod), sql) for pod in cluster.servers]
        advice = manual("\n".join([f"{capitalized(cure)} on each member:", *commands]), sentence(seen))
        return cls.of(seen, f"{cure} on each member", advice, name=name)


def cures(reasons: Iterable[str]) -> list[Advice]:
    return [advice for each in reasons if isinstance(each, Obstacle) for advice in each.advice]


def split_accepted(obstacles: Iterable[Obstacle], accepted: Collection[str]) -> tuple[list[str], list[str]]:
    """Return the refusals for the obstacles that are not accepted, and a warning for each of the others."""
    refusals: list[str] = []
    warnings = []
    for each in obstacles:
        if each.name in accepted:
            warnings.append(f"Accepted: {each}.")
        else:
            refusal = Obstacle(f"{each} (or set accept={each.name})")
            refusal.name, refusal.advice = each.name, each.advice
            refusals.append(refusal)
    return refusals, warnings
