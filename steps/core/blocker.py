"""A reason to refuse a run, with its cure. The frame of a change turns a plan's blockers into refusals or warnings."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from typing import Self, TypeVar

from steps.core.advice import Advice, manual
from steps.core.text import sentence


@dataclass(frozen=True)
class Blocker:
    """One reason to refuse.

    Attributes:
        advice: What to do instead, best first.
        name: The value of the parameter `accept` that overrides it, or empty if none does.
    """

    text: str
    advice: tuple[Advice, ...] = field(default=(), compare=False)
    name: str = ""

    @classmethod
    def of(cls, seen: str, cure: str, *advice: Advice, name: str = "") -> Self:
        """Without `advice`, the cure is something that a person must do."""
        return cls(f"{seen}: {cure}", advice or (manual(sentence(cure), sentence(seen)),), name)


_Blocker = TypeVar("_Blocker", bound=Blocker)


def split_blockers(blockers: Iterable[_Blocker], accepted: Collection[str]) -> tuple[list[_Blocker], list[str]]:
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
            unaccepted.append(replace(each, text=f"{each.text} (or set accept={names})"))
    return unaccepted, warnings
