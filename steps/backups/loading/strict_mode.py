"""Finds the tables that MySQL accepts only with `innodb_strict_mode=OFF`.

A secondary's applier ignores the setting of the session that created such a table. It fails, and leaves the group.
"""

from __future__ import annotations

import re

from steps.backups.dump_format.ddl_reader import blank_quoted, create_table
from steps.backups.dump_format.metadata import RestorePlan, TablePlan
from steps.backups.loading.adapt import for_target
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import STRICT_MODE_FIX, has_strict_secondary
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.core.errors import Refused
from steps.core.report.text import join_names

_PROBE = "mysql.tiphys_strict_mode_probe"
_NOT_IN_TEMPORARY_TABLES = ("CONSTRAINT ", "FULLTEXT KEY ", "SPATIAL KEY ")
_STORED_DIFFERENTLY = re.compile(r"ROW_FORMAT=COMPRESSED|KEY_BLOCK_SIZE|COMPRESSION|ENCRYPTION")
"""Options for which strict mode rejects a temporary table, even if it accepts an ordinary one."""
_DOUBTFUL_OPTION = re.compile(r"ROW_FORMAT=COMPRESSED|KEY_BLOCK_SIZE")
_OLD_ROW_FORMAT = re.compile(r"ROW_FORMAT=(?:COMPACT|REDUNDANT)")
_STRING_TYPE = re.compile(r" *\w*(?:char|binary|text|blob|json)\b")
_STRING_BYTES, _OLD_STRING_BYTES, _OTHER_BYTES = 256, 790, 41
"""Approximate limits of what a column adds to a row. The old row formats keep a prefix of 768 bytes in the row."""


def require_strict_tables(target: Target, plan: RestorePlan) -> None:
    """Raise Refused if a secondary would reject one of the plan's tables. Nothing is changed.

    MySQL decides, by creating a temporary table. Some definitions cannot be tried that way, so a load must also use
    strict mode itself.
    """
    if not (target.others and has_strict_secondary(target)):
        return
    with target.session() as connection:
        rejected = {table.name: error for table in plan.tables if (error := _strict_mode_error(connection, table))}
    if rejected:
        name, error = next(iter(rejected.items()))
        reason = f"the secondaries run with innodb_strict_mode=ON, and cannot create {join_names(list(rejected))}"
        alternative = "Alternatively, restore into a new cluster with create=true and clone=always"
        raise Refused.because([f"{reason}. {STRICT_MODE_FIX}. {alternative}. MySQL's error for {name} is {error}"])


def may_have_lenient_table(plan: RestorePlan) -> bool:
    """Estimate whether a table needs strict mode off, for a cluster that does not exist yet and cannot be asked."""
    variables = plan.settings.variables
    has_old_default = variables.get("innodb_default_row_format", "dynamic").lower() != "dynamic"
    row_limit = min(int(variables.get("innodb_page_size", 16384)) // 2, 16384)

    def is_doubtful(table: TablePlan) -> bool:
        lines, options = _definition(table)
        options = blank_quoted(options)
        columns = [blank_quoted(line) for line in lines if line.startswith("`")]
        string_bytes = _OLD_STRING_BYTES if has_old_default or _OLD_ROW_FORMAT.search(options) else _STRING_BYTES
        row_bytes = sum(string_bytes if _STRING_TYPE.match(column) else _OTHER_BYTES for column in columns)
        return row_bytes + _STRING_BYTES > row_limit or bool(_DOUBTFUL_OPTION.search(options))

    return any(map(is_doubtful, plan.tables))


def _definition(table: TablePlan) -> tuple[list[str], str]:
    """Return the lines with the columns and keys that the load creates, and the table options without partitions."""
    body, _, options = for_target(table, create_table(table.ddl) or "").rpartition("\n)")
    return [line.strip().removesuffix(",") for line in body.split("\n")[1:]], options.partition("\n")[0]


def _strict_mode_error(connection: Connection, table: TablePlan) -> str:
    """Return MySQL's error if only strict mode prevents a temporary table with the same columns and row format."""
    lines, options = _definition(table)
    if _STORED_DIFFERENTLY.search(blank_quoted(options)):
        return ""
    kept = ", ".join(line for line in lines if not line.startswith(_NOT_IN_TEMPORARY_TABLES))
    statement = f"CREATE TEMPORARY TABLE {_PROBE} ({kept}){options}"
    error = _error_of(connection, statement, is_strict=True)
    return error if error and not _error_of(connection, statement, is_strict=False) else ""


def _error_of(connection: Connection, statement: str, *, is_strict: bool) -> str:
    import mysql.connector

    query(connection, f"SET SESSION innodb_strict_mode = {is_strict:d}")
    try:
        query(connection, statement)
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        return f"{error.errno}: {error.msg}".rstrip(".")
    query(connection, f"DROP TEMPORARY TABLE {_PROBE}")
    return ""
