"""Adapts the tables that a script has left on the scratch server to the requirements of a group."""

import re

lazy import mysql.connector

from steps.backups.dump_format.ddl_reader import create_table, table_shape
from steps.backups.loading.adapt import UUID_COLUMN
from steps.clients.mysql.connection import Connection, query, quoted, refuses_statement
from steps.clients.mysql.tokens import Name
from steps.core.advice import manual
from steps.core.errors import StepError
from steps.sql_import.reading.interpreter import NO_KEY
from steps.sql_import.reading.model import BadFile, FileContents
from steps.sql_import.reading.tables import CONVERTED_ENGINES, COUNTER_KEY


def adapt_table(connection: Connection, name: Name, definition: str, found: FileContents) -> None:
    """Give a table a primary key and the engine InnoDB."""
    shape, changes = table_shape(create_table(definition) or ""), {}
    counters = query(connection, f"SHOW COLUMNS FROM {name.sql} WHERE extra LIKE '%auto_increment%'")
    counter = quoted(counters[0][0]) if counters else ""
    if not shape.has_key:
        if not found.options.invisible_key:
            raise BadFile(f"{name} {NO_KEY}", found.line)
        key = f"{UUID_COLUMN} FIRST, ADD PRIMARY KEY ({counter}, my_row_key)" if counter else f"{COUNTER_KEY} FIRST"
        changes[f"invisible primary key added to {name}"] = f"ADD {key}"
    elif counter and not re.search(rf"KEY (`.*` )?\({re.escape(counter)}", definition):
        changes[f"index added to {name}, whose AUTO_INCREMENT values no longer restart per group"] = (
            f"ADD KEY ({counter})"
        )
    if shape.engine.upper() in CONVERTED_ENGINES:
        changes[f"engine {shape.engine} changed to InnoDB"] = "ENGINE = InnoDB"
    elif shape.engine != "InnoDB":
        raise BadFile(f"a group cannot replicate the engine {shape.engine} of {name}. Use InnoDB", found.line)
    if " ROW_FORMAT=FIXED" in definition:
        changes["table option ROW_FORMAT removed"] = "ROW_FORMAT = DEFAULT"
    try:
        query(connection, f"ALTER TABLE {name.sql} {', '.join(changes.values())}" if changes else "DO 0")
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        failure = adaptation_error(f"{name} (line {found.line})", ", ".join(changes), str(error))
        raise failure.add_sequels("Nothing was changed.") from None
    for change in changes:
        found.adapt(change)


def adaptation_error(table: str, change: str, cause: str) -> StepError:
    reason = f"The import's adaptation of {table} failed ({change}): {cause.rstrip('.')}."
    remedy = "A group needs InnoDB and a primary key, so change the table in the file until it can have both."
    return StepError(f"{reason} {remedy}", advice=[manual(remedy, reason)])
