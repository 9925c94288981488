"""Reads a server's definitions and accounts, on the source and on the recovered copy, and compares the accounts."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from steps.backups.comparison.definitions import describe_difference, objects_of, read_collations, show_definition
from steps.backups.dump_format import ddl_writer
from steps.backups.dump_format.columns import as_text
from steps.backups.dump_format.ddl_reader import Statement, statements
from steps.backups.dump_format.limits import with_second_password
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.dump_format.row_reader import TableSource, set_up_session
from steps.backups.dump_format.server_schema import (
    SYSTEM_SCHEMAS,
    SchemaInfo,
    Selection,
    TableInfo,
    read_accounts,
    read_enabled_events,
    read_schemas,
)
from steps.backups.dump_format.table_definition import read_exact_definition
from steps.backups.dumping.table_versions import read_storage
from steps.backups.loading.grants import object_of_grant, split_grant
from steps.backups.loading.objects import restorable_accounts
from steps.clients.mysql.connection import Connection, query, quoted
from steps.cluster.state.operator.accounts import names_on_server

_USER_COLUMNS = f"information_schema.columns WHERE table_schema NOT IN {SYSTEM_SCHEMAS}"
_VIRTUAL = f"SELECT table_schema, table_name, column_name FROM {_USER_COLUMNS} AND extra LIKE 'VIRTUAL GENERATED%'"
_COLUMNS = (
    "SELECT table_schema, table_name, SUM(CRC32(CONCAT_WS(',', ordinal_position, HEX(column_name), HEX(column_type))))"
    f" FROM {_USER_COLUMNS} GROUP BY 1, 2"
)

PASSWORD_HASH = re.compile(r" AS (0x[0-9A-F]+|'(?:[^'\\]|''|\\.)*')", re.IGNORECASE)


class ObjectName(NamedTuple):
    """Identifies a schema or an object in a schema."""

    kind: str
    schema: str
    name: str = ""

    def __str__(self) -> str:
        return quoted(self.schema) + (f".{quoted(self.name)}" if self.name else "")


class TableVersion(NamedTuple):
    """A table's fingerprint, which changes whenever DDL may have replaced or altered the table's rows."""

    columns: int | None
    storage: frozenset[tuple[Any, ...]]


@dataclass(frozen=True)
class Inventory:
    """A server's definitions and accounts, for comparison with another server.

    Attributes:
        definitions: The SQL of each schema, table, view, routine, trigger, event and library.
        accounts: Each account's CREATE USER statement and grants. It contains password hashes.
        collations: The default collation of each character set.
        virtual: Schema, table and name of each virtual column. These have no stored values.
        enabled_events: Schema and name of each enabled event.
        second_passwords: Accounts that have a secondary password.
    """

    tables: dict[ObjectName, TableInfo]
    definitions: dict[ObjectName, list[Statement]]
    accounts: dict[str, tuple[str, dict[str, str]]]
    collations: dict[str, str]
    virtual: frozenset[tuple[str, ...]]
    enabled_events: frozenset[tuple[str, str]]
    second_passwords: tuple[str, ...]

    def rows_of(self, name: ObjectName, json_types: bool = False) -> TableSource:
        """Return the `TableSource` for reading a table's rows, without its virtual columns."""
        table = self.tables[name]
        stored = tuple(
            column for column in table.columns if (table.schema, table.name, column.name) not in self.virtual
        )
        return TableSource(table.schema, table.name, stored, table.read_order, json_types=json_types)


def read_inventory(connection: Connection, selection: Selection) -> Inventory:
    """Read the selected objects and accounts.

    The caller must prevent concurrent DDL. This function changes session variables.
    """
    set_up_session(connection)
    # Use cached table statistics, which are only needed to report progress. Refreshing them would open every table.
    query(connection, "SET SESSION information_schema_stats_expiry = DEFAULT")
    catalog = read_schemas(connection, selection)
    # The selection has the names of the source's operator and Router accounts, but a scratch cluster has its own.
    own = names_on_server(connection)
    accounts = [account for account in read_accounts(connection, selection) if account[0] not in own]
    second = with_second_password(connection)
    return Inventory(
        tables={ObjectName("table", item.schema, item.name): item for schema in catalog for item in schema.tables},
        definitions={name: _definition(connection, name) for schema in catalog for name in _names(schema)},
        accounts=parse_accounts(ddl_writer.users(connection, ddl_writer.Header("", ""), accounts)),
        collations=read_collations(connection),
        virtual=frozenset(tuple(map(as_text, row)) for row in query(connection, _VIRTUAL)),
        enabled_events=read_enabled_events(connection),
        second_passwords=tuple(ddl_writer.account_literal(item) for item in accounts if item in second),
    )


def _names(schema: SchemaInfo) -> Iterator[ObjectName]:
    yield ObjectName("schema", schema.name)
    for kind, names in {
        "table": [table.name for table in schema.tables],
        "trigger": [trigger for table in schema.tables for trigger in table.triggers],
        "view": [*schema.views, *schema.broken_views],
        "function": schema.functions,
        "procedure": schema.procedures,
        "event": schema.events,
        "library": schema.libraries,
    }.items():
        yield from (ObjectName(kind, schema.name, name) for name in names)


def _definition(connection: Connection, name: ObjectName) -> list[Statement]:
    # `show_definition` may scan a table's rows, which is too slow under the instance lock, so avoid it for tables.
    if name.kind == "table":
        return [Statement(read_exact_definition(connection, name.schema, name.name))]
    return show_definition(connection, name.schema, name.kind, name.name or name.schema, invisible_key=True)


def read_versions(connection: Connection, tables: Iterable[ObjectName]) -> dict[ObjectName, TableVersion]:
    """Return the current `TableVersion` fingerprint of each table. This is safe to call while DDL is running.

    The fingerprint includes InnoDB's table IDs, which reveal changes that column definitions do not: swapped tables,
    exchanged or truncated partitions, and a column that was dropped and added again. Tables whose names differ only in
    case or in special characters are treated as one table when these IDs are looked up. At worst, an unchanged table
    then appears changed and is compared again in an extra snapshot.
    """
    set_up_session(connection)
    columns = {(as_text(schema), as_text(table)): int(total) for schema, table, total in query(connection, _COLUMNS)}
    names = {name: (name.schema, name.name) for name in tables}
    storage = read_storage(connection, names.values())
    return {name: TableVersion(columns.get(table), storage[table]) for name, table in names.items()}


def compare_accounts(connection: Connection, plan: RestorePlan, known: Iterable[str] = ()) -> list[str]:
    """Return one sentence for each difference between accounts. The sentences never contain password hashes.

    Args:
        connection: Connection to the restored server. Its session settings are changed.
        known: Users that existed before the restore. They are not compared.
    """
    set_up_session(connection)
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
