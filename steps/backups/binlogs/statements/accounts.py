"""Parses statements about accounts and privileges."""

from dataclasses import dataclass, field
from typing import NamedTuple

from steps.backups.binlogs.statements.statement import Statement
from steps.clients.mysql.connection import quoted
from steps.clients.mysql.tokens import Cursor, Name

_ACCOUNTS_FOLLOW = {"PASSWORD": "FOR", "DEFAULT": "TO", "GRANT": "TO", "REVOKE": "FROM"}
"""The keyword that precedes the account list in SET PASSWORD, SET DEFAULT ROLE, GRANT and REVOKE."""


class Account(NamedTuple):
    """A user or a role."""

    user: str
    host: str = "%"

    def __str__(self) -> str:
        return self.user if self.host == "%" else f"{self.user}@{self.host}"

    @property
    def sql(self) -> str:
        return "@".join(map(quoted, self))


@dataclass
class AccountChange:
    """The effect of a statement on accounts.

    Attributes:
        accounts: The changed accounts. For RENAME USER, old and new names alternate.
        roles: The roles that are granted, revoked or set as default.
        privileges: The privileges that are granted or revoked, such as ``CREATE VIEW``.
        on_columns: Whether any of the privileges is a column privilege.
        on: The table or program that the privileges apply to, or None for schema and global privileges.
        on_kind: TABLE, or the kind of program.
        on_schema: The schema, for schema-level privileges.
    """

    accounts: list[Account]
    roles: list[Account] = field(default_factory=list)
    privileges: set[str] = field(default_factory=set)
    on_columns: bool = False
    on: Name | None = None
    on_kind: str = "TABLE"
    on_schema: str = ""


def parse_account_change(statement: Statement) -> AccountChange | None:
    """Return the effect of a statement on accounts, or None if it is not an account statement."""
    body = statement.body.rest()
    if statement.kind in ("USER", "ROLE"):
        return _read_account_list(body)
    kind = body.take().word if statement.verb == "SET" else statement.verb
    if kind not in _ACCOUNTS_FOLLOW:
        return None
    body.accept("ROLE")
    if body.peek().word == "IF":
        body.skip_to("EXISTS")
    start, found = body.at, body.skip_to("ON", _ACCOUNTS_FOLLOW[kind])
    granted, change = list(Cursor(body.tokens[start : body.at - 1]).split()), AccountChange([])
    if found == "ON" or kind == "REVOKE" and granted and granted[0].peek().word == "ALL":
        change.on_columns = any(token.word == "(" for item in granted for token in item.tokens)
        change.privileges = {" ".join(token.word for token in item.tokens) for item in granted}
    else:
        change.roles = [_read_account(item) for item in granted if item.peek().word not in ("ALL", "NONE")]
    if found == "ON":
        change.on_kind = body.accept("TABLE", "PROCEDURE", "FUNCTION", "LIBRARY") or "TABLE"
        name = body.name()
        change.on = name if body.peek(-1).word != "*" and "PROXY" not in change.privileges else None
        change.on_schema = name.schema if body.peek(-1).word == "*" and name.schema != "*" else ""
        body.skip_to(_ACCOUNTS_FOLLOW[kind])
    change.accounts = _read_account_list(body).accounts
    return change


def _read_account_list(body: Cursor) -> AccountChange:
    change = AccountChange([_read_account(body)] if body else [])
    found = change.accounts
    while word := body.skip_to(",", "TO", "ROLE"):
        found = change.roles if word == "ROLE" else found
        if body.peek().word not in ("ALL", "NONE"):
            found.append(_read_account(body))
    return change


def _read_account(body: Cursor) -> Account:
    user = body.take().value
    if not body.accept("@"):
        return Account(user)
    host = body.take().value
    while body.peek().word == ".":  # An unquoted IP address or domain name consists of several tokens, so join them.
        host += body.take().value + body.take().value
    return Account(user, host.lower())
