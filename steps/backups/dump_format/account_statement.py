"""Reads and rewrites the CREATE USER statements in ``@.users.sql``, which have the form of SHOW CREATE USER."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any, Self

from steps.backups.dump_format.ddl_reader import statements

_STRING = r"'(?:[^'\\]|''|\\.)*'"
_QUOTED = rf'`(?:[^`]|``)*`|"(?:[^"]|"")*"|{_STRING}'
_HEAD = re.compile(
    rf"(?P<start>CREATE USER (?:IF NOT EXISTS )?(?P<user>{_QUOTED})@(?P<host>{_QUOTED}))"
    rf"(?: IDENTIFIED WITH '(?P<plugin>\w+_password)' AS (?P<hash>0x[0-9A-Fa-f]+|{_STRING}))?",
    re.DOTALL,
)
_UNLOCK = re.compile(rf"({_QUOTED})|(?<= ACCOUNT )UNLOCK", re.DOTALL)
_ESCAPES = {r"\0": "\0", r"\b": "\b", r"\n": "\n", r"\r": "\r", r"\t": "\t", r"\Z": "\x1a"}
_ATTRIBUTE = re.compile(rf" ATTRIBUTE ({_STRING})$", re.DOTALL)


@dataclass(frozen=True)
class CreateUser:
    """One statement.

    Attributes:
        plugin: The authentication plugin, or empty if the account has no password hash.
        start: The text up to the end of the account's name.
        options: The text after the hash, or after the name if there is no hash.
    """

    user: str
    host: str
    plugin: str
    hash: str = field(repr=False)
    start: str
    options: str

    @classmethod
    def parse(cls, sql: str) -> Self | None:
        if not (head := _HEAD.match(sql)):
            return None
        stored = head["hash"] or "0x"
        stored = bytes.fromhex(stored[2:]).decode("latin-1") if stored.startswith("0x") else _unquoted(stored)
        user, host = _unquoted(head["user"]), _unquoted(head["host"])
        return cls(user, host, head["plugin"] or "", stored, head["start"], sql[head.end() :])

    @property
    def sql(self) -> str:
        password = f" IDENTIFIED WITH '{self.plugin}' AS 0x{self.hash.encode('latin-1').hex().upper()}"
        return f"{self.start}{password if self.plugin else ''}{self.options}"

    @property
    def attributes(self) -> dict[str, Any]:
        found = _ATTRIBUTE.search(self.options)
        try:
            return dict(json.loads(_unquoted(found[1]))) if found else {}
        except ValueError:
            return {}

    def locked(self) -> Self:
        return replace(self, options=_UNLOCK.sub(lambda found: found[1] or "LOCK", self.options))


def rewrite_accounts(users: str, change: Callable[[CreateUser], CreateUser]) -> str:
    """Return the content of ``@.users.sql`` after `change` was applied to each account."""
    for statement in list(statements(users)):
        account = CreateUser.parse(statement.sql) if statement.kind == "user" else None
        if account and (changed := change(account)) != account:
            users = users.replace(statement.sql, changed.sql)
    return users


def _unquoted(text: str) -> str:
    quote, content = text[0], text[1:-1]
    if quote != "'":
        return content.replace(quote * 2, quote)
    return re.sub(r"\\.|''", lambda found: _ESCAPES.get(found[0], found[0][1]), content, flags=re.DOTALL)
