"""Finds the tables that MySQL accepts only with `innodb_strict_mode=OFF`.

A secondary's applier ignores the setting of the session that created such a table. It fails, and leaves the group.
"""

import re
from collections.abc import Iterable, Iterator

lazy import mysql.connector

from steps.backups.dump_format.ddl_reader import blank_quoted, create_table
from steps.backups.dump_format.metadata import RestorePlan
from steps.backups.loading.adapt import for_target
from steps.backups.loading.rows import Target
from steps.backups.loading.settings import STRICT_MODE_FIX, has_strict_secondary
from steps.clients.mysql.connection import Connection, query, refuses_statement
from steps.clients.mysql.tokens import Name
from steps.cluster.destruction.gate import Tables, destroy
from steps.cluster.destruction.proofs import OwnTables
from steps.core.advice import Advice, Risk
from steps.core.errors import Refused
from steps.core.submission import submit
from steps.core.text import join_names

_PROBE = Name("mysql", "tiphys_strict_mode_probe")
_NOT_IN_TEMPORARY_TABLES = ("CONSTRAINT ", "FULLTEXT KEY ", "SPATIAL KEY ")
_STORED_DIFFERENTLY = re.compile(r"ROW_FORMAT=COMPRESSED|KEY_BLOCK_SIZE|COMPRESSION|ENCRYPTION")
"""Options for which strict mode rejects any temporary table. They are tried with an ordinary one, without logging."""
_DOUBTFUL_OPTION = re.compile(r"ROW_FORMAT=COMPRESSED|KEY_BLOCK_SIZE")
_OLD_ROW_FORMAT = re.compile(r"ROW_FORMAT=(?:COMPACT|REDUNDANT)")
_STRING_TYPE = re.compile(r" *\w*(?:char|binary|text|blob|json)\b")
_STRING_BYTES, _OLD_STRING_BYTES, _OTHER_BYTES = 256, 790, 41
"""Approximate limits of what a column adds to a row. The old row formats keep a prefix of 768 bytes in the row."""


def require_strict_tables(target: Target, plan: RestorePlan) -> None:
    """Raise Refused if a secondary would reject one of the plan's tables. Nothing is changed."""
    if reason := strict_mode_obstacle(target, definitions_of(plan)):
        raise Refused.because([reason], advice=strict_mode_advice(target.cluster) if target.cluster else ())


def strict_mode_obstacle(target: Target, definitions: Iterable[tuple[str, str]]) -> str:
    """Return why a group cannot take some tables, or an empty string. `definitions` is read only if necessary."""
    if not (target.others and has_strict_secondary(target)):
        return ""
    if not (rejected := lenient_tables(target, definitions)):
        return ""
    name, error = next(iter(rejected.items()))
    reason = f"the secondaries run with innodb_strict_mode=ON, and cannot create {join_names(list(rejected))}"
    return f"{reason}. {STRICT_MODE_FIX}. MySQL's error for {name} is {error}"


def strict_mode_advice(cluster: str) -> list[Advice]:
    setting = "First turn strict mode off, so that the tables keep their definitions."
    restart = (
        "Then restart the servers, because an applier keeps the value with which it started. Then repeat this run."
    )
    return [
        submit("set-config", setting, cluster=cluster, settings="innodb_strict_mode=OFF"),
        submit("rolling-restart", restart, Risk.DOWNTIME, cluster=cluster),
    ]


def definitions_of(plan: RestorePlan) -> Iterator[tuple[str, str]]:
    """Yield the name of each table, and the CREATE TABLE statement that a load runs."""
    return ((table.name, for_target(table, create_table(table.ddl) or "")) for table in plan.tables)


def lenient_tables(target: Target, definitions: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Return MySQL's error for each table that only strict mode prevents. MySQL decides, by creating a similar one."""
    with target.session() as connection:
        query(connection, "SET sql_log_bin = 0")
        return {name: error for name, sql in definitions if (error := _strict_mode_error(connection, sql))}


def may_have_lenient_table(plan: RestorePlan) -> bool:
    """Estimate whether a table needs strict mode off, for a cluster that does not exist yet and cannot be asked."""
    variables = plan.settings.variables
    has_old_default = variables.get("innodb_default_row_format", "dynamic").lower() != "dynamic"
    row_limit = min(int(variables.get("innodb_page_size", 16384)) // 2, 16384)

    def is_doubtful(definition: str) -> bool:
        lines, options = _parts(definition)
        options = blank_quoted(options)
        columns = [blank_quoted(line) for line in lines if line.startswith("`")]
        string_bytes = _OLD_STRING_BYTES if has_old_default or _OLD_ROW_FORMAT.search(options) else _STRING_BYTES
        row_bytes = sum(string_bytes if _STRING_TYPE.match(column) else _OTHER_BYTES for column in columns)
        return row_bytes + _STRING_BYTES > row_limit or bool(_DOUBTFUL_OPTION.search(options))

    return any(is_doubtful(definition) for _, definition in definitions_of(plan))


def _parts(definition: str) -> tuple[list[str], str]:
    """Return the lines with a table's columns and keys, and its options without partitions."""
    body, _, options = definition.rpartition("\n)")
    return [line.strip().removesuffix(",") for line in body.split("\n")[1:]], options.partition("\n")[0]


def _strict_mode_error(connection: Connection, definition: str) -> str:
    """Return MySQL's error if only strict mode prevents a table with the same columns and row format."""
    lines, options = _parts(definition)
    kind = "TABLE" if _STORED_DIFFERENTLY.search(blank_quoted(options)) else "TEMPORARY TABLE"
    kept = ", ".join(line for line in lines if not line.startswith(_NOT_IN_TEMPORARY_TABLES))
    statement = f"CREATE {kind} {_PROBE} ({kept}){options}"
    if kind == "TABLE":
        _drop_probe(connection)  # An interrupted run may have left it.
    error = _error_of(connection, statement, is_strict=True)
    return error if error and not _error_of(connection, statement, is_strict=False) else ""


def _error_of(connection: Connection, statement: str, *, is_strict: bool) -> str:

    query(connection, f"SET SESSION innodb_strict_mode = {is_strict:d}")
    try:
        query(connection, statement)
    except mysql.connector.Error as error:
        if not refuses_statement(error):
            raise
        return f"{error.errno}: {error.msg}".rstrip(".")
    _drop_probe(connection)
    return ""


def _drop_probe(connection: Connection) -> None:
    destroy(Tables(connection, [_PROBE]), OwnTables(lambda table: table == _PROBE))
