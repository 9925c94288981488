"""The limits of a user's YAML. A kilobyte with aliases can otherwise stand for gigabytes."""

from dataclasses import dataclass

lazy import yaml

MAX_CHARACTERS = 2**20
"""A ConfigMap cannot hold more."""
MAX_VALUES = 100_000
MAX_LEVELS = 50

_TOO_LONG = "it has more than 1 MiB of text"
_TOO_DEEP = f"it is nested more than {MAX_LEVELS} levels deep"


@dataclass
class _Extent:
    """The size of a value, with its aliases expanded."""

    anchor: str | None = None
    values: int = 1
    characters: int = 0
    levels: int = 0

    def add(self, part: _Extent) -> None:
        self.values += part.values
        self.characters += part.characters
        self.levels = max(self.levels, part.levels + 1)

    @property
    def excess(self) -> str:
        if self.values > MAX_VALUES:
            return f"it has more than {MAX_VALUES:,} values, counting those of its aliases"
        if self.characters > MAX_CHARACTERS:
            return f"{_TOO_LONG}, counting that of its aliases"
        return _TOO_DEEP if self.levels > MAX_LEVELS else ""


def yaml_excess(text: str) -> str:
    """Name the first limit that a text exceeds, or return "". A syntax error is left to the caller's parser."""
    if len(text) > MAX_CHARACTERS:
        return _TOO_LONG
    try:
        return _measure(text)
    except yaml.YAMLError:
        return ""


def _measure(text: str) -> str:
    stream = _Extent(levels=-1)
    unfinished = [stream]
    anchors: dict[str | None, _Extent] = {}
    for event in yaml.parse(text, yaml.BaseLoader):
        match event:
            case yaml.CollectionStartEvent() if len(unfinished) > MAX_LEVELS:
                return _TOO_DEEP
            case yaml.CollectionStartEvent():
                unfinished.append(_Extent(event.anchor))
                continue
            case yaml.AliasEvent() if any(each.anchor == event.anchor for each in unfinished):
                return f"the alias *{event.anchor:.60} refers to a value that contains it"
            case yaml.AliasEvent():
                value = anchors.get(event.anchor, _Extent())
            case yaml.ScalarEvent():
                value = _Extent(event.anchor, characters=len(event.value))
            case yaml.CollectionEndEvent():
                value = unfinished.pop()
            case _:
                continue
        if value.anchor:
            anchors[value.anchor] = value
        unfinished[-1].add(value)
        if unfinished[-1] is not stream and (excess := unfinished[-1].excess):
            return excess
    return ""
