"""Derives from a dump's accounts the locked ones without which its views and stored programs cannot run."""

import re
from collections.abc import Iterable

from steps.backups.dump_format.ddl_reader import Statement, statements
from steps.backups.dump_format.ddl_writer import account_literal
from steps.cluster.model.application_account import DEFINER_MARK

_QUOTED = r'`(?:[^`]|``)*`|"(?:[^"]|"")*"'
_ACCOUNT = re.compile(rf"({_QUOTED})@({_QUOTED})")
_DEFINER = re.compile(rf"\bDEFINER\s*=\s*{_ACCOUNT.pattern}")


def locked_definers(users: str, definitions: Iterable[str]) -> str:
    """Return the part of ``@.users.sql`` that the definitions need: their definers, with their roles and grants.

    The accounts are locked, and get neither the source's passwords nor its authentication plugins.
    """
    by_account: dict[str, list[Statement]] = {}
    for statement in statements(users):
        by_account.setdefault(statement.name, []).append(statement)
    needed: set[str] = set()
    found = {account for sql in definitions for account in _accounts(_DEFINER, sql)}
    while more := (found & by_account.keys()) - needed:
        needed |= more
        found = {role for account in more for each in by_account[account] for role in _accounts(_ACCOUNT, each.sql)}
    return "".join(_section(statement) for account in sorted(needed) for statement in by_account[account])


def _accounts(pattern: re.Pattern[str], sql: str) -> list[str]:
    return [account_literal((_unquoted(user), _unquoted(host))) for user, host in pattern.findall(sql)]


def _unquoted(name: str) -> str:
    quote = name[0]
    return name[1:-1].replace(quote * 2, quote)


def _section(statement: Statement) -> str:
    label = f"{statement.kind} {statement.name}"
    locked = f"CREATE USER IF NOT EXISTS {statement.name} IDENTIFIED BY RANDOM PASSWORD ACCOUNT LOCK"
    locked += f""" ATTRIBUTE '{{"{DEFINER_MARK}": true}}'"""
    return f"-- begin {label}\n{locked if statement.kind == 'user' else statement.sql};\n-- end {label}\n"
