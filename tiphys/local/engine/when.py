"""Evaluation of ``when`` conditions. They use govaluate syntax, in which an unquoted word is a string."""

from collections.abc import Mapping
from typing import Any

from tiphys.local.engine.expression import APPLY, Evaluate, Parser, truth
from tiphys.local.engine.tokens import ExpressionError, Token


class WhenParser(Parser):
    """Parser for `when` conditions. Unquoted words are strings, numbers are floats, and ``(a, b)`` is a list."""

    strength = {"||": 10, "&&": 15, "+": 30, "-": 30, "*": 60, "/": 60, "%": 60, "**": 100}
    strength |= dict.fromkeys(["==", "!=", "<", "<=", ">", ">=", "=~", "!~", "in"], 20)
    unary = {"!": 200, "-": 200}

    def name(self, token: Token) -> Evaluate:
        """Treat an unquoted word as a string, except for the booleans true and false."""
        constant = {"true": True, "false": False}.get(token.text, token.text)
        return lambda env: constant

    def postfix(self, value: Evaluate) -> Evaluate:
        """Return `value` unchanged, because `when` conditions have no member or index access."""
        return value

    def operand(self) -> Evaluate:
        """Parse one operand of a `when` condition. Comma-separated values in parentheses form a list."""
        if self.token.kind == "number":
            number = float(self.next_token().text)
            return lambda env: number
        if self.skip("("):
            items = self.items(")")
            if len(items) == 1:
                return items[0]
            return lambda env: [item(env) for item in items]
        if self.token.text in ("[", "{"):
            raise self.error("expected a value")
        return super().operand()

    def combine(self, name: str, left: Evaluate, right: Evaluate) -> Evaluate:
        """Return a function that applies a binary operator. `in` treats a scalar right operand as a one-item list."""
        if name == "in":

            def contained(env: Mapping[str, Any]) -> Any:
                items = right(env)
                return APPLY["in"](left(env), items if isinstance(items, list) else [items])

            return contained
        if name in ("=~", "!~"):
            expected = name == "=~"
            return lambda env: APPLY["matches"](left(env), right(env)) is expected
        return super().combine(name, left, right)


def should_execute(when: str) -> bool:
    """Evaluate a `when` condition whose variables have been substituted. An empty condition is true.

    Raises:
        ExpressionError: The condition is invalid or not a boolean. Values that contain a hyphen must be quoted.
    """
    if not when.strip():
        return True
    try:
        return truth(WhenParser(when).parse()({}), "when")
    except ExpressionError as error:
        hint = "quote the values, as in \"'{{inputs.parameters.x}}' == 'yes'\""
        raise ExpressionError(f"Invalid 'when' expression '{when}': {error} (hint: {hint})") from error
