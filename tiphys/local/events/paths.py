"""The subset of GJSON and SJSON path syntax that Tiphys's Sensors use: keys and list indexes separated by dots.

Wildcards, queries, modifiers and multipaths are rejected. See SYNTAX.md in github.com/tidwall/gjson.
"""

from decimal import Decimal
from typing import Any

_SPECIAL = set("*?#|@!{}[]()<>=~%")


class PathError(Exception):
    """A path uses unsupported syntax or does not resolve to a value."""


def split_path(path: str) -> list[str]:
    r"""Split a path into its components. ``\.`` is a literal dot.

    Raises:
        PathError: The path is empty, or a component is not a plain key or index.
    """
    parts, part, escaped = [], "", False
    for character in path:
        if escaped:
            part, escaped = part + character, False
        elif character == "\\":
            escaped = True
        elif character == ".":
            parts.append(part)
            part = ""
        elif character in _SPECIAL:
            raise PathError(f"{path!r} contains {character!r}; only keys and indexes separated by dots are supported")
        else:
            part += character
    parts.append(part)
    if escaped or not all(parts):
        raise PathError(f"{path!r} is not a valid path; expected keys and indexes separated by dots")
    return parts


def look_up(value: Any, path: str) -> Any:
    """Return the value at `path`. Raise PathError if the path does not exist."""
    for part in split_path(path):
        if isinstance(value, dict) and part in value:
            value = value[part]
        elif isinstance(value, list) and part.isdigit() and int(part) < len(value):
            value = value[int(part)]
        else:
            raise PathError(f"no value at {path!r}")
    return value


def set_value(target: Any, path: str, value: Any) -> None:
    """Set the value at `path`, creating parent objects as needed.

    If a list index equals the list's length, the value is appended to the list.

    Raises:
        PathError: An index is out of range, or the path passes through a scalar.
    """
    *parents, last = split_path(path)
    for step in parents:
        if isinstance(target, dict):
            target = target.setdefault(step, {})
        elif isinstance(target, list) and step.isdigit() and int(step) < len(target):
            target = target[int(step)]
        else:
            raise PathError(f"cannot set {path!r} because {step!r} is not a valid key or index of its parent")
    if isinstance(target, dict):
        target[last] = value
    elif isinstance(target, list) and last.isdigit() and int(last) <= len(target):
        target[int(last) : int(last) + 1] = [value]
    else:
        raise PathError(f"cannot set {path!r} because the parent is a scalar or the list index is invalid")


def as_text(value: Any) -> str:
    """Format a scalar like GJSON's `String()`. Booleans are lowercase, numbers have no exponent, and null is empty."""
    if value is None:
        return ""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, float):
        return str(int(value)) if value.is_integer() else f"{Decimal(repr(value)):f}"
    return str(value)
