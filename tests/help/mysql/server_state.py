"""Reads a server's definitions, rows and accounts, to compare a restored server with its source.

This is the test oracle for backups, so it imports nothing from steps/. Backups use SHOW CREATE and SHOW GRANTS, whereas
this module reads the data dictionary and the grant tables.
"""

import hashlib
from typing import Any

import mysql.connector

from tests.help.mysql.features import has_feature

State = dict[tuple[str, ...], dict[str, Any]]
"""Maps each database object, identified as (kind, *name parts), to its attributes."""

SYSTEM_SCHEMAS = "'mysql', 'sys', 'information_schema', 'performance_schema', 'mysql_innodb_cluster_metadata', 'tiphys'"
SYSTEM_USERS = "'^(mysql.*|root|localroot|repl|tiphys_.*)$'"

# For each information_schema table: its key columns (schema or user first), and the columns that are not compared.
DICTIONARY = {
    "schemata": ("schema_name", ""),
    "tables": (
        "table_schema table_name",
        # Ignore AUTO_INCREMENT, which can be higher in a group because members use a larger increment.
        "table_rows avg_row_length data_length index_length data_free auto_increment create_time update_time",
    ),
    "columns": ("table_schema table_name column_name", ""),
    "statistics": ("table_schema table_name index_name seq_in_index", "cardinality"),
    "partitions": (
        "table_schema table_name partition_name subpartition_name",
        "table_rows avg_row_length data_length index_length data_free create_time update_time tablespace_name",
    ),
    "table_constraints": ("table_schema table_name constraint_name constraint_type", ""),
    "key_column_usage": ("table_schema table_name constraint_name column_name referenced_table_name", ""),
    "referential_constraints": ("constraint_schema table_name constraint_name", ""),
    "check_constraints": ("constraint_schema constraint_name", ""),
    # Ignore `character_set_client`, because a restore creates every object from a UTF-8 dump file.
    "views": ("table_schema table_name", "character_set_client"),
    "routines": ("routine_schema routine_name routine_type", "created last_altered character_set_client"),
    "parameters": ("specific_schema specific_name routine_type ordinal_position", ""),
    "triggers": ("trigger_schema trigger_name", "created character_set_client"),
    "events": ("event_schema event_name", "created last_altered last_executed originator character_set_client"),
    "libraries": ("library_schema library_name", "created last_altered creator"),
}
GRANT_TABLES = {
    "user": ("user host", "password_last_changed"),
    "global_grants": ("user host priv", ""),
    "db": ("user host db", ""),
    "tables_priv": ("user host db table_name", "grantor timestamp"),
    "columns_priv": ("user host db table_name column_name", "timestamp"),
    "procs_priv": ("user host db routine_name routine_type", "grantor timestamp"),
    "proxies_priv": ("user host proxied_user proxied_host", "grantor timestamp"),
    "role_edges": ("to_user to_host from_user from_host", ""),
    "default_roles": ("user host default_role_user default_role_host", ""),
}
HISTOGRAMS = """(SELECT schema_name, table_name, column_name, histogram->>'$."number-of-buckets-specified"' AS buckets,
    histogram->>'$."auto-update"' AS auto_update FROM information_schema.column_statistics) histograms"""


def quote(*parts: str) -> str:
    return ".".join("`" + part.replace("`", "``") + "`" for part in parts)


def read_state(host: str, user: str, password: str) -> State:
    """Return everything on a server that a restore must reproduce."""
    with (
        mysql.connector.connect(host=host, user=user, password=password, autocommit=True) as connection,
        connection.cursor(raw=True) as cursor,
    ):
        cursor.execute(
            "SET time_zone = '+00:00', sql_mode = '', max_execution_time = 0, sql_big_selects = ON,"
            " sql_select_limit = 18446744073709551615"
        )
        state: State = {}
        schemas = f"NOT IN ({SYSTEM_SCHEMAS})"
        for kind, (key, ignored) in DICTIONARY.items():
            if kind == "libraries" and not has_feature("libraries"):
                continue
            state |= _read(cursor, kind, f"information_schema.{kind}", schemas, key, ignored)
        state |= _read(cursor, "histograms", HISTOGRAMS, schemas, "schema_name table_name column_name", "")
        for kind, (key, ignored) in GRANT_TABLES.items():
            state |= _read(cursor, kind, f"mysql.{kind}", f"NOT REGEXP {SYSTEM_USERS}", key, ignored)
        for (kind, *name), attributes in list(state.items()):
            if kind == "tables" and attributes["table_type"] == "BASE TABLE":
                state["rows", *name] = _read_rows(cursor, quote(*name))
            elif kind == "columns" and ("views", *name[:2]) in state:
                # Ignore the nullability and default of a view's columns.
                # MySQL recomputes both attributes on each ALTER TABLE of a base table, using that session's SQL mode.
                del attributes["is_nullable"], attributes["column_default"]
        return state


def _read(cursor: Any, kind: str, table: str, condition: str, key: str, ignored: str) -> State:
    cursor.execute(f"SELECT * FROM {table} WHERE {key.split()[0]} {condition}")
    state: State = {}
    for values in cursor.fetchall():
        row = {
            name.lower(): None if value is None else bytes(value).decode(errors="backslashreplace")
            for name, value in zip(cursor.column_names, values, strict=True)
            if name.lower() not in ignored.split()
        }
        state[kind, *(row.pop(name) or "" for name in key.split())] = row
    return state


def _read_rows(cursor: Any, table: str) -> dict[str, Any]:
    cursor.execute(f"SELECT * FROM {table}")
    rows = sorted(map(repr, cursor.fetchall()))
    cursor.execute(f"CHECKSUM TABLE {table} EXTENDED")
    ((_, checksum),) = cursor.fetchall()
    return {"count": len(rows), "sha256": hashlib.sha256("".join(rows).encode()).hexdigest(), "checksum": checksum}


def as_restored(source: State) -> State:
    """Return the state that a server should have after a correct restore of `source`."""
    state = {key: dict(row) for key, row in source.items()}
    for row in state.values():
        if expression := row.get("partition_expression"):
            # Normalize the quotes, because the source table may have been created with ANSI_QUOTES.
            row["partition_expression"] = expression.replace('"', "`")
    return state


def differences(source: State, restored: State) -> list[str]:
    """Return a line for each object that is missing or added, and for each attribute that has changed."""
    found = [f"missing: {' '.join(key)}" for key in source.keys() - restored.keys()]
    found += [f"added: {' '.join(key)}" for key in restored.keys() - source.keys()]
    for key in source.keys() & restored.keys():
        found += [
            f"changed: {' '.join(key)}: {name} was {value!r:.400}, is {restored[key][name]!r:.400}"
            for name, value in source[key].items()
            if value != restored[key][name]
        ]
    return sorted(found)
