"""Restores the privileges of accounts, without ever granting more than they had on the source."""

import re
from collections.abc import Sequence
from itertools import groupby

lazy import mysql.connector

from steps.backups.dump_format.ddl_reader import Statement, blank_quoted, statements
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.missing import MissingObjects
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import Connection, query, refuses_statement, unquoted
from steps.cluster.operations import partial_revokes
from steps.core.log import log

_REVOKE = re.compile(r"\s*REVOKE\b", re.IGNORECASE)
_ON = re.compile(r"\bON\s+(?:TABLE\s+|FUNCTION\s+|PROCEDURE\s+|LIBRARY\s+)?(`(?:[^`]|``)+`)\.(?:(`(?:[^`]|``)+`)|\*)")
_PRIVILEGE = re.compile(r"(\w[\w ]*\w)(?: \(([ ,]*)\))?")
_NAME = re.compile(r"`(?:[^`]|``)+`")
_NO_SUCH_COLUMN = 1054
_NO_SUCH = frozenset({1049, 1146, 1305})
"""Error codes for an unknown database, table or routine.

A dump can contain grants on such objects, because MySQL keeps a grant when its object is dropped. MySQL rejects these
grants when they are restored.
"""


def grant_privileges(target: Target, plan: RestorePlan, accounts: Sequence[str], missing: MissingObjects) -> None:
    """Restore the privileges and default roles of the accounts that did not exist when the restore started.

    Grants on objects that are not in the backup are skipped. If a REVOKE fails, the account is dropped, because it
    would have too many privileges.
    """
    todo = [s for s in statements(plan.users) if s.kind and s.kind != "user" and s.name in accounts]
    if needs_partial_revokes(plan, accounts):
        allow_partial_revokes(target)
    tables = {(table.meta.schema.lower(), table.meta.table.lower()) for table in plan.tables}
    restored = []
    if todo:
        with target.session() as connection:
            for account, group in groupby(todo, key=lambda s: s.name):
                if _grant(connection, account, list(group), tables, missing):
                    restored.append(account)
    log("accounts-restored", accounts=restored)


def needs_partial_revokes(plan: RestorePlan, accounts: Sequence[str]) -> bool:
    """Return whether the accounts would have more privileges than on the source without `partial_revokes`."""
    grants = (s.sql for s in statements(plan.users) if s.kind != "user" and s.name in accounts)
    literal_names = plan.instance.rest.get("partialRevokes")
    return any(_REVOKE.match(sql) or (literal_names and _has_wildcard(sql)) for sql in grants)


def _grant(
    connection: Connection, account: str, todo: list[Statement], tables: set[tuple[str, str]], missing: MissingObjects
) -> bool:

    for statement in todo:
        try:
            query(connection, statement.sql)
        except mysql.connector.Error as error:
            if not refuses_statement(error):
                raise
            if _REVOKE.match(statement.sql):
                query(connection, f"DROP USER IF EXISTS {account}")
                missing.add(
                    "account", account, f"it would have more privileges than on the source: {statement.sql}: {error}"
                )
                return False
            if error.errno == _NO_SUCH_COLUMN and len(parts := split_grant(statement.sql)) > 1:
                _grant(connection, account, [Statement(part) for part in parts], tables, missing)
            elif error.errno == _NO_SUCH_COLUMN or (
                error.errno in _NO_SUCH and not _is_restored(statement.sql, tables)
            ):
                log("grant-skipped", account=account, grant=statement.sql, reason=str(error))
            else:
                missing.add("grant", f"{account}: {statement.sql}", str(error))
    return True


def split_grant(sql: str) -> dict[str, str]:
    """Split a GRANT on a table or routine into one statement per privilege and column.

    Returns:
        A map from each new statement to the quoted name of the column that it applies to. The name is empty if the
        privilege is not limited to a column.
    """
    if not object_of_grant(sql):
        return {sql: ""}
    bare = blank_quoted(sql)
    end = bare.find(" ON ")
    parts = {}
    for privilege in _PRIVILEGE.finditer(bare, len("GRANT "), end):
        for column in _NAME.findall(sql, *privilege.span()) or [""]:
            parts[f"GRANT {privilege.group(1)}{f' ({column})' if column else ''}{sql[end:]}"] = column
    return parts


def allow_partial_revokes(target: Target) -> None:
    """Enable `partial_revokes` on every member.

    A member with the setting off would stop replicating at the first partial REVOKE. A member that joins later turns it
    on automatically if an account has a partial revoke.
    """
    for address in (target.host, *target.others):
        partial_revokes.enable(address, target.credentials, target.port)


def share_partial_revokes(target: Target) -> None:
    """Enable `partial_revokes` on all members if it is enabled on any of them.

    Checking only the primary is not enough, because a failover may have happened since the backup was loaded.
    """
    members = (target.host, *target.others)
    if any(partial_revokes.is_enabled(address, target.credentials, target.port) for address in members):
        allow_partial_revokes(target)


def _has_wildcard(sql: str) -> bool:
    """Return whether a grant on a schema would also match other schemas if partial_revokes were OFF."""
    found = _ON.search(sql)
    return bool(found and not found.group(2) and {"_", "%"} & set(found.group(1)))


def _is_restored(sql: str, tables: set[tuple[str, str]]) -> bool:
    """Return whether a grant applies to a restored table, in which case a failed GRANT must be reported."""
    return object_of_grant(sql) in tables


def object_of_grant(sql: str) -> tuple[str, str] | None:
    """Return the lowercase schema and name of a grant's object, or None for a global or schema-level grant."""
    found = _ON.search(sql)
    if not found or not found.group(2):
        return None
    schema, name = (unquoted(part).lower() for part in found.groups())
    return schema, name
