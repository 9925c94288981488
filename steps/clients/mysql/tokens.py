"""A SQL tokenizer and a cursor for reading its tokens."""

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import NamedTuple

from steps.clients.mysql.connection import quoted
from steps.clients.mysql.name_pattern import NamePattern, quote_if_needed

ANSI_QUOTES, NO_BACKSLASH_ESCAPES = 1 << 2, 1 << 20
"""The `sql_mode` bits that determine where a quoted string ends."""


class Name(NamedTuple):
    """A qualified table name. For a schema, `table` is empty. Both fields are empty if there is no object."""

    schema: str = ""
    table: str = ""

    def __str__(self) -> str:
        return quote_if_needed(*filter(None, self))

    @property
    def sql(self) -> str:
        return ".".join(map(quoted, filter(None, self)))

    def matches(self, pattern: NamePattern) -> bool:
        """Return whether the name matches a lowercase pattern. Case is ignored because the server may ignore it too."""
        schema, table = self.schema.lower(), self.table.lower()
        return pattern.has_table(schema, table) if table else bool(schema) and pattern.may_have_table_of(schema)


class Token(NamedTuple):
    """A token of an SQL statement: a bare word, a symbol or a quoted string.

    Attributes:
        word: The token's text in uppercase, for comparison with keywords. It is empty if the token is quoted.
        value: The text without its quotes.
        start: Offset of the token in the statement.
        end: Offset of the first character after the token.
        escapes: Whether a backslash in `value` starts an escape sequence.
    """

    word: str = ""
    value: str = ""
    start: int = 0
    end: int = 0
    escapes: bool = False


_END = Token()


@cache
def _pattern(sql_mode: int) -> re.Pattern[str]:
    def text(quote: str, escapes: bool) -> str:
        return (
            rf"(?:{quote}[^{quote}\\]*(?:\\.[^{quote}\\]*)*{quote})+" if escapes else f"(?:{quote}[^{quote}]*{quote})+"
        )

    escapes = not sql_mode & NO_BACKSLASH_ESCAPES
    texts = "|".join([text("'", escapes), text('"', escapes and not sql_mode & ANSI_QUOTES), text("`", False)])
    # The server executes the content of a versioned comment (/*! ... */), so skip only its delimiters.
    comment = r"/\*!\d*|\*/|/\*.*?\*/|(?:--(?=\s|$)|\#)[^\n]*"
    return re.compile(rf"{comment}|({texts})|([\w$\x80-\uffff]+|\S)", re.DOTALL)


def tokenize(sql: str, sql_mode: int = 0) -> list[Token]:
    """Return the tokens of a statement, without its comments."""
    tokens = []
    for match in _pattern(sql_mode & (ANSI_QUOTES | NO_BACKSLASH_ESCAPES)).finditer(sql):
        if text := match[1]:
            escapes = text[0] != "`" and not sql_mode & NO_BACKSLASH_ESCAPES
            tokens.append(Token("", text[1:-1].replace(text[0] * 2, text[0]), *match.span(), escapes))
        elif word := match[2]:
            tokens.append(Token(word.upper(), word, *match.span()))
    return tokens


def replace_tokens(sql: str, replacements: Mapping[Token, str]) -> str:
    """Return `sql` with the given tokens replaced by new text."""
    for token in sorted(replacements, key=lambda token: token.start, reverse=True):
        sql = sql[: token.start] + replacements[token] + sql[token.end :]
    return sql


class Cursor:
    """A position in a list of tokens. At the end of the list, the cursor is falsy and returns empty tokens.

    Args:
        schema: The default schema for table names.
        fold_case: Whether schema and table names are lowercased, as with lower_case_table_names=1.
    """

    def __init__(self, tokens: Sequence[Token], schema: str = "", fold_case: bool = False) -> None:
        self.tokens, self.schema, self.fold_case = tokens, schema, fold_case
        self.at = 0

    def __bool__(self) -> bool:
        return self.at < len(self.tokens)

    def peek(self, ahead: int = 0) -> Token:
        """Return the next token without advancing. `ahead` is the number of tokens to look past it."""
        return self.tokens[self.at + ahead] if 0 <= self.at + ahead < len(self.tokens) else _END

    def take(self) -> Token:
        self.at += 1
        return self.peek(-1)

    def accept(self, *words: str) -> str:
        """Consume the next token and return its word if it is one of `words`. Otherwise return an empty string."""
        return self.take().word if self.peek().word in words else ""

    def skip_to(self, *words: str) -> str:
        """Advance past the next token outside parentheses that is one of `words`, and return its word."""
        tokens = self.tokens
        while self.at < len(tokens) and (word := tokens[self.at].word) not in words:
            self.at = self._group_end() if word == "(" else self.at + 1
        return self.take().word

    def skip(self) -> None:
        """Move past the next token, or past the whole group if it opens a parenthesis."""
        if self:
            self.at = self._group_end()

    def _group_end(self) -> int:
        depth = 0
        for at in range(self.at, len(self.tokens)):
            word = self.tokens[at].word
            depth += (word == "(") - (word == ")")
            if depth <= 0:
                return at + 1
        return len(self.tokens)

    def group(self) -> Cursor:
        """Consume the next parenthesized group and return its content, which is empty if no group follows."""
        start = self.at
        if self.peek().word == "(":
            self.skip()
        return self._part(start + 1, max(start, self.at - 1))

    def split(self) -> Iterator[Cursor]:
        """Split the remaining tokens at top-level commas, and yield a cursor for each part."""
        while self:
            start = self.at
            self.skip_to(",")
            yield self._part(start, self.at - 1)

    def rest(self) -> Cursor:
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
