"""Split an expression or a `when` condition into tokens: numbers, strings, names and operators."""

import re
from dataclasses import dataclass


class ExpressionError(Exception):
    """An expression cannot be parsed or evaluated."""


class MissingError(ExpressionError):
    """A variable or member does not exist. The ``??`` operator catches this error and returns its right operand."""


@dataclass(frozen=True)
class Token:
    """A token of an expression. Its kind is number, string, name, operator or end."""

    kind: str
    text: str
    at: int


_TOKEN = re.compile(
    r"""\s*(?:(?P<number>\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)|(?P<name>[A-Za-z_$][A-Za-z0-9_$]*)"""
    r"""|(?P<string>"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`)"""
    r"""|(?P<operator>\?\?|\?\.|\*\*|&&|\|\||==|!=|<=|>=|=~|!~|[-+*/%!<>?:.,()\[\]{}]))"""
)
_ESCAPES = {"n": "\n", "t": "\t", "r": "\r", "0": "\0"}


def tokenize(text: str) -> list[Token]:
    """Split `text` into tokens, followed by an end token.

    Raises:
        ExpressionError: The text contains an unexpected character.
    """
    tokens, position, end = [], 0, len(text.rstrip())
    while position < end:
        match = _TOKEN.match(text, position)
        if not match or match.lastgroup is None:
            raise ExpressionError(
                f"unexpected character {text[position:].strip()[:1]!r} at position {position} in {text!r}"
            )
        tokens.append(Token(match.lastgroup, match.group(match.lastgroup), match.start(match.lastgroup)))
        position = match.end()
    return [*tokens, Token("end", "", end)]


def unquote(text: str) -> str:
    if text[0] == "`":
        return text[1:-1]
    return re.sub(r"\\(.)", lambda m: _ESCAPES.get(m.group(1), m.group(1)), text[1:-1], flags=re.DOTALL)
