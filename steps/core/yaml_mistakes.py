"""Finds the mistakes in a user's YAML that PyYAML accepts silently, or reports without their cause."""

from collections.abc import Iterator
from typing import Any

lazy import yaml

from steps.core.yaml_limits import yaml_excess

_SPACES = {"\t": "a tab", "\N{NO-BREAK SPACE}": "a no-break space"}
_MERGE_KEY = "<<"


def yaml_mistake(text: str) -> str:
    """Describe an exceeded limit, a repeated key or a wrong kind of space, or return "".

    No value is quoted, because it may be secret.
    """
    if excess := yaml_excess(text):
        return excess
    try:
        root = yaml.compose(text, yaml.BaseLoader)
    except yaml.MarkedYAMLError as error:
        last = error.problem_mark.line if error.problem_mark else 0
        # A no-break space makes a line a part of a plain scalar, so the parser may fail only on the next one.
        lines = list(enumerate(text.split("\n")))[max(last - 1, 0) : last + 1]
        return next(filter(None, (_wrong_space(line, number) for number, line in reversed(lines))), "")
    except yaml.YAMLError:
        return ""
    return node_mistake(root)


def node_mistake(node: Any) -> str:
    """Like `yaml_mistake`, for a part of a composed document."""
    return next(_mistakes(node, set()), "")


def _wrong_space(text: str, line: int) -> str:
    kinds = (kind for character, kind in _SPACES.items() if character in text)
    return next((f"line {line + 1} has {kind} instead of a space" for kind in kinds), "")


def _mistakes(node: Any, visited: set[int]) -> Iterator[str]:
    if node is None or node.id == "scalar" or id(node) in visited:
        return
    visited.add(id(node))
    if node.id == "sequence":
        for item in node.value:
            yield from _mistakes(item, visited)
        return
    names = set()
    for key, value in node.value:
        if key.id == "scalar" and key.value != _MERGE_KEY:
            if key.value in names:
                yield f"line {key.start_mark.line + 1} repeats the key {key.value!r:.60}"
            if not key.style and (mistake := _wrong_space(key.value[:1], key.start_mark.line)):
                yield mistake
            names.add(key.value)
        yield from _mistakes(value, visited)
