"""Reads a table's rows over one connection as blocks of dump lines, in primary key order.

The server sends separate columns, and :mod:`steps.backups.dump_format.result_set` converts them to lines.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

lazy import mysql.connector

from steps.backups.dump_format.columns import Column
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.result_set import Block, read_blocks
from steps.backups.dump_format.row_parser import PLAIN
from steps.clients.mysql.connection import NO_CLIENT_LIMITS, Connection, query, quoted

SESSION_SQL = (
    "SET SESSION sql_mode = 'ALLOW_INVALID_DATES', time_zone = '+00:00', net_write_timeout = 1800,"
    f" {NO_CLIENT_LIMITS}, character_set_results = 'utf8mb4', sql_quote_show_create = ON,"
    " group_concat_max_len = 1073741824"
    " /*!80030 , show_gipk_in_create_table_and_information_schema = ON */"
)
"""Session settings that `read_rows` requires on every dump connection.

They allow key comparisons with invalid dates. They also override global settings that would limit the rows returned,
hide a generated invisible primary key, or leave identifiers unquoted in SHOW CREATE.
"""


@dataclass(frozen=True)
class TableSource:
    """A table or partition to read rows from.

    Attributes:
        key: Primary key columns that define the read order, or empty if rows are read in no particular order.
        partition: Partition name, or empty for the whole table.
        json_types: Whether a dump or a checksum includes the types of the values in JSON documents.
    """

    schema: str
    table: str
    columns: tuple[Column, ...]
    key: tuple[Column, ...] = ()
    partition: str = ""
    json_types: bool = False

    @property
    def name(self) -> str:
        """The quoted name of the table, with a PARTITION clause if needed."""
        name = f"{quoted(self.schema)}.{quoted(self.table)}"
        return f"{name} PARTITION ({quoted(self.partition)})" if self.partition else name

    @property
    def origin(self) -> str:
        """The table reference for FROM. It forces the primary key index, so that rows are read in storage order."""
        return f"{self.name} FORCE INDEX (PRIMARY)" if self.key else self.name

    @property
    def order(self) -> str:
        """The ORDER BY clause, or an empty string if there is no key."""
        return f" ORDER BY {', '.join(quoted(column.name) for column in self.key)}" if self.key else ""

    @property
    def title(self) -> str:
        """The name of the table, and of the partition if there is one, for use in messages."""
        return f"{self.schema}.{self.table}" + (f" partition {self.partition}" if self.partition else "")

    @property
    def whole(self) -> KeyRange:
        """The key range that covers all rows."""
        return KeyRange(partition=self.partition)

    def where(self, keys: KeyRange) -> str:
        """Return the WHERE clause for a key range, or an empty string if the range is unbounded."""
        condition = keys.condition(self.key)
        return f" WHERE {condition}" if condition else ""


def read_rows(connection: Connection, source: TableSource, keys: KeyRange, limit: str = "") -> Iterator[Block]:
    """Yield the rows in a key range of a table.

    Raises:
        mysql.connector.Error: The query failed or the connection was lost.
        StepError: The response does not consist of valid row packets.
    """
    # Select an empty string if all columns are generated, so that each row is written as an empty line.
    selected = ", ".join(column.select_sql for column in source.columns) or "''"
    sql = f"SELECT {selected} FROM {source.origin}{source.where(keys)}{source.order}{limit}"
    return read_blocks(connection, sql, [column.encoding for column in source.columns] or [PLAIN])


def set_up_session(connection: Connection) -> None:
    """Run `SESSION_SQL`. An account without SESSION_VARIABLES_ADMIN keeps the server's max_error_count."""
    try:
        query(connection, SESSION_SQL)
    except mysql.connector.Error as error:
        if error.errno != mysql.connector.errorcode.ER_SPECIFIC_ACCESS_DENIED_ERROR:
            raise
        query(connection, re.sub(r", max_error_count = \d+", "", SESSION_SQL))
