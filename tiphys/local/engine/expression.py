"""The subset of expr-lang that Tiphys uses in ``{{=...}}`` and ``retryStrategy.expression``.

The parser supports literals, lists, maps, member and index access (including ``?.``), the functions in
`FUNCTIONS`, and these operators with expr-lang's precedence and strict type checks: ``! not - + * / % ** == != < <= >
>= in contains startsWith endsWith matches && and || or ?? ?:``. Callers can pass additional functions as variables.
Times can be subtracted, as in ``(now() - time).Seconds()``. Any other syntax is an error.
"""

import json
import math
import re
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from functools import lru_cache
from typing import Any

from tiphys.local.engine.tokens import ExpressionError, MissingError, Token, tokenize, unquote

Evaluate = Callable[[Mapping[str, Any]], Any]


def to_text(value: Any) -> str:
    """Format `value` as an Argo parameter. Strings are unchanged, and other values are encoded as JSON."""
    if isinstance(value, str):
        return value
    if isinstance(value, float) and value.is_integer() and abs(value) < 1e15:
        return str(int(value))
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def _as_int(value: Any) -> int:
    return int(value.strip()) if isinstance(value, str) else int(value)


def _as_float(value: Any) -> float:
    return float(value.strip()) if isinstance(value, str) else float(value)


def _split(text: str, separator: str) -> list[str]:
    return text.split(separator) if separator else list(text)


def _join(items: list[str], separator: str = "") -> str:
    return separator.join(items)


FUNCTIONS: dict[str, Callable[..., Any]] = {
    "asInt": _as_int,
    "asFloat": _as_float,
    "int": _as_int,
    "float": _as_float,
    "string": to_text,
    "toJson": lambda value: json.dumps(value, separators=(",", ":"), ensure_ascii=False),
    "toJSON": lambda value: json.dumps(value, indent=2, ensure_ascii=False),
    "fromJSON": lambda text: json.loads(text),
    "sprig.toString": lambda value: value.decode() if isinstance(value, bytes) else to_text(value),
    "len": len,
    "split": _split,
    "join": _join,
    "trim": lambda text, characters=None: text.strip(characters),
    "trimPrefix": lambda text, prefix: text.removeprefix(prefix),
    "trimSuffix": lambda text, suffix: text.removesuffix(suffix),
    "upper": lambda text: text.upper(),
    "lower": lambda text: text.lower(),
    "replace": lambda text, old, new: text.replace(old, new),
    "hasPrefix": lambda text, prefix: text.startswith(prefix),
    "hasSuffix": lambda text, suffix: text.endswith(suffix),
    "indexOf": lambda text, part: text.find(part),
    "abs": abs,
    "ceil": lambda value: float(math.ceil(value)),
    "floor": lambda value: float(math.floor(value)),
    "round": lambda value: float(math.floor(value + 0.5)),
    "min": lambda *values: min(values),
    "max": lambda *values: max(values),
    "first": lambda items: items[0] if items else None,
    "last": lambda items: items[-1] if items else None,
    "keys": lambda value: list(value.keys()),
    "values": lambda value: list(value.values()),
}
"""The supported functions by name.

If a function raises TypeError or ValueError, the parser converts the exception to ExpressionError.
"""


class Parser:
    """A precedence-climbing parser that compiles an expression into a function that takes the variables."""

    strength = {"||": 10, "or": 10, "&&": 15, "and": 15, "not": 20, "+": 30, "-": 30}
    strength |= dict.fromkeys(["==", "!=", "<", "<=", ">", ">=", "in"], 20)
    strength |= dict.fromkeys(["contains", "startsWith", "endsWith", "matches"], 20)
    strength |= {"*": 60, "/": 60, "%": 60, "**": 100, "??": 500}
    unary = {"!": 50, "not": 50, "-": 90, "+": 90}

    def __init__(self, text: str, functions: Mapping[str, Callable[..., Any]] = FUNCTIONS) -> None:
        self.functions = functions
        self.text = text
        self.tokens = tokenize(text)
        self.at = 0

    @property
    def token(self) -> Token:
        return self.tokens[self.at]

    def next_token(self) -> Token:
        token = self.token
        self.at += 1
        return token

    def skip(self, text: str) -> bool:
        """Consume the next token if it is the operator `text`. Return whether a token was consumed."""
        if self.token.kind == "operator" and self.token.text == text:
            self.at += 1
            return True
        return False

    def expect(self, text: str) -> None:
        """Consume the operator `text`, or raise ExpressionError if it is not the next token."""
        if not self.skip(text):
            raise self.error(f"expected {text!r}")

    def error(self, message: str) -> ExpressionError:
        """Return a syntax error at the position of the next token."""
        token_text = self.token.text or "end of expression"
        return ExpressionError(f"{message} at position {self.token.at} (found {token_text}) in {self.text!r}")

    def parse(self) -> Evaluate:
        run = self.conditional()
        if self.token.kind != "end":
            raise self.error("expected the end of the expression")
        return run

    def conditional(self) -> Evaluate:
        """Parse an expression, including the ternary operator ``condition ? then : otherwise``."""
        test = self.binary(0)
        if not self.skip("?"):
            return test
        then = self.conditional()
        self.expect(":")
        otherwise = self.conditional()
        return lambda env: then(env) if truth(test(env), "?:") else otherwise(env)

    def binary(self, min_strength: int) -> Evaluate:
        """Parse a chain of binary operations, stopping at an operator whose precedence is `min_strength` or lower."""
        left = self.prefix()
        while (self.token.kind in ("operator", "name")) and (
            strength := self.strength.get(self.token.text, 0)
        ) > min_strength:
            name = self.next_token().text
            negated = name == "not"
            if negated:
                name = self.next_token().text
                if name not in ("in", "contains", "startsWith", "endsWith", "matches"):
                    raise self.error("expected an operator such as 'in' after 'not'")
            left = self.combine(name, left, self.binary(strength - 1 if name == "**" else strength))
            if negated:
                left = _negate(left)
        return left

    def combine(self, name: str, left: Evaluate, right: Evaluate) -> Evaluate:
        """Return a function that applies the binary operator `name` to two operands."""
        if name in ("&&", "and"):
            return lambda env: truth(left(env), name) and truth(right(env), name)
        if name in ("||", "or"):
            return lambda env: truth(left(env), name) or truth(right(env), name)
        if name == "??":

            def coalesce(env: Mapping[str, Any]) -> Any:
                try:
                    value = left(env)
                except MissingError:
                    value = None
                return right(env) if value is None else value

            return coalesce
        apply = APPLY[name]
        return lambda env: apply(left(env), right(env))

    def prefix(self) -> Evaluate:
        """Parse an operand with an optional unary operator."""
        text = self.token.text
        if self.token.kind in ("operator", "name") and text in self.unary:
            self.next_token()
            operand = self.binary(self.unary[text])
            if text in ("!", "not"):
                return _negate(operand)
            apply_sign = APPLY[text]
            return lambda env: apply_sign(0, operand(env))
        return self.postfix(self.operand())

    def operand(self) -> Evaluate:
        """Parse a literal, variable, call, list, map or parenthesized expression."""
        token = self.next_token()
        if token.kind == "number":
            number = float(token.text) if re.search(r"[.eE]", token.text) else int(token.text)
            return lambda env: number
        if token.kind == "string":
            text = unquote(token.text)
            return lambda env: text
        if token.kind == "name":
            return self.name(token)
        if token.text == "(":
            inner = self.conditional()
            self.expect(")")
            return inner
        if token.text == "[":
            items = self.items("]")
            return lambda env: [item(env) for item in items]
        if token.text == "{":
            return self.map()
        self.at -= 1
        raise self.error("expected a value")

    def map(self) -> Evaluate:
        """Parse a map literal after its opening brace."""
        pairs: list[tuple[str, Evaluate]] = []
        while not self.skip("}"):
            token = self.next_token()
            if token.kind not in ("name", "string"):
                self.at -= 1
                raise self.error("expected a map key")
            self.expect(":")
            pairs.append((unquote(token.text) if token.kind == "string" else token.text, self.conditional()))
            if not self.skip(",") and not (self.token.kind == "operator" and self.token.text == "}"):
                raise self.error("expected ',' or '}'")
        return lambda env: {key: value(env) for key, value in pairs}

    def name(self, token: Token) -> Evaluate:
        """Parse a constant, function call or variable that starts with the identifier `token`."""
        constants = {"true": True, "false": False, "nil": None}
        if token.text in constants:
            return lambda env: constants[token.text]
        name = f"sprig.{self.next_token().text}" if token.text == "sprig" and self.skip(".") else token.text
        if self.skip("("):
            function = self.functions.get(name)
            if function is None:
                raise ExpressionError(
                    f"unknown function {name!r} in {self.text!r}; the supported functions are "
                    f"{', '.join(self.functions)}"
                )
            arguments = self.items(")")
            return _call(name, function, arguments)

        def read_variable(env: Mapping[str, Any]) -> Any:
            if token.text not in env:
                raise MissingError(f"unknown name {token.text} in {self.text!r}")
            return env[token.text]

        return read_variable

    def items(self, end: str) -> list[Evaluate]:
        """Parse comma-separated values up to the closing token `end`."""
        items: list[Evaluate] = []
        while not self.skip(end):
            items.append(self.conditional())
            if not self.skip(",") and not (self.token.kind == "operator" and self.token.text == end):
                raise self.error(f"expected ',' or {end!r}")
        return items

    def postfix(self, value: Evaluate) -> Evaluate:
        """Parse any member and index accesses that follow `value`."""
        while True:
            if self.skip(".") or self.skip("?."):
                optional = self.tokens[self.at - 1].text == "?."
                if optional and self.skip("["):
                    key = self.conditional()
                    self.expect("]")
                    value = _index(value, key, optional=True)
                    continue
                token = self.next_token()
                if token.kind != "name":
                    self.at -= 1
                    raise self.error("expected a member name")
                if token.text == "Seconds" and self.skip("("):
                    self.expect(")")
                    value = _call(token.text, timedelta.total_seconds, [value])
                else:
                    value = _member(value, token.text, optional)
            elif self.skip("["):
                key = self.conditional()
                self.expect("]")
                value = _index(value, key)
            else:
                return value


def _negate(operand: Evaluate) -> Evaluate:
    return lambda env: not truth(operand(env), "!")


def _call(name: str, function: Callable[..., Any], arguments: list[Evaluate]) -> Evaluate:
    def call(env: Mapping[str, Any]) -> Any:
        values = [argument(env) for argument in arguments]
        try:
            return function(*values)
        except (TypeError, ValueError, KeyError, IndexError, AttributeError) as error:
            values_text = ", ".join(repr(value) for value in values)
            raise ExpressionError(f"{name}({values_text}): {error}") from error

    return call


def _member(value: Evaluate, key: str, optional: bool) -> Evaluate:
    def member(env: Mapping[str, Any]) -> Any:
        owner = value(env)
        if owner is None and optional:
            return None
        if not isinstance(owner, Mapping):
            raise MissingError(f"cannot fetch {key} from {owner!r}")
        return owner.get(key)

    return member


def _index(value: Evaluate, key: Evaluate, optional: bool = False) -> Evaluate:
    def index(env: Mapping[str, Any]) -> Any:
        owner, position = value(env), key(env)
        if owner is None and optional:
            return None
        if isinstance(owner, Mapping):
            return owner.get(position)
        if isinstance(owner, list | str) and isinstance(position, int):
            try:
                return owner[position]
            except IndexError as error:
                raise ExpressionError(f"index {position} is out of range for {owner!r}") from error
        raise MissingError(f"cannot fetch {position!r} from {owner!r}")

    return index


def nested(flat: Mapping[str, Any]) -> dict[str, Any]:
    """Convert variables with dotted names, such as ``a.b.c``, into the nested maps that expressions use."""
    root: dict[str, Any] = {}
    for name in sorted(flat):
        *parents, last = name.split(".")
        level = root
        for parent in parents:
            child = level.get(parent)
            if not isinstance(child, dict):
                child = level[parent] = {}
            level = child
        if not isinstance(level.get(last), dict):
            level[last] = flat[name]
    return root


def evaluate(text: str, variables: Mapping[str, Any]) -> Any:
    """Evaluate an expression. The keys of `variables` are dotted names, such as ``inputs.parameters.x``.

    Raises:
        ExpressionError: The expression has a syntax error, a type error or an undefined name.
    """
    own_functions = {name: value for name, value in variables.items() if callable(value)}
    run = Parser(text, FUNCTIONS | own_functions).parse() if own_functions else _parse(text)
    return run(nested(variables))


@lru_cache(maxsize=1024)
def _parse(text: str) -> Evaluate:
    """Parse an expression only once, because every reconciliation of a workflow evaluates it again."""
    return Parser(text).parse()


def evaluate_bool(text: str, variables: Mapping[str, Any]) -> bool:
    """Evaluate an expression that must return a boolean.

    Raises:
        ExpressionError: Evaluation failed, or the result is not a boolean.
    """
    return truth(evaluate(text, variables), repr(text))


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
