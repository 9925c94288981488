"""Finds the other tables on which a statement of an ordinary schema file depends."""

from itertools import pairwise
from typing import NamedTuple

from steps.clients.mysql.tokens import Cursor, Name, Token
from steps.sql_import.reading.text import Text

MAX_COPIED_BYTES = 64 * 1024
"""The most SQL that may have filled the source of a `Copy`. The copy is one transaction, whose size a group limits."""

_NOT_IN_A_COPY = frozenset({"SELECT", "TABLE", "VALUES", "@", "CURRENT_USER", "DUPLICATE", "INTO"})
_AFTER_SOURCE = ("WHERE", "GROUP", "ORDER", "LIMIT")
_BEFORE_PARENTHESIS = frozenset({"AND", "OR", "NOT", "IN", "WHERE", *"(,+-*/%=<>"})


class Copy(NamedTuple):
    """An INSERT ... SELECT that reads nothing but one table of the current schema."""

    target: Name
    source: Name


def parents_of(create: Text, table: Name) -> set[Name]:
    """Return the tables that the foreign keys of a CREATE TABLE statement refer to."""
    cursor, parents = Cursor(create.tokens, table.schema, create.cursor.fold_case), set()
    while cursor:
        if cursor.take().word == "REFERENCES":
            parents.add(cursor.name())
    return parents


def copy_in(insert: Text) -> Copy | None:
    """Return the tables of a statement that has the same result in a staging schema as in its own, or else None."""
    cursor = insert.cursor
    if not (cursor.accept("INSERT") and cursor.accept("INTO")):
        return None
    target = cursor.name()
    columns = cursor.group()
    if columns.skip_to("SELECT", "TABLE", ".") or not cursor.accept("SELECT"):
        return None
    query = cursor.rest().tokens
    if any(token.word in _NOT_IN_A_COPY for token in query) or any(map(_reaches_outside, pairwise(query))):
        return None
    if not cursor.skip_to("FROM"):
        return None
    source = cursor.name()
    has_one_source = not cursor or cursor.peek().word in _AFTER_SOURCE
    return Copy(target, source) if has_one_source else None


def _reaches_outside(pair: tuple[Token, Token]) -> bool:
    """Return whether two tokens begin a qualified name or a function call."""
    before, token = pair
    is_qualified = token.word == "." and not before.word.isdigit()
    is_call = token.word == "(" and before.word not in _BEFORE_PARENTHESIS
    return is_qualified or is_call
