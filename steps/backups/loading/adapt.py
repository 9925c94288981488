"""Adapts the definitions of tables and stored programs that the target server would otherwise reject."""

import re

from steps.backups.binlogs.statements.definition import Definition, create_definition
from steps.backups.binlogs.statements.statement import parse
from steps.backups.dump_format.ddl_reader import blank_quoted, has_auto_increment
from steps.backups.dump_format.metadata import TablePlan
from steps.clients.mysql.connection import QUOTED_NAME, quoted

_STORAGE_LOCATION = re.compile(
    r"""(?P<kept>'(?:[^'\\]|''|\\.)*')"""
    rf"""|/\*!50100 TABLESPACE {QUOTED_NAME} \*/"""
    rf"""|\bTABLESPACE\s*=?\s*{QUOTED_NAME}"""
    r"""|\b(?:DATA|INDEX)\s+DIRECTORY\s*=\s*'(?:[^'\\]|''|\\.)*'"""
)
_ENGINE = re.compile(r"""(?P<kept>'(?:[^'\\]|''|\\.)*')|(?P<engine>\bENGINE=\w+)| ROW_FORMAT=FIXED\b""")
UUID_COLUMN = "`my_row_key` binary(16) NOT NULL DEFAULT (uuid_to_bin(uuid(),1)) INVISIBLE"

_VERSION_COMMENT = re.compile(r"/\*!\d{5} (CREATE DEFINER=.*)\*/", re.DOTALL)
_DATA_ACCESS = re.compile(r"\) RETURNS [^\n]*\n((?:    MODIFIES SQL DATA\n)?)")


def without_place(sql: str) -> str:
    """Remove the TABLESPACE and DIRECTORY clauses from a CREATE TABLE statement. They are specific to the source."""
    columns, end, options = sql.rpartition("\n)")
    return columns + end + _STORAGE_LOCATION.sub(lambda found: found.group("kept") or "", options)


def needs_innodb(table: TablePlan) -> bool:
    """Return whether a table must be converted to InnoDB, the only engine that Group Replication can write rows to."""
    return table.shape.engine.lower() != "innodb" and table.data_bytes > 0


def for_target(table: TablePlan, sql: str) -> str:
    """Remove storage locations from a table's DDL statement, and change its engine to InnoDB if necessary."""
    columns, end, options = without_place(sql).rpartition("\n)")
    if needs_innodb(table):
        options = _ENGINE.sub(lambda found: "ENGINE=InnoDB" if found["engine"] else found["kept"] or "", options)
    return columns + end + options


def needs_own_key(table: TablePlan) -> bool:
    """Return whether the restore must add the invisible primary key itself instead of letting MySQL generate it.

    MySQL's generated key is an AUTO_INCREMENT column, so it cannot be added to a table that already has one.
    """
    return not table.shape.has_key and has_auto_increment(table.ddl)


def uuid_key(definition: Definition) -> str:
    """Return the column and the primary key to put before the columns of a table that has an AUTO_INCREMENT column.

    The key includes that column, because MySQL stores zeros instead of a UUID for an INSERT without a column list.
    """
    counter = [quoted(column.written_name) for column in definition.columns if column.auto_increment]
    return f"  {UUID_COLUMN},\n  PRIMARY KEY ({','.join([*counter, '`my_row_key`'])}),\n"


def with_invisible_key(sql: str) -> str:
    """Add the key from `uuid_key` to a CREATE TABLE statement. Other statements are returned unchanged."""
    if not (begin := re.match(r"CREATE TABLE [^\n]*\(\n", sql)):
        return sql
    return begin.group() + uuid_key(create_definition(parse(sql, "schema")) or Definition()) + sql[begin.end() :]


def without_version_comment(sql: str) -> str:
    """Remove the version comment around a trigger or event definition.

    If the body ends with a line comment or a semicolon, the version comment would never be closed.
    """
    wrapped = _VERSION_COMMENT.fullmatch(sql)
    return wrapped.group(1) if wrapped else sql


def with_reads_sql_data(sql: str) -> str:
    """Declare READS SQL DATA in a CREATE FUNCTION statement that has CONTAINS SQL or MODIFIES SQL DATA.

    Without log_bin_trust_function_creators, a server rejects both characteristics unless the function is DETERMINISTIC.
    Enabling that variable for the restore would stop replication on any member that later replays the statement with
    the variable off.

    The new declaration is harmless. MySQL does not enforce it, and Group Replication replicates the changed rows
    instead of the function calls.
    """
    found = _DATA_ACCESS.search(blank_quoted(sql))
    return f"{sql[: found.start(1)]}    READS SQL DATA\n{sql[found.end(1) :]}" if found else sql
