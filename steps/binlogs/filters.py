"""What a replay leaves out, as a backup does: the old cluster's own schemas and accounts, and excluded tables."""

from __future__ import annotations

import re
from collections.abc import Iterable

from steps.dumps.name_pattern import NamePattern
from steps.dumps.server_schema import SYSTEM_SCHEMAS

_TOKEN = re.compile(
    r"""/\*!\d*|\*/|/\*.*?\*/|(?:--\s|\#)[^\n]*|('(?:[^'\\]|\\.|'')*'|"(?:[^"\\]|\\.|"")*"|`(?:[^`]|``)*`|[\w$]+|\S)""",
    re.DOTALL,
)
"""A comment, or as its group a quoted text, a word or a sign."""
_ACCOUNTS_FOLLOW = {
    ("CREATE", "USER"): "USER",
    ("ALTER", "USER"): "USER",
    ("DROP", "USER"): "USER",
    ("RENAME", "USER"): "USER",
    ("SET", "PASSWORD"): "FOR",
    ("SET", "DEFAULT"): "TO",
    ("GRANT",): "TO",
    ("REVOKE",): "FROM",
}
"""How a statement about accounts begins, and the word before their list."""


def changed_users(sql: str) -> list[str]:
    """Return the user names of the accounts that a statement changes; none for any other statement."""
    tokens = (match[1] for match in _TOKEN.finditer(sql) if match[1])
    start = (next(tokens, "").upper(), next(tokens, "").upper())
    keyword = _ACCOUNTS_FOLLOW.get(start) or _ACCOUNTS_FOLLOW.get(start[:1])
    if keyword is None or (keyword != start[1] and keyword not in map(str.upper, tokens)):
        return []
    users, expected = [], True
    for token in tokens:
        word = token.upper()
        if expected and word not in ("IF", "NOT", "EXISTS"):
            users.append(token[1:-1] if token[0] in "'\"`" else token)
            expected = False
        elif word == "ROLE":  # a list of roles follows
            break
        elif word in (",", "TO"):
            expected = True
    return users


def ignored_tables(exclude: Iterable[str]) -> list[str]:
    """Return the patterns of REPLICATE_WILD_IGNORE_TABLE for a backup that was made with `exclude`.

    The schema mysql is not among them: the server would take that for all accounts and routines.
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
