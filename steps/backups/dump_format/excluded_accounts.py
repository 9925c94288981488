"""Keeps the password hashes of the accounts of excluded schemas out of a backup.

The accounts themselves stay, because a recovery replays their later changes.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Set
from dataclasses import replace

from steps.backups.dump_format.account_statement import CreateUser, rewrite_accounts
from steps.backups.dump_format.columns import as_text
from steps.backups.dump_format.needed_accounts import with_grantees
from steps.backups.dump_format.server_schema import Selection
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.name_pattern import like_pattern
from steps.cluster.state.restores.scope import read_existing_objects

NO_PASSWORD = {
    "caching_sha2_password": "$A$005$THISISACOMBINATIONOFINVALIDSALTANDPASSWORDTHATMUSTNEVERBRBEUSED",
    "sha256_password": f"$5${'0' * 20}${'0' * 43}",
    "mysql_native_password": f"*{'0' * 40}",
}
"""For each plugin, a value that matches no password. An empty one would let anyone in after an unlock."""

_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
# MySQL matches a grant with the client's host, so that of app@'%' also applies to a session of app@'10.%'.
_GRANTS = """
SELECT CONCAT(account.user, '@', account.host), db, name, is_pattern FROM mysql.user account JOIN (
  SELECT user, host, db, '' name, NOT @@partial_revokes is_pattern FROM mysql.db
  UNION SELECT user, host, db, table_name, FALSE FROM mysql.tables_priv
  UNION SELECT user, host, db, '', FALSE FROM mysql.procs_priv
) granted ON account.user = granted.user AND account.host LIKE granted.host
"""
_ON_ALL_ROWS = """
SELECT CONCAT(user, '@', host) FROM mysql.user WHERE 'Y' IN (select_priv, insert_priv, update_priv, delete_priv)
"""


def excluded_accounts(connection: Connection, selection: Selection) -> set[str]:
    """Return as ``user@host`` the accounts with privileges on excluded objects, and on none that the backup has."""
    if not selection.exclude:
        return set()
    is_included = _read_schemas(connection, selection)
    by_inclusion: dict[bool, set[str]] = {True: set(), False: set()}
    for *texts, is_pattern in query(connection, _GRANTS):
        account, schema, table = map(as_text, texts)
        for name in _matching(schema, is_included.keys()) if is_pattern else is_included.keys() & {schema}:
            by_inclusion[is_included[name] and (not table or selection.table(name, table))].add(account)
    of_included = by_inclusion[True] | {as_text(account) for (account,) in query(connection, _ON_ALL_ROWS)}
    return with_grantees(connection, by_inclusion[False]) - with_grantees(connection, of_included)


def _matching(pattern: str, schemas: Set[str]) -> Set[str]:
    has_wildcard = re.search("[_%]", _ESCAPE.sub("", pattern))
    if has_wildcard:
        return set(filter(like_pattern(pattern).fullmatch, schemas))
    return schemas & {_ESCAPE.sub(r"\1", pattern)}  # With thousands of tenants, a search for each grant is too slow.


def _read_schemas(connection: Connection, selection: Selection) -> dict[str, bool]:
    """Return whether each user schema is in the backup. It is not if all of its tables are excluded, as by `a.*`."""
    existing = read_existing_objects(connection)
    tables = defaultdict(list)
    for schema, table in existing.tables:
        tables[schema].append(table)

    def is_included(schema: str) -> bool:
        has_content = not tables[schema] or any(selection.table(schema, table) for table in tables[schema])
        return selection.schema(schema) and has_content

    return {
        schema: is_included(schema) for schema in existing.schemas if schema.lower() not in selection.system_schemas
    }


def without_hashes(users: str, accounts: Collection[str]) -> tuple[str, list[str]]:
    """Return ``@.users.sql`` with these accounts locked and without their hashes, and a phrase for each of them."""
    phrases = []

    def withhold(account: CreateUser) -> CreateUser:
        name = f"{account.user}@{account.host}"
        if name not in accounts or account.plugin not in NO_PASSWORD:
            return account
        phrases.append(f"account {name}: it is locked and has no password, because all of its data is excluded")
        return replace(account.locked(), hash=NO_PASSWORD[account.plugin])

    return rewrite_accounts(users, withhold) if accounts else users, phrases
