"""Compares the restored accounts with the backup's: how they log in, and what they may do."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

from steps.dumps import ddl_writer
from steps.dumps.ddl_reader import statements
from steps.dumps.metadata import RestorePlan
from steps.dumps.row_reader import SESSION_SQL
from steps.mysql.connection import query
from steps.restore.grants import object_of_grant, split_grant
from steps.verify_backup.definitions import describe_difference, objects_of

PASSWORD_HASH = re.compile(r" AS (0x[0-9A-F]+|'(?:[^'\\]|''|\\.)*')", re.IGNORECASE)


def compare_accounts(connection: Any, plan: RestorePlan, known: Iterable[str] = ()) -> list[str]:
    """Return in what the accounts differ, a sentence for each; no password's hash is in any.

    Args:
        connection: to the restored server; its session's settings are changed.
        plan: of the backup.
        known: names of users that the server had before.
    """
    query(connection, SESSION_SQL)
    rows = query(connection, "SELECT CAST(user AS CHAR), CAST(host AS CHAR) FROM mysql.user ORDER BY 1, 2")
    accounts = [(str(user), str(host)) for user, host in rows if user not in set(known)]
    expected, there = (
        parse_accounts(plan.users),
        parse_accounts(ddl_writer.users(connection, ddl_writer.Header("", ""), accounts)),
    )
    objects = {(schema.lower(), name.lower()) for schema, kind, name, _ in objects_of(plan) if kind != "schema"}
    tables = {(table.meta.schema.lower(), table.meta.table.lower()): table.ddl for table in plan.tables}
    found = []
    for name in sorted(expected.keys() & there.keys()):
        (old, old_grants), (new, new_grants) = expected[name], there[name]
        if (before := PASSWORD_HASH.sub("", old)) != (after := PASSWORD_HASH.sub("", new)):
            found.append(f"account {name} {describe_difference(before, after)}")
        elif len({each for each in PASSWORD_HASH.findall(old + new) if each.startswith("0x")}) > 1:
            found.append(f"account {name} has another password than in the backup")
        for grant in sorted(old_grants.keys() - new_grants.keys()):
            # The server keeps grants on what was dropped, and takes none on it.
            about, column = object_of_grant(grant), old_grants[grant].lower()
            if about in tables and column and f"\n  {column} " not in tables[about].lower():
                continue
            if about is None or about in objects:
                found.append(f"account {name} lacks “{grant}”")
        added = sorted(new_grants.keys() - old_grants.keys())
        found += [f"account {name} has “{grant}”, as it had not before" for grant in added]
    return found


def parse_accounts(text: str) -> dict[str, tuple[str, dict[str, str]]]:
    """Return how each account of a file of accounts is created, and its grants as `split_grant` returns them."""
    found: dict[str, tuple[str, dict[str, str]]] = {}
    for statement in statements(text):
        created, grants = found.setdefault(statement.name, ("", {}))
        sql = " ".join(statement.sql.split())
        found[statement.name] = (sql, grants) if statement.kind == "user" else (created, grants | split_grant(sql))
    return found
