"""Operator implementations for expressions, with strict type checks as in expr-lang."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import datetime
from typing import Any

from tiphys.local.engine.tokens import ExpressionError


def truth(value: Any, operator: str) -> bool:
    """Return `value` if it is a boolean, or raise ExpressionError. expr-lang does not coerce values to booleans."""
    if not isinstance(value, bool):
        raise ExpressionError(f"{operator} requires a boolean, got {value!r}")
    return value


def same(left: Any, right: Any) -> bool:
    """Compare two values for equality. Unlike in Python, a boolean never equals a number."""
    if isinstance(left, bool) != isinstance(right, bool):
        return False
    return bool(left == right)


def _require_numbers(left: Any, right: Any, operator: str) -> None:
    for value in (left, right):
        if isinstance(value, bool) or not isinstance(value, int | float):
            raise ExpressionError(f"{operator} requires numbers, got {left!r} and {right!r}")


def _require_comparable(left: Any, right: Any, operator: str) -> None:
    if not (isinstance(left, str) and isinstance(right, str)):
        _require_numbers(left, right, operator)


def _require_strings(left: Any, right: Any, operator: str) -> None:
    if not (isinstance(left, str) and isinstance(right, str)):
        raise ExpressionError(f"{operator} requires strings, got {left!r} and {right!r}")


def _add(left: Any, right: Any) -> Any:
    if not (isinstance(left, str) and isinstance(right, str)):
        _require_numbers(left, right, "+")
    return left + right


def _subtract(left: Any, right: Any) -> Any:
    if not (isinstance(left, datetime) and isinstance(right, datetime)):
        _require_numbers(left, right, "-")
    return left - right


def _divide(left: Any, right: Any) -> Any:
    _require_numbers(left, right, "/")
    if right == 0:
        raise ExpressionError("division by zero")
    return float(left) / right


def _modulo(left: Any, right: Any) -> Any:
    _require_numbers(left, right, "%")
    if right == 0:
        raise ExpressionError("division by zero")
    remainder = abs(left) % abs(right)
    return -remainder if left < 0 else remainder


def _contained(left: Any, right: Any) -> bool:
    if right is None:
        return False
    if isinstance(right, dict):
        return left in right
    if isinstance(right, list):
        return any(same(left, item) for item in right)
    raise ExpressionError(f"the right operand of 'in' must be a list or a map, got {right!r}")


def _matches(left: Any, right: Any) -> bool:
    _require_strings(left, right, "matches")
    try:
        return re.search(right, left) is not None
    except re.error as error:
        raise ExpressionError(f"{right!r} is not a valid regular expression: {error}") from error


def _checked(check: Callable[[Any, Any, str], None], name: str, run: Callable[[Any, Any], Any]) -> Any:
    def apply(left: Any, right: Any) -> Any:
        check(left, right, name)
        return run(left, right)

    return apply


APPLY: dict[str, Callable[[Any, Any], Any]] = {
    "==": same,
    "!=": lambda a, b: not same(a, b),
    "<": _checked(_require_comparable, "<", lambda a, b: a < b),
    "<=": _checked(_require_comparable, "<=", lambda a, b: a <= b),
    ">": _checked(_require_comparable, ">", lambda a, b: a > b),
    ">=": _checked(_require_comparable, ">=", lambda a, b: a >= b),
    "in": _contained,
    "contains": _checked(_require_strings, "contains", lambda a, b: b in a),
    "startsWith": _checked(_require_strings, "startsWith", lambda a, b: a.startswith(b)),
    "endsWith": _checked(_require_strings, "endsWith", lambda a, b: a.endswith(b)),
    "matches": _matches,
    "+": _add,
    "-": _subtract,
    "*": _checked(_require_numbers, "*", lambda a, b: a * b),
    "/": _divide,
    "%": _modulo,
    "**": _checked(_require_numbers, "**", lambda a, b: float(a) ** b),
}
"""Implementations of the binary operators that do not short-circuit."""
