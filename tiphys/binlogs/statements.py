"""Statements in a binary log: which tables they change, and their text without credentials."""

from __future__ import annotations

import re

from steps.binlogs.sql.statement import parse
from steps.binlogs.sql.tokens import Name

__all__ = ["Name", "classify", "without_credentials"]

_CREDENTIALS = re.compile(
    r"\b(IDENTIFIED(?=\s+(?:BY|WITH)\b)|SET\s+PASSWORD\b|CONNECTION(?=\s*=?\s*['\"]mysql:)).*", re.I | re.DOTALL
)


def without_credentials(sql: str) -> str:
    """Cut a statement off at its first password or hash. Where that ends would depend on the session's SQL mode."""
    return _CREDENTIALS.sub(r"\1 <redacted>", sql)


def classify(sql: str, default_schema: str) -> tuple[str, list[Name]]:
    """Return a statement's first word in lowercase, and the tables, routines or schemas that it changes."""
    statement = parse(sql, default_schema)
    names = [statement.table] if statement.table else [*statement.names, statement.new_name, statement.exchanged]
    return statement.verb.lower(), list(dict.fromkeys(filter(None, names)))
