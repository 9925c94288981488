"""A reason to refuse a run, with its cure. The frame of a change turns those that are accepted into warnings."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Self

from steps.core.advice import Advice, manual
from steps.core.text import sentence


@dataclass(frozen=True)
class Blocker:
    """One reason to refuse.

    Attributes:
        advice: What to do instead, best first.
        name: The value of the parameter `accept` that overrides it, or empty if none does.
        details: The parts of `text` as fields for the log, if the runbook logs its reasons.
    """

    text: str
    advice: tuple[Advice, ...] = field(default=(), compare=False)
    name: str = ""
    details: Mapping[str, str] = field(default_factory=dict, compare=False)

    @classmethod
    def of(cls, seen: str, cure: str, *advice: Advice, name: str = "") -> Self:
        """Without `advice`, the cure is something that a person must do."""
        return cls(f"{seen}: {cure}", advice or (manual(sentence(cure), sentence(seen)),), name)

    def __str__(self) -> str:
        return self.text


Refusal = Blocker | str
"""A string is a reason that has no advice of its own, and cannot be accepted."""


def as_blockers(refusals: Iterable[Refusal]) -> list[Blocker]:
    return [Blocker(each) if isinstance(each, str) else each for each in refusals]


def cures(refusals: Iterable[Refusal]) -> list[Advice]:
    return [advice for each in as_blockers(refusals) for advice in each.advice]


def split_blockers(blockers: Iterable[Blocker], accepted: Collection[str]) -> tuple[list[Blocker], list[str]]:
    """Return the blockers that are not accepted, and a warning for each of the others."""
    unaccepted = []
    warnings = []
    for each in blockers:
        if not each.name:
            unaccepted.append(each)
        elif each.name in accepted:
            warnings.append(f"Accepted: {each.text}.")
        else:
            # The new value replaces the old one, so it must repeat the names that are already accepted.
            names = ",".join([each.name, *accepted])
            unaccepted.append(replace(each, text=f"{each.text} (or set accept={names})", name=""))
    return unaccepted, warnings
