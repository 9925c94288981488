"""What of a table's definition is about the server that it came from, and not about the table."""

from __future__ import annotations

import re

from steps.dumps.ddl_reader import has_auto_increment
from steps.dumps.metadata import TablePlan

_PLACE = re.compile(
    r"""(?P<kept>'(?:[^'\\]|''|\\.)*')"""
    r"""|/\*!50100 TABLESPACE `(?:[^`]|``)*` \*/"""
    r"""|\bTABLESPACE\s*=?\s*`(?:[^`]|``)*`"""
    r"""|\b(?:DATA|INDEX)\s+DIRECTORY\s*=\s*'(?:[^'\\]|''|\\.)*'"""
)
_ENGINE = re.compile(r"""(?P<kept>'(?:[^'\\]|''|\\.)*')|(?P<engine>\bENGINE=\w+)| ROW_FORMAT=FIXED\b""")
_KEY = "  `my_row_key` binary(16) NOT NULL DEFAULT (uuid_to_bin(uuid(),1)) INVISIBLE,\n  PRIMARY KEY (`my_row_key`),\n"


def without_place(sql: str) -> str:
    """Return a CREATE TABLE statement without tablespaces and folders: the new server has its own."""
    columns, end, options = sql.rpartition("\n)")
    return columns + end + _PLACE.sub(lambda found: found.group("kept") or "", options)


def needs_innodb(table: TablePlan) -> bool:
    """Tell whether a table has to change its engine: a group creates tables of any, but takes rows for InnoDB only."""
    return table.shape.engine.lower() != "innodb" and table.data_bytes > 0


def for_target(table: TablePlan, sql: str) -> str:
    """Return a statement of a table's definition as the restore runs it."""
    columns, end, options = without_place(sql).rpartition("\n)")
    if needs_innodb(table):
        options = _ENGINE.sub(lambda found: "ENGINE=InnoDB" if found["engine"] else found["kept"] or "", options)
    return columns + end + options


def needs_own_key(table: TablePlan) -> bool:
    """Tell whether the server cannot make an invisible key: its own counts up, and a table may have one such column."""
    return not table.shape.has_key and has_auto_increment(table.ddl)


def with_invisible_key(sql: str) -> str:
    """Return a statement, and a CREATE TABLE statement with an invisible primary key that counts nothing."""
    return re.sub(r"^(CREATE TABLE [^\n]*\(\n)", lambda begin: begin.group() + _KEY, sql)
