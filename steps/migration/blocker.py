"""An obstacle to a move as an immutable value, for the code that accepts, postpones or rewords it."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace

from steps.clients.kube.pods import name_of
from steps.cluster.state.operator.accounts import sql_command
from steps.cluster.state.waiting import ClusterSnapshot
from steps.core.advice import Advice, manual
from steps.core.text import capitalized, sentence

ON_SOURCE = "run on the source"


@dataclass(frozen=True)
class Blocker:
    """A reason to refuse a move, and its cure.

    Attributes:
        name: The value of the parameter `accept` that overrides it, or empty if none does.
    """

    text: str
    advice: tuple[Advice, ...] = field(compare=False)
    name: str = ""

    @classmethod
    def of(cls, seen: str, cure: str, *advice: Advice, name: str = "") -> Blocker:
        return cls(f"{seen}: {cure}", advice or (manual(sentence(cure), sentence(seen)),), name)

    @classmethod
    def on_source(cls, seen: str, *statements: str, cure: str = ON_SOURCE, name: str = "") -> Blocker:
        """Return a blocker that statements on the source remove. They must run in one session."""
        action = "\n".join([f"{capitalized(cure)}:", *(f"{each};" for each in statements)])
        return cls.of(seen, f"{cure}: {'; '.join(statements)}", manual(action, sentence(seen)), name=name)

    @classmethod
    def on_members(cls, seen: str, cluster: ClusterSnapshot, sql: str, *, cure: str, name: str) -> Blocker:
        """Return a blocker that SQL removes which does not replicate, and so must run on each member."""
        commands = [sql_command(cluster.cluster.namespace, name_of(pod), sql) for pod in cluster.servers]
        advice = manual("\n".join([f"{capitalized(cure)} on each member:", *commands]), sentence(seen))
        return cls.of(seen, f"{cure} on each member", advice, name=name)


def split_blockers(blockers: Iterable[Blocker], accepted: Collection[str]) -> tuple[list[Blocker], list[str]]:
    """Return the blockers that are not accepted, and a warning for each of the others."""
    unaccepted = []
    warnings = []
    for each in blockers:
        if each.name in accepted:
            warnings.append(f"Accepted: {each.text}.")
        else:
            unaccepted.append(replace(each, text=f"{each.text} (or set accept={each.name})"))
    return unaccepted, warnings
