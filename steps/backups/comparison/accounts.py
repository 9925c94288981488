"""Compares the authentication and privileges of restored accounts with those in the backup."""

from __future__ import annotations

import re
from collections.abc import Iterable

from steps.backups.comparison.definitions import describe_difference, objects_of
from steps.backups.dumps import ddl_writer
from steps.backups.dumps.ddl_reader import statements
from steps.backups.dumps.metadata import RestorePlan
from steps.backups.dumps.row_reader import SESSION_SQL
from steps.backups.loading.grants import object_of_grant, split_grant
from steps.backups.loading.objects import restorable_accounts
from steps.clients.mysql.connection import Connection, query

PASSWORD_HASH = re.compile(r" AS (0x[0-9A-F]+|'(?:[^'\\]|''|\\.)*')", re.IGNORECASE)


def compare_accounts(connection: Connection, plan: RestorePlan, known: Iterable[str] = ()) -> list[str]:
    """Return one sentence for each difference between accounts. The sentences never contain password hashes.

    Args:
        connection: Connection to the restored server. Its session settings are changed.
        known: Users that existed before the restore. They are not compared.
    """
    query(connection, SESSION_SQL)
    rows = query(connection, "SELECT CAST(user AS CHAR), CAST(host AS CHAR) FROM mysql.user ORDER BY 1, 2")
    accounts = [(str(user), str(host)) for user, host in rows if user not in set(known)]
    expected, actual = (
        parse_accounts(plan.users),
        parse_accounts(ddl_writer.users(connection, ddl_writer.Header("", ""), accounts)),
    )
    objects = {(schema.lower(), name.lower()) for schema, kind, name, _ in objects_of(plan) if kind != "schema"}
    tables = {(table.meta.schema.lower(), table.meta.table.lower()): table.ddl for table in plan.tables}
    differences = []
    for name in sorted(actual.keys() & restorable_accounts(plan)):
        (old, old_grants), (new, new_grants) = expected[name], actual[name]
        if (before := PASSWORD_HASH.sub("", old)) != (after := PASSWORD_HASH.sub("", new)):
            differences.append(f"account {name} {describe_difference(before, after)}")
        elif (
            len({password_hash for password_hash in PASSWORD_HASH.findall(old + new) if password_hash.startswith("0x")})
            > 1
        ):
            differences.append(f"account {name} has a different password than in the backup")
        for grant in sorted(old_grants.keys() - new_grants.keys()):
            # Skip grants on dropped objects. The source server kept these grants, but a restore cannot recreate them.
            granted_object, column = object_of_grant(grant), old_grants[grant].lower()
            if granted_object in tables and column and f"\n  {column} " not in tables[granted_object].lower():
                continue
            if granted_object is None or granted_object in objects:
                differences.append(f"account {name} lacks “{grant}”")
        added = sorted(new_grants.keys() - old_grants.keys())
        differences += [f"account {name} has “{grant}”, which is not in the backup" for grant in added]
    return differences


def parse_accounts(text: str) -> dict[str, tuple[str, dict[str, str]]]:
    """Map each account in a dump's users file to its CREATE USER statement and its grants (see `split_grant`)."""
    found: dict[str, tuple[str, dict[str, str]]] = {}
    for statement in statements(text):
        created, grants = found.setdefault(statement.name, ("", {}))
        sql = " ".join(statement.sql.split())
        found[statement.name] = (sql, grants) if statement.kind == "user" else (created, grants | split_grant(sql))
    return found
