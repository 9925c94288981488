"""Copies the source's accounts, and keeps them locked until the move ends.

The lock is stored with an account, so it survives failovers and repairs. The channel drops all account statements,
because they could unlock an account or change one of the cluster's own.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import NamedTuple

import mysql.connector

from steps.backups.dump_format import ddl_writer
from steps.backups.dump_format.ddl_reader import blank_quoted, statements
from steps.backups.dump_format.source_settings import read_settings
from steps.backups.loading.grants import allow_partial_revokes, split_grant
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.cluster.client import Kube
from steps.cluster.migration.record import Move, update
from steps.cluster.operator.accounts import drop_statement, is_internal
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.report.text import join_names
from steps.migration.source import Schemas

Account = tuple[str, str]

PROVIDERS = (
    *("rdsadmin", "rdsrepladmin*", "rdsproxyadmin", "rds_superuser_role", "AWS_*_ACCESS", "azure_superuser"),
    *("cloudsql*", "debian-sys-maint", "replicator", "moco-*"),
    *("sys_operator", "sys_replication", "sys_exporter", "sys_heartbeat", ""),
)
"""The accounts of managed services, packages, charts and operators, and anonymous accounts."""
PERCONA = (
    "operator",
    "xtrabackup",
    "monitor",
    "replication",
    "clustercheck",
    "proxyadmin",
    "orchestrator",
    "heartbeat",
)
"""The accounts of Percona's operators. The names are common, so they count only if the first two exist."""

_SUCCESSORS = {"SET_USER_ID": ("SET_ANY_DEFINER", "ALLOW_NONEXISTENT_DEFINER")}
_NO_SUCH_OBJECT = (1049, 1054, 1146, 1305)
_RANDOM = "IDENTIFIED BY RANDOM PASSWORD ACCOUNT LOCK"
_USERS = """
SELECT CAST(user AS CHAR), CAST(host AS CHAR), account_locked = 'N', CAST(plugin AS CHAR),
  user_attributes->'$.additional_password' IS NOT NULL FROM mysql.user ORDER BY 1, 2
"""
ROLES = "SELECT CONCAT(from_user, '@', from_host), CONCAT(to_user, '@', to_host) FROM mysql.role_edges"
_DEFINERS = " UNION ".join(
    f"SELECT CAST({kind}_schema AS CHAR), CAST(definer AS CHAR) FROM information_schema.{table}"
    for kind, table in {"table": "views", "routine": "routines", "trigger": "triggers", "event": "events"}.items()
)


@dataclass
class Accounts:
    """The accounts that the cluster should have.

    Attributes:
        wanted: For each account, its CREATE USER statement followed by its grants. They contain password hashes.
        unlock: The accounts that applications can use after the move.
        notes: The accounts that are not copied as they are, by a description of what happens instead.
    """

    wanted: dict[Account, list[str]] = field(default_factory=dict, repr=False)
    unlock: list[Account] = field(default_factory=list)
    notes: dict[str, list[str]] = field(default_factory=dict)
    obstacles: list[str] = field(default_factory=list)

    def note(self, text: str, account: Account) -> None:
        self.notes.setdefault(text, []).append("@".join(account))

    def describe(self) -> list[str]:
        return [f"{text}: {join_names(names, 50)}." for text, names in self.notes.items()]


class _User(NamedTuple):
    is_open: bool
    plugin: str
    has_two_passwords: bool


def choose_accounts(source: Connection, target: Connection, move: Move) -> Accounts:
    """Decide what happens to each account of the source, without changing anything."""
    users = _read_users(source)
    created_by_move = pairs(move.accounts)
    own = {account: user for account, user in _read_users(target).items() if account not in created_by_move}
    root = _current_user(target)
    application_names = unmanaged_users({name for name, _ in users}) - {_current_user(source), root}
    copied = [account for account in users if account[0] in application_names and account not in own]
    needed = _with_definers_and_roles(source, move, copied)

    result = Accounts()
    for account, user in own.items():
        was_locked_by_move = account in pairs(move.unlock)
        if account[0] in application_names and (user.is_open or was_locked_by_move):
            result.unlock.append(account)
        elif user.is_open and account[0] != root and not is_internal(account[0]):
            result.note("Accounts of the cluster that are not locked during the move", account)
    settings = read_settings(target)
    definitions = _definitions(source, [account for account in users if "@".join(account) in needed])
    for account, user in users.items():
        if account in own:
            if not account[0].startswith("mysql."):  # Every server has those.
                result.note("Accounts that the cluster keeps as its own", account)
            continue
        if "@".join(account) not in needed:
            result.note("Accounts left out", account)
            continue
        create, *grants = definitions[account]
        has_plugin = user.plugin in settings.plugins
        needs_password = account in copied and (user.is_open or has_plugin)
        if not needs_password:
            result.note("Definers and roles that stay locked, without their passwords", account)
            create = f"CREATE USER {ddl_writer.sql_account(account)} {_RANDOM}"
            grants = [each for each in grants if not each.startswith("GRANT PROXY ")]
            result.obstacles += _hiding_obstacles(account, root)
        elif obstacle := _password_obstacle(account, user, has_plugin=has_plugin):
            result.obstacles.append(obstacle)
        elif user.is_open:
            result.unlock.append(account)
        result.wanted[account] = [create, *(_for_target(each, settings.privileges, result, account) for each in grants)]
    return result


def _read_users(connection: Connection) -> dict[Account, _User]:
    return {(name, host): _User(*values) for name, host, *values in query(connection, _USERS)}


def _current_user(connection: Connection) -> str:
    return str(query(connection, "SELECT CURRENT_USER()")[0][0]).rpartition("@")[0]


def _with_definers_and_roles(source: Connection, move: Move, accounts: list[Account]) -> set[str]:
    """Return `accounts`, the definers of the moved objects, and all of their roles, each as ``user@host``."""
    needed = {definer for schema, definer in query(source, _DEFINERS) if Schemas.of(move).schema(schema)}
    needed |= set(map("@".join, accounts))
    roles = query(source, ROLES)
    while more := {role for role, grantee in roles if grantee in needed} - needed:
        needed |= more
    return needed


def _hiding_obstacles(account: Account, root: str) -> list[str]:
    """MySQL prefers the account with the most specific host, so logins could match a locked definer."""
    name, host = account
    if name in (root, "") and host != "localhost":
        return [f"the definer {name}@{host} would hide other accounts: give its objects another one"]
    return []


def _password_obstacle(account: Account, user: _User, *, has_plugin: bool) -> str:
    name = "@".join(account)
    alter = f"ALTER USER {ddl_writer.sql_account(account)}"
    if not has_plugin:
        return (
            f"the cluster lacks the plugin {user.plugin} of {name}: enable it, or change the account on the source "
            f"with {alter} IDENTIFIED WITH caching_sha2_password BY and its password"
        )
    if user.has_two_passwords:
        return (
            f"the old password of {name} cannot be copied: if no client uses it, run on the source: "
            f"{alter} DISCARD OLD PASSWORD"
        )
    return ""


def unmanaged_users(names: set[str]) -> set[str]:
    """Return those of a server's user names that belong neither to MySQL nor to a provider or an operator."""
    patterns = (*PROVIDERS, *(PERCONA if names >= set(PERCONA[:2]) else ()))
    return {name for name in names if not is_internal(name) and not any(fnmatchcase(name, p) for p in patterns)}


def with_grantees(source: Connection, accounts: set[str]) -> set[str]:
    """Return `accounts` and all accounts that have one of them as a role, directly or through other roles."""
    found = set(accounts)
    roles = query(source, ROLES)
    while more := {grantee for role, grantee in roles if role in found} - found:
        found |= more
    return found


def _for_target(grant: str, known: Collection[str], result: Accounts, account: Account) -> str:
    """Replace or remove the global privileges that the cluster does not have."""
    found = re.fullmatch(r"GRANT ([\w, ]+)( ON \*\.\* TO .*)", grant, re.DOTALL)
    names = {name.strip() for name in found[1].split(",")} if found else set()
    if not found or names <= set(known):
        return grant
    names = {new for name in names for new in _SUCCESSORS.get(name, (name,))}
    for name in sorted(names - set(known)):
        result.note(f"Accounts that lose {name}, which the cluster does not have", account)
    return f"GRANT {','.join(sorted(names & set(known))) or 'USAGE'}{found[2]}"


def _definitions(connection: Connection, accounts: list[Account]) -> dict[Account, list[str]]:
    """Return the statements that create accounts as locked, and that grant their privileges."""
    names = {ddl_writer.account_literal(account): account for account in accounts}
    found: dict[Account, list[str]] = {}
    for each in statements(ddl_writer.users(connection, ddl_writer.Header("", ""), accounts)):
        account, sql = names[each.name], each.sql
        if each.kind == "user":
            # Early versions of 8.0 quote the name differently.
            start, lock = (blank_quoted(sql).index(word) for word in (" IDENTIFIED ", " ACCOUNT "))
            rest = re.sub("^ ACCOUNT UNLOCK", " ACCOUNT LOCK", sql[lock:])
            sql = f"CREATE USER {ddl_writer.sql_account(account)}{sql[start:lock]}{rest}"
        found.setdefault(account, []).append(sql)
    return found


def copy_accounts(kube: Kube, move: Move, target: Target, accounts: Accounts) -> Move:
    """Create, replace and drop the accounts that differ from the source's, and leave all of them locked."""
    if accounts.obstacles:
        raise StepError(f"The accounts cannot be copied: {'; '.join(accounts.obstacles)}.")
    wanted, before = accounts.wanted, pairs(move.accounts)
    unlock = sorted({*accounts.unlock, *(pairs(move.unlock) - before)})
    # Record the accounts first, because a retry would otherwise take them for the cluster's own.
    move = update(kube, move, accounts=sorted({*before, *wanted}), unlock=unlock)
    if any(sql.startswith("REVOKE ") for each in wanted.values() for sql in each):
        allow_partial_revokes(target)
    with target.session() as connection:
        present = _definitions(connection, [row[:2] for row in query(connection, _USERS) if row[:2] in before])
        if outdated := [account for account in present if present[account] != wanted.get(account)]:
            query(connection, drop_statement(outdated))
        for account in wanted:
            if account in outdated or account not in present:
                _run(connection, account, wanted[account][0])
        # Read them again, because dropping a role has also revoked it from other accounts.
        for account, (create, *grants) in _definitions(connection, list(wanted)).items():
            if create != wanted[account][0] and not wanted[account][0].endswith(_RANDOM):
                raise StepError(f"SHOW CREATE USER differs for {'@'.join(account)}. Recreate it on the source.")
            for grant in wanted[account][1:] if grants != wanted[account][1:] else ():
                _run(connection, account, grant)
        set_locked(connection, unlock, locked=True)
    return move if before <= wanted.keys() else update(kube, move, accounts=sorted(wanted))


def _run(connection: Connection, account: Account, sql: str) -> None:
    try:
        query(connection, sql)
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        if error.errno not in _NO_SUCH_OBJECT or not sql.startswith("GRANT "):
            # The server's message could quote a password hash.
            why = f"{sql.split()[0]} failed with error {error.errno}"
            raise StepError(f"{'@'.join(account)} cannot be copied: {why}. Change it on the source.") from None
        if len(parts := split_grant(sql)) == 1:
            log("grant-skipped", account="@".join(account), grant=sql, reason=str(error))
        for part in parts if len(parts) > 1 else ():
            _run(connection, account, part)


def set_locked(connection: Connection, accounts: Iterable[Sequence[str]], *, locked: bool) -> None:
    """Lock or unlock accounts in one statement."""
    if names := ", ".join(map(ddl_writer.sql_account, with_lock(connection, accounts, locked=not locked))):
        query(connection, f"ALTER USER {names} ACCOUNT {'LOCK' if locked else 'UNLOCK'}")


def with_lock(connection: Connection, accounts: Iterable[Sequence[str]], *, locked: bool) -> list[Account]:
    """Return those of the accounts that are locked, or those that are not."""
    return sorted(pairs(accounts) & {row[:2] for row in query(connection, _USERS) if row[2] != locked})


def pairs(stored: Iterable[Sequence[str]]) -> set[tuple[str, str]]:
    return {(first, second) for first, second in stored}
