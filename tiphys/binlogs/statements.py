"""Finds the tables that a logged statement changes, and redacts credentials from its text."""

import re

from steps.backups.binlogs.statements.statement import parse
from steps.clients.mysql.tokens import Name

REDACTED = "<redacted>"

_CREDENTIALS = re.compile(
    r"\b(IDENTIFIED(?=\s+(?:BY|WITH)\b)|SET\s+PASSWORD\b|CONNECTION(?=\s*=?\s*['\"]mysql:)).*", re.I | re.DOTALL
)
_HASHES = re.compile(
    r"\$[AB]\$[\dA-F]{3}\$.{0,120}|0x244[12]24[\dA-Fa-f]{100,}|\*[\dA-F]{40}\b"
    r"|(?:\$(?:2[abxy]|argon2(?:id|i|d)|scrypt|pbkdf2[\w-]*|[156y])|\bpbkdf2_sha\d+)\$[\w$./+=,-]{20,}",
    re.DOTALL,
)
"""The password hashes of MySQL's authentication plugins, and the common crypt formats of applications."""
_CREDENTIAL_TABLES = ("user", "password_history", "servers", "slave_master_info")


def holds_credentials(name: Name) -> bool:
    """Return whether a table is one of the system tables in which MySQL stores passwords or password hashes."""
    return name.schema == "mysql" and name.table in _CREDENTIAL_TABLES


def without_hashes(text: str) -> str:
    return _HASHES.sub(REDACTED, text)


def damaged_tables(sql: str, default_schema: str) -> list[Name]:
    """Return the tables that a statement drops, truncates, alters or renames, or the schema that it drops."""
    statement = parse(sql, default_schema)
    if statement.verb == "RENAME" and statement.kind == "TABLE":
        pairs = list(zip(statement.names[::2], statement.names[1::2], strict=False))
        return [old for at, (old, _) in enumerate(pairs) if old not in (new for _, new in pairs[:at])]
    if statement.kind == "TABLE" and statement.verb in ("DROP", "TRUNCATE", "ALTER"):
        return list(filter(None, [*statement.names, statement.exchanged]))
    return statement.names if (statement.verb, statement.kind) == ("DROP", "SCHEMA") else []


def without_credentials(sql: str) -> str:
    """Redact a statement from its first password or hash onward.

    The rest of the statement is removed too, because the end of a string literal depends on the SQL mode.
    """
    return without_hashes(_CREDENTIALS.sub(rf"\1 {REDACTED}", sql))


def classify(sql: str, default_schema: str) -> tuple[str, list[Name]]:
    """Return a statement's first word in lowercase, and the tables, routines or schemas that it changes."""
    statement = parse(sql, default_schema)
    names = [statement.table] if statement.table else [*statement.names, statement.new_name, statement.exchanged]
    return statement.verb.lower(), list(dict.fromkeys(filter(None, names)))
