"""Filters for objects that a replay omits: the source cluster's internal schemas and accounts, and excluded tables."""

from __future__ import annotations

import re
from collections.abc import Iterable

from steps.backups.binlogs.statements.accounts import parse_account_change
from steps.backups.binlogs.statements.statement import parse
from steps.backups.dumps.server_schema import SYSTEM_SCHEMAS
from steps.clients.mysql.name_pattern import NamePattern


def changed_users(sql: str) -> list[str]:
    """Return the user names of the accounts that a statement changes, or an empty list for other statements."""
    change = parse_account_change(parse(sql))
    return [account.user for account in change.accounts] if change else []


def ignored_tables(exclude: Iterable[str]) -> list[str]:
    """Return the REPLICATE_WILD_IGNORE_TABLE patterns for a backup that was created with `exclude`.

    The `mysql` schema is not listed, because the server would then ignore all changes to accounts and routines.
    Point-in-time recovery does not use these filters, because the server ignores a whole multi-table statement even if
    only one of the tables matches a filter.
    """
    globs = [f"{schema}.*" for schema in SYSTEM_SCHEMAS if schema != "mysql"]
    for text in exclude:
        globs += [f"{schema}.{table or '*'}" for schema, table in NamePattern(text).readings]
        # In an exclude pattern, `*` can match the dot in `schema.table`, but replication filters need an explicit dot.
        # For each `*` in the exclude pattern, also add a variant in which that `*` is replaced by `*.*`.
        globs += [
            f"{text[: star.end()]}.{text[star.start() :]}" for star in re.finditer(r"\*", text) if "`" not in text
        ]
    like = {"*": "%", "?": "_", "%": r"\%", "_": r"\_", "\\": r"\\"}
    return [
        re.sub(r"\[(.)\]|[*?%_\\]", lambda match: match[1] or like[match[0]], glob) for glob in dict.fromkeys(globs)
    ]
