"""Splits a statement into tokens, and reads them from left to right."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from steps.dumps.name_pattern import NamePattern, quote_if_needed
from steps.mysql.connection import quoted

ANSI_QUOTES, NO_BACKSLASH_ESCAPES = 1 << 2, 1 << 20
"""The bits of sql_mode that decide where a quoted text ends."""


class Name(NamedTuple):
    """A table, or a whole schema if `table` is empty, or nothing if both are."""

    schema: str = ""
    table: str = ""

    def __str__(self) -> str:
        return quote_if_needed(*filter(None, self))

    @property
    def sql(self) -> str:
        """The name as an identifier in SQL."""
        return ".".join(map(quoted, filter(None, self)))

    def matches(self, pattern: NamePattern) -> bool:
        """Tell whether a lowercase pattern means it; statements keep the case that a server may have ignored."""
        schema, table = self.schema.lower(), self.table.lower()
        return pattern.has_table(schema, table) if table else bool(schema) and pattern.may_have_table_of(schema)


class Token(NamedTuple):
    """A word, a sign or a quoted text.

    Attributes:
        word: The word or sign in uppercase; empty for a quoted text, so that it never matches a keyword.
        value: The text without its quotes.
        start: Offset of the token in the statement.
        end: Offset after the token.
    """

    word: str = ""
    value: str = ""
    start: int = 0
    end: int = 0


_END = Token()


@cache
def _pattern(sql_mode: int) -> re.Pattern[str]:
    def text(quote: str, escapes: bool) -> str:
        return (
            rf"(?:{quote}[^{quote}\\]*(?:\\.[^{quote}\\]*)*{quote})+" if escapes else f"(?:{quote}[^{quote}]*{quote})+"
        )

    escapes = not sql_mode & NO_BACKSLASH_ESCAPES
    texts = "|".join([text("'", escapes), text('"', escapes and not sql_mode & ANSI_QUOTES), text("`", False)])
    comment = (
        r"/\*!\d*|\*/|/\*.*?\*/|(?:--(?=\s|$)|\#)[^\n]*"  # the content of a versioned comment is part of the statement
    )
    return re.compile(rf"{comment}|({texts})|([\w$\x80-\uffff]+|\S)", re.DOTALL)


def tokenize(sql: str, sql_mode: int = 0) -> list[Token]:
    """Return the tokens of a statement, without its comments."""
    tokens = []
    for match in _pattern(sql_mode & (ANSI_QUOTES | NO_BACKSLASH_ESCAPES)).finditer(sql):
        if text := match[1]:
            tokens.append(Token("", text[1:-1].replace(text[0] * 2, text[0]), *match.span()))
        elif word := match[2]:
            tokens.append(Token(word.upper(), word, *match.span()))
    return tokens


def replace_tokens(sql: str, replacements: Mapping[Token, str]) -> str:
    """Return a statement with other text in place of some of its tokens."""
    for token in sorted(replacements, key=lambda one: one.start, reverse=True):
        sql = sql[: token.start] + replacements[token] + sql[token.end :]
    return sql


class Cursor:
    """A position in a list of tokens. It returns empty tokens beyond the end, and is false there.

    Args:
        tokens: The tokens to read.
        schema: The default schema of table names.
        fold_case: Whether names of schemas and tables are lowercased, as with lower_case_table_names=1.
    """

    def __init__(self, tokens: Sequence[Token], schema: str = "", fold_case: bool = False) -> None:
        self.tokens, self.schema, self.fold_case = tokens, schema, fold_case
        self.at = 0

    def __bool__(self) -> bool:
        return self.at < len(self.tokens)

    def peek(self, ahead: int = 0) -> Token:
        """Return the next token, or one near it, without moving."""
        return self.tokens[self.at + ahead] if 0 <= self.at + ahead < len(self.tokens) else _END

    def take(self) -> Token:
        """Return the next token, and move past it."""
        self.at += 1
        return self.peek(-1)

    def accept(self, *words: str) -> str:
        """Move past the next token and return its word if that is one of `words`."""
        return self.take().word if self.peek().word in words else ""

    def skip_to(self, *words: str) -> str:
        """Move past the first of `words` that is outside of parentheses, and return it."""
        while self and self.peek().word not in words:
            self.skip()
        return self.take().word

    def skip(self) -> None:
        """Move past the next token, or past the whole group if it opens a parenthesis."""
        depth = 0
        while self:
            word = self.take().word
            depth += (word == "(") - (word == ")")
            if depth <= 0:
                return

    def group(self) -> Cursor:
        """Move past the parenthesized group that follows and return its content, which is empty if none follows."""
        start = self.at
        if self.peek().word == "(":
            self.skip()
        return self._part(start + 1, max(start, self.at - 1))

    def split(self) -> Iterator[Cursor]:
        """Yield the remaining parts between commas that are outside of parentheses."""
        while self:
            start = self.at
            self.skip_to(",")
            yield self._part(start, self.at - 1)

    def rest(self) -> Cursor:
        """Return a new cursor over the remaining tokens."""
        return self._part(self.at, len(self.tokens))

    def identifier(self) -> str:
        """Read the name of a schema or table."""
        return self.take().value.lower() if self.fold_case else self.take().value

    def name(self) -> Name:
        """Read a name with an optional schema."""
        first = self.identifier()
        return Name(first, self.identifier()) if self.accept(".") else Name(self.schema, first)

    def _part(self, start: int, end: int) -> Cursor:
        return Cursor(self.tokens[start:end], self.schema, self.fold_case)
