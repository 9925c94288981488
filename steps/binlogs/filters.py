"""What a replay leaves out, as a backup does: the old cluster's own schemas and accounts, and excluded tables."""

from __future__ import annotations

import re
from collections.abc import Iterable

from steps.binlogs.sql.accounts import parse_account_change
from steps.binlogs.sql.statement import parse
from steps.dumps.name_pattern import NamePattern
from steps.dumps.server_schema import SYSTEM_SCHEMAS


def changed_users(sql: str) -> list[str]:
    """Return the user names of the accounts that a statement changes; none for any other statement."""
    change = parse_account_change(parse(sql))
    return [account.user for account in change.accounts] if change else []


def ignored_tables(exclude: Iterable[str]) -> list[str]:
    """Return the patterns of REPLICATE_WILD_IGNORE_TABLE for a backup that was made with `exclude`.

    The schema mysql is not among them: the server would take that for all accounts and routines. A replay does not
    use these filters, because the server drops a whole statement if one of its tables matches.
    """
    globs = [f"{schema}.*" for schema in SYSTEM_SCHEMAS if schema != "mysql"]
    for text in exclude:
        globs += [f"{schema}.{table or '*'}" for schema, table in NamePattern(text).readings]
        # An asterisk may also stand for the dot, and the server wants one in each pattern.
        globs += [
            f"{text[: star.end()]}.{text[star.start() :]}" for star in re.finditer(r"\*", text) if "`" not in text
        ]
    like = {"*": "%", "?": "_", "%": r"\%", "_": r"\_", "\\": r"\\"}
    return [re.sub(r"\[(.)\]|[*?%_\\]", lambda match: match[1] or like[match[0]], one) for one in dict.fromkeys(globs)]
