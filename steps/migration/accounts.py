"""Copies the source's accounts, and keeps them locked until the move ends.

The lock is stored with an account, so it survives failovers and repairs. The channel drops all account statements,
because they could unlock an account or change one of the cluster's own.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import NamedTuple

import mysql.connector

from steps.backups.dump_format import ddl_writer
from steps.backups.dump_format.ddl_reader import blank_quoted, statements
from steps.backups.dump_format.needed_accounts import needed_accounts, read_definers, read_roles, with_roles
from steps.backups.dump_format.source_settings import read_settings
from steps.backups.loading.grants import allow_partial_revokes, split_grant
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.cluster.model.client import Kube
from steps.cluster.model.config.native_password import NATIVE_PASSWORD
from steps.cluster.model.move_record import Move, update
from steps.cluster.state.operator.accounts import drop_statement, is_internal
from steps.core.blocker import Blocker, Refusal
from steps.core.errors import StepError, Temporary
from steps.core.log import log
from steps.core.text import join_names
from steps.migration.blockers import cured_on_source
from steps.migration.source import Schemas

Account = tuple[str, str]

PROVIDERS = (
    *("rdsadmin", "rdsrepladmin*", "rdsproxyadmin", "rds_superuser_role", "AWS_*_ACCESS", "azure_superuser"),
    *("cloudsql*", "debian-sys-maint", "replicator", "moco-*", "tiphys_move_*"),
    *("sys_operator", "sys_replication", "sys_exporter", "sys_heartbeat", ""),
)
"""The accounts of managed services, packages, charts, operators and other moves, and anonymous accounts."""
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
_UNRELATED = "Accounts left out, unless you grant them a privilege on a moved schema by its name"
_USERS = """
SELECT CAST(user AS CHAR), CAST(host AS CHAR), account_locked = 'N', CAST(plugin AS CHAR),
  user_attributes->'$.additional_password' IS NOT NULL FROM mysql.user ORDER BY 1, 2
"""


@dataclass
class Accounts:
    """The accounts that the cluster should have.

    Attributes:
        wanted: For each account, its CREATE USER statement followed by its grants. They contain password hashes.
        unlock: The accounts that applications can use after the move.
        notes: The accounts that are not copied as they are, by a description of what happens instead.
        origins: The source's name of each account that gets another host.
        lacking_plugins: The authentication plugins that the cluster lacks.
    """

    wanted: dict[Account, list[str]] = field(default_factory=dict, repr=False)
    unlock: list[Account] = field(default_factory=list)
    notes: dict[str, list[str]] = field(default_factory=dict)
    obstacles: list[Refusal] = field(default_factory=list)
    origins: dict[Account, Account] = field(default_factory=dict)
    lacking_plugins: set[str] = field(default_factory=set)

    def note(self, text: str, account: Account) -> None:
        self.notes.setdefault(text, []).append("@".join(account))

    def describe(self) -> list[str]:
        return [f"{text}: {join_names(names, 50)}." for text, names in self.notes.items()]


class _User(NamedTuple):
    is_open: bool
    plugin: str
    has_two_passwords: bool


def choose_accounts(source: Connection, target: Connection, move: Move) -> Accounts:  # noqa: C901
    """Decide what happens to each account of the source, without changing anything."""
    users = _read_users(source)
    created_by_move = pairs(move.accounts)
    own = {account: user for account, user in _read_users(target).items() if account not in created_by_move}
    root = _current_user(target)
    application_names = unmanaged_users({name for name, _ in users}) - {_current_user(source), root}
    applications = {account for account in users if account[0] in application_names and account not in own}
    schemas = set(Schemas.of(move).on(source))
    copied = _with_access(source, move, schemas, applications)
    definers = read_definers(source, schemas)
    needed = with_roles(source, definers.union(map("@".join, copied)))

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
            result.note(_UNRELATED if account in applications else "Accounts left out", account)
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
            if not has_plugin:
                result.lacking_plugins.add(user.plugin)
        elif user.is_open:
            result.unlock.append(account)
        result.wanted[account] = [create, *(_for_target(each, settings.privileges, result, account) for each in grants)]
    if move.host_map:
        roles = {role for role, _ in read_roles(source)}
        _map_hosts(result, move, taken={*users, *own}, referenced=definers | roles)
    return result


def _map_hosts(result: Accounts, move: Move, taken: set[Account], referenced: set[str]) -> None:
    """Give accounts their new hosts. One that objects or grants refer to also keeps its old name, and stays locked.

    The definitions then stay equal to the source's, including those that are replicated during the move.
    """
    for old in [account for account in result.unlock if account in result.wanted]:
        name = "@".join(old)
        new = (old[0], move.host_map.get(name) or move.host_map.get(old[1], old[1]))
        if new == old:
            continue
        if new in taken or new in result.origins:
            seen = f"map-hosts would rename {name} to {'@'.join(new)}, which is taken"
            result.obstacles.append(Blocker.of(seen, "map single accounts instead, as in app@localhost=%"))
            continue
        create, *grants = result.wanted.pop(old)
        old_sql, new_sql = ddl_writer.sql_account(old), ddl_writer.sql_account(new)
        # The grantee is the last account in a grant.
        renamed_grants = [new_sql.join(each.rsplit(old_sql, 1)) for each in grants]
        result.wanted[new] = [create.replace(old_sql, new_sql, 1), *renamed_grants]
        result.unlock[result.unlock.index(old)] = new
        result.origins[new] = old
        result.note(f"Accounts that get the host {new[1]}", old)
        if name in referenced:
            result.wanted[old] = [f"CREATE USER {old_sql} {_RANDOM}", *grants]
            result.note("Definers and roles that also keep their old host, locked and with the same privileges", old)


def _with_access(source: Connection, move: Move, schemas: set[str], accounts: set[Account]) -> set[Account]:
    """Return those of the accounts that the moved schemas need. If no schema stays behind, they need all."""
    if schemas == set(Schemas().on(source)):
        return accounts
    needed = needed_accounts(source, schemas, with_global=not move.include)
    return {account for account in accounts if "@".join(account) in needed}


def _read_users(connection: Connection) -> dict[Account, _User]:
    return {(name, host): _User(*values) for name, host, *values in query(connection, _USERS)}


def _current_user(connection: Connection) -> str:
    return str(query(connection, "SELECT CURRENT_USER()")[0][0]).rpartition("@")[0]


def _hiding_obstacles(account: Account, root: str) -> list[str]:
    """MySQL prefers the account with the most specific host, so logins could match a locked definer."""
    name, host = account
    if name in (root, "") and host != "localhost":
        return [f"the definer {name}@{host} would hide other accounts: give its objects another one"]
    return []


def _password_obstacle(account: Account, user: _User, *, has_plugin: bool) -> Blocker | None:
    name = "@".join(account)
    alter = f"ALTER USER {ddl_writer.sql_account(account)}"
    if not has_plugin:
        enable = "enable it (only MySQL 8.4 can)" if user.plugin == NATIVE_PASSWORD else "install it on each member"
        change = f"change the account on the source with {alter} IDENTIFIED WITH caching_sha2_password BY"
        return Blocker.of(
            f"the cluster lacks the plugin {user.plugin} of {name}", f"{enable}, or {change} and its password"
        )
    if user.has_two_passwords:
        seen = f"the old password of {name} cannot be copied"
        return cured_on_source(seen, f"{alter} DISCARD OLD PASSWORD", cure="if no client uses it, run on the source")
    return None


def unmanaged_users(names: set[str]) -> set[str]:
    """Return those of a server's user names that belong neither to MySQL nor to a provider or an operator."""
    patterns = (*PROVIDERS, *(PERCONA if names >= set(PERCONA[:2]) else ()))
    return {name for name in names if not is_internal(name) and not any(fnmatchcase(name, p) for p in patterns)}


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
        raise StepError(f"The accounts cannot be copied: {'; '.join(map(str, accounts.obstacles))}.")
    wanted, before = accounts.wanted, pairs(move.accounts)
    unlock = sorted({*accounts.unlock, *(pairs(move.unlock) - before)})
    # Record the accounts first, because a retry would otherwise take them for the cluster's own.
    move = update(kube, move, accounts=sorted({*before, *wanted}), unlock=unlock)
    _allow_revokes(target, accounts)
    with target.session() as connection:
        present = _definitions(connection, [row[:2] for row in query(connection, _USERS) if row[:2] in before])
        if outdated := [account for account in present if present[account] != wanted.get(account)]:
            query(connection, drop_statement(outdated))
        for account in wanted:
            if account in outdated or account not in present:
                _run(connection, account, wanted[account][0])
        # Read them again, because dropping a role has also revoked it from other accounts.
        for account, found in _definitions(connection, list(wanted)).items():
            _complete(connection, account, found, wanted[account])
        set_locked(connection, unlock, locked=True)
    return move if before <= wanted.keys() else update(kube, move, accounts=sorted(wanted))


def _complete(connection: Connection, account: Account, found: list[str], wanted: list[str]) -> None:
    """Check that an account was created as wanted, and give it its grants."""
    if found[0] != wanted[0] and not wanted[0].endswith(_RANDOM):
        raise StepError(f"SHOW CREATE USER differs for {'@'.join(account)}. Recreate it on the source.")
    if found[1:] != wanted[1:]:
        for grant in wanted[1:]:
            _run(connection, account, grant)


def rejected_accounts(scratch: Target, accounts: Accounts) -> list[Blocker]:
    """Create the accounts on a scratch server, and return an obstacle for each one that it rejects or changes."""
    errors: dict[Account, StepError] = {}

    @contextmanager
    def recording(account: Account) -> Iterator[None]:
        try:
            yield
        except Temporary:
            raise
        except StepError as error:
            errors[account] = error

    _allow_revokes(scratch, accounts)
    with scratch.session() as connection:
        own = _read_users(connection)
        wanted = {account: sql for account, sql in accounts.wanted.items() if account not in own}
        for account in wanted:
            with recording(account):
                _run(connection, account, wanted[account][0])
        for account, found in _definitions(connection, [each for each in wanted if each not in errors]).items():
            with recording(account):
                _complete(connection, account, found, wanted[account])
    return [
        Blocker.of(f"the rehearsal failed for the account {'@'.join(account)}", str(error).rstrip("."))
        for account, error in errors.items()
    ]


def _allow_revokes(target: Target, accounts: Accounts) -> None:
    if any(sql.startswith("REVOKE ") for each in accounts.wanted.values() for sql in each):
        allow_partial_revokes(target)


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
