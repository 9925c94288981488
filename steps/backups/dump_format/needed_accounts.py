"""Chooses the accounts that go with some of a server's schemas. Each account is named as ``user@host``."""

from collections.abc import Collection, Iterable

from steps.backups.dump_format.columns import as_text
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.name_pattern import like_pattern

_ROLES = "SELECT CONCAT(from_user, '@', from_host), CONCAT(to_user, '@', to_host) FROM mysql.role_edges"
_DEFINERS = " UNION ".join(
    f"SELECT CAST({kind}_schema AS BINARY), CAST(definer AS BINARY) FROM information_schema.{table}"
    for kind, table in {"table": "views", "routine": "routines", "trigger": "triggers", "event": "events"}.items()
)
# MySQL matches a grant with the client's host, so that of app@'%' also applies to a session of app@'10.%'.
_GRANTS = """
SELECT CONCAT(account.user, '@', account.host), db, is_pattern FROM mysql.user account JOIN (
  SELECT user, host, db, NOT @@partial_revokes is_pattern FROM mysql.db
  UNION SELECT user, host, db, FALSE FROM mysql.tables_priv UNION SELECT user, host, db, FALSE FROM mysql.procs_priv
) granted ON account.user = granted.user AND account.host LIKE granted.host
"""
_GLOBAL = """
SELECT DISTINCT REPLACE(SUBSTRING(grantee, 2, CHAR_LENGTH(grantee) - 2), '''@''', '@')
FROM information_schema.user_privileges WHERE privilege_type <> 'USAGE'
"""


def needed_accounts(connection: Connection, schemas: Collection[str], *, with_global: bool = False) -> set[str]:
    """Return the accounts with privileges on the schemas, the definers of their objects, and the roles of both.

    Args:
        with_global: Whether global privileges count. They should not if only a few schemas leave a server, because
            its administrators stay there.
    """
    holders = accounts_with_rights(connection, schemas, with_global=with_global)
    return with_roles(connection, holders | read_definers(connection, set(schemas)))


def accounts_with_rights(connection: Connection, schemas: Collection[str], *, with_global: bool) -> set[str]:
    """Return the accounts that have privileges on the schemas, directly or through a role."""
    names = set(schemas)
    holders = {
        as_text(account)
        for account, schema, is_pattern in query(connection, _GRANTS)
        if (_matches_any(as_text(schema), names) if is_pattern else as_text(schema) in names)
    }
    if with_global:
        holders.update(as_text(account) for (account,) in query(connection, _GLOBAL))
    return with_grantees(connection, holders)


def _matches_any(pattern: str, schemas: set[str]) -> bool:
    return pattern in schemas or any(map(like_pattern(pattern).fullmatch, schemas))


def read_definers(connection: Connection, schemas: Collection[str] | None = None) -> set[str]:
    """Return the definers of the views and stored programs in the schemas, or in all schemas."""
    rows = query(connection, _DEFINERS)
    return {as_text(definer) for schema, definer in rows if schemas is None or as_text(schema) in schemas}


def read_roles(connection: Connection) -> list[tuple[str, str]]:
    """Return each role with each of its grantees."""
    return [(as_text(role), as_text(grantee)) for role, grantee in query(connection, _ROLES)]


def with_roles(connection: Connection, accounts: Iterable[str]) -> set[str]:
    """Return `accounts` and all of their roles, including the roles of roles."""
    return _reachable(accounts, [(grantee, role) for role, grantee in read_roles(connection)])


def with_grantees(connection: Connection, accounts: Iterable[str]) -> set[str]:
    """Return `accounts` and all accounts that have one of them as a role, directly or through other roles."""
    return _reachable(accounts, read_roles(connection))


def _reachable(start: Iterable[str], edges: list[tuple[str, str]]) -> set[str]:
    found = set(start)
    while more := {target for source, target in edges if source in found} - found:
        found |= more
    return found
