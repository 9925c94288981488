"""Statements in a binary log: which tables they change, and their text without credentials."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from steps.dumps.name_pattern import NamePattern, quote_if_needed

_TOKEN = re.compile(
    r"""/\*!\d* | \*/ | /\*.*?\*/ | (?:--\s|\#)[^\n]*
    | ( '(?:[^'\\]|\\.)*' | (?:"[^"]*")+ | (?:`[^`]*`)+ | [\w$\x80-\uffff]+ | \S )""",
    re.DOTALL | re.VERBOSE,
)
"""A comment, or as its group a string, an identifier or a sign."""
_CREDENTIALS = re.compile(
    r"\b(IDENTIFIED(?=\s+(?:BY|WITH)\b)|SET\s+PASSWORD\b|CONNECTION(?=\s*=?\s*['\"]mysql:)).*", re.I | re.DOTALL
)
_TABLES = frozenset({"TABLE", "TABLES", "VIEW"})
_SCHEMAS = frozenset({"DATABASE", "SCHEMA"})
_ON_A_TABLE = frozenset({"INDEX", "TRIGGER"})
_ROUTINES = frozenset({"PROCEDURE", "FUNCTION", "EVENT", "LIBRARY"})
_OBJECTS = _TABLES | _SCHEMAS | _ON_A_TABLE | _ROUTINES | {"USER", "ROLE", "TABLESPACE", "INSTANCE"}
_VERBS = frozenset({"CREATE", "ALTER", "DROP", "RENAME", "ANALYZE", "OPTIMIZE", "REPAIR"})
_SCHEMA_OPTIONS = frozenset({"DEFAULT", "CHARACTER", "CHARSET", "COLLATE", "ENCRYPTION", "READ"})


class Name(NamedTuple):
    """A table, or a whole schema if `table` is empty, or nothing if both are."""

    schema: str = ""
    table: str = ""

    def __str__(self) -> str:
        return quote_if_needed(*filter(None, self))

    def matches(self, pattern: NamePattern) -> bool:
        """Tell whether a lowercase pattern means it; statements keep the case that a server may have ignored."""
        schema, table = self.schema.lower(), self.table.lower()
        return pattern.has_table(schema, table) if table else bool(schema) and pattern.may_have_table_of(schema)


def without_credentials(sql: str) -> str:
    """Cut a statement off at its first password or hash. Where that ends would depend on the session's SQL mode."""
    return _CREDENTIALS.sub(r"\1 <redacted>", sql)


def classify(sql: str, default_schema: str) -> tuple[str, list[Name]]:
    """Return a statement's first word in lowercase, and the tables, routines or schemas that it changes."""
    parser = _Parser(sql, default_schema)
    verb = parser.take().upper()
    return verb.lower(), list(dict.fromkeys(parser.targets(verb)))


class _Parser:
    """Finds names in a statement that the server has accepted, so it need not check the syntax."""

    def __init__(self, sql: str, default_schema: str) -> None:
        self._tokens = (match[1] for match in _TOKEN.finditer(sql) if match[1])
        self._next, self._schema = next(self._tokens, ""), default_schema

    def take(self) -> str:
        token, self._next = self._next, next(self._tokens, "")
        return token

    def targets(self, verb: str) -> Iterator[Name]:
        if verb == "TRUNCATE":
            self._accept("TABLE")
            yield self._name()
        if verb not in _VERBS:
            return
        kind = self._skip_to(*_OBJECTS)
        if self._accept("IF"):
            self._skip_to("EXISTS")
        if kind in _SCHEMAS:
            unnamed = verb == "ALTER" and self._next.upper() in _SCHEMA_OPTIONS
            yield Name(self._schema if unnamed else self._identifier())
        elif kind in _ON_A_TABLE:
            own = self._name()
            self._schema = own.schema
            yield self._name() if self._skip_to("ON") else own
        elif kind in _TABLES | _ROUTINES:
            yield self._name()
            while self._accept(",", "TO"):
                yield self._name()
            if (verb, kind) == ("ALTER", "TABLE"):
                yield from self._other_altered_tables()

    def _other_altered_tables(self) -> Iterator[Name]:
        """Yield the names after RENAME TO and EXCHANGE PARTITION ... WITH TABLE."""
        while self._skip_to("RENAME", "TABLE"):
            if not self._accept("COLUMN", "INDEX", "KEY"):
                self._accept("TO", "AS", "=")
                yield self._name()

    def _accept(self, *words: str) -> bool:
        return self._next.upper() in words and bool(self.take())

    def _skip_to(self, *words: str) -> str:
        while (word := self.take().upper()) and word not in words:
            pass
        return word

    def _identifier(self) -> str:
        token = self.take()
        return token[1:-1].replace(token[0] * 2, token[0]) if token.startswith(("`", '"')) else token

    def _name(self) -> Name:
        first = self._identifier()
        return Name(first, self._identifier()) if self._accept(".") else Name(self._schema, first)
