"""Suggests corrections for mistyped names."""

from collections.abc import Iterable
lazy import difflib


def nearest(word: str, names: Iterable[str]) -> str:
    """Return the name that is most similar to `word`, or "" if none is close.

    The order of hyphenated parts is ignored, so `kill-router` matches `router-kill` rather than another name that
    starts with "kill".
    """

    def in_order(name: str) -> str:
        return "-".join(sorted(name.split("-")))

    def similarity(name: str) -> float:
        pairs = (word, name), (in_order(word), in_order(name))
        return max(difflib.SequenceMatcher(None, left, right).ratio() for left, right in pairs)

    best = max(names, key=similarity, default="")
    return best if best and similarity(best) >= 0.6 else ""


def did_you_mean(word: str, names: Iterable[str]) -> str:
    """Return a " (did you mean X?)" suffix for an error message, or "" if no name is close."""
    near = nearest(word, names)
    return f" (did you mean {near}?)" if near else ""
