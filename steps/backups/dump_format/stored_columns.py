"""Detects stored generated columns whose values depend on the time zone of the session that wrote the row.

For a TIMESTAMP column ``at``, ``day DATE AS (DATE(at)) STORED`` holds the date in the writer's time zone. A restore
recomputes the column, so it must use the same time zone. The server does not record that zone, so we try candidates.
"""

import re
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

lazy import mysql.connector
lazy from mysql.connector import errorcode

from steps.backups.dump_format.columns import TEXT_TYPES
from steps.backups.dump_format.ddl_reader import create_table
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted, refuses_statement, unquoted
from steps.core.log import log

UTC = "+00:00"
LOOK_SECONDS = 300
"""Timeout for one table scan that checks stored generated columns against a candidate time zone.

A scan that times out is treated as having found no mismatch.
"""
SEARCH_SECONDS = 900.0
"""Time limit for finding the time zone in which one table's stored generated columns were computed."""

OFFSETS = tuple(
    f"{sign}{minutes // 60:02}:{minutes % 60:02}"
    for minutes in (*range(60, 14 * 60 + 1, 60), *range(30, 13 * 60, 60), 345, 525, 765)
    for sign in "+-"
    if sign == "+" or minutes <= 12 * 60
)
"""UTC offsets that real time zones use. Whole-hour offsets come first."""

_COLUMN = re.compile(rf"  ({QUOTED_NAME}) (\w+)(?:\(([\d,]+)\))?( unsigned)?[^\n]*?(?: GENERATED ALWAYS AS \(|(?=\n))")
_TOKEN = re.compile(rf"'(?:[^'\\]|''|\\.)*'|{QUOTED_NAME}|[()]", re.DOTALL)
_CASTS = {"timestamp": "DATETIME", "tinyint": "SIGNED", "smallint": "SIGNED", "mediumint": "SIGNED", "int": "SIGNED"}
_CASTS |= {"bigint": "SIGNED"} | {kind: kind.upper() for kind in ("date", "datetime", "time", "year", "decimal")}
"""For each column type, the CAST target that converts a value as the server would when storing it."""


@dataclass(frozen=True)
class ZonedColumn:
    """A stored generated column that depends on the time zone.

    Attributes:
        name: Quoted column name.
        digits: Length or precision from the type's parentheses, or empty.
        expression: Generation expression.
    """

    name: str
    type: str
    digits: str
    unsigned: bool
    expression: str

    @property
    def differs_sql(self) -> str:
        """SQL condition that is true if a row's stored value differs from the value this session would compute."""
        if self.type in TEXT_TYPES:
            stored, computed = (
                f"CAST(RTRIM(CONVERT({operand} USING utf8mb4)) AS BINARY)" for operand in self._operands
            )
            return f"NOT ({stored} <=> {computed})"
        stored, computed = self._operands
        if kind := _CASTS.get(self.type):
            kind = "UNSIGNED" if self.unsigned and kind == "SIGNED" else kind
            digits = f"({self.digits})" if self.digits and kind in ("DATETIME", "TIME", "DECIMAL") else ""
            computed = f"CAST({computed} AS {kind}{digits})"
        return f"NOT ({stored} <=> {computed})"

    @property
    def _operands(self) -> tuple[str, str]:
        return self.name, f"({self.expression})"


def timestamp_columns(sql: str) -> list[str]:
    """Return the names of all TIMESTAMP columns, including generated ones, in ``SHOW CREATE TABLE`` output."""
    return columns_of_type(sql, "timestamp")


def columns_of_type(sql: str, data_type: str) -> list[str]:
    """Return the names of the columns of a type, such as ``json``, in ``SHOW CREATE TABLE`` output."""
    return [unquoted(match.group(1)) for match, _ in _columns(sql) if match.group(2) == data_type]


def zoned_columns(sql: str) -> list[ZonedColumn]:
    """Return the stored columns of a CREATE TABLE statement that depend on the time zone."""
    columns = list(_columns(sql))
    zoned = {match.group(1) for match, _ in columns if match.group(2) == "timestamp"}
    result = []
    for match, expression in columns:
        name, kind, digits, unsigned = match.groups()
        if not expression or not (
            name in zoned or "from_unixtime(" in expression or any(other in expression for other in zoned)
        ):
            continue
        zoned.add(name)
        if sql[match.end() + len(expression) :].startswith(") STORED"):
            result.append(ZonedColumn(name, kind, digits or "", bool(unsigned), expression))
    return result


def _columns(sql: str) -> Iterator[tuple[re.Match[str], str]]:
    """Yield the regex match for each column definition, with its expression if the column is generated."""
    position = sql.find("\n") + 1
    while position and (match := _COLUMN.match(sql, position)):
        expression = ""
        if match.group().endswith("("):
            depth = 1
            for token in _TOKEN.finditer(sql, match.end()):
                depth += {"(": 1, ")": -1}.get(token.group(), 0)
                if not depth:
                    expression = sql[match.end() : token.start()]
                    break
        yield match, expression
        position = sql.find("\n", match.end() + len(expression)) + 1


def differing_columns(
    connection: Connection, schema: str, table: str, columns: Sequence[ZonedColumn], zone: str = UTC
) -> list[str]:
    """Return the generated columns whose stored values differ from those that a session in `zone` would compute.

    Args:
        connection: A connection whose time zone is UTC. The time zone is reset to UTC afterwards.
        zone: Time zone to test. If the server does not know it, all columns are returned.
    """
    return [unquoted(column.name) for column in columns if _differs(connection, schema, table, [column], zone)]


def _differs(connection: Connection, schema: str, table: str, columns: Sequence[ZonedColumn], zone: str) -> bool:

    where = " OR ".join(column.differs_sql for column in columns)
    hint = f"/*+ MAX_EXECUTION_TIME({LOOK_SECONDS * 1000}) */"
    try:
        query(connection, "SET time_zone = %s", [zone])
        return bool(query(connection, f"SELECT {hint} 1 FROM {quoted(schema)}.{quoted(table)} WHERE {where} LIMIT 1"))
    except mysql.connector.Error as error:
        if error.errno == errorcode.ER_UNKNOWN_TIME_ZONE:
            return True
        if error.errno == errorcode.ER_QUERY_TIMEOUT or refuses_statement(error):
            log("stored-columns-unchecked", table=f"{schema}.{table}", zone=zone, reason=str(error))
            return False
        raise
    finally:
        query(connection, f"SET time_zone = '{UTC}'")


def read_time_zone(connection: Connection, schema: str, table: str, definition: str) -> tuple[str, list[str]]:
    """Detect the time zone in which a table's stored generated columns were computed.

    Return the time zone and a list of the columns whose values come from more than one zone. Both are empty if no value
    depends on the time zone.

    Args:
        connection: A connection whose time zone is UTC. The time zone is reset to UTC afterwards.
        definition: SQL that creates the table.
    """
    columns = zoned_columns(create_table(definition) or "") if " STORED" in definition else []
    if not columns:
        return "", []
    zone = find_time_zone(connection, schema, table, columns)
    if zone is not None:
        return zone, []
    mixed = differing_columns(connection, schema, table, columns)
    log("time-zones-mixed", table=f"{schema}.{table}", columns=mixed)
    return "", mixed


def find_time_zone(connection: Connection, schema: str, table: str, columns: Sequence[ZonedColumn]) -> str | None:
    """Return a time zone that reproduces the stored values of all `columns`.

    Return None if no candidate matches within `SEARCH_SECONDS`.

    Args:
        connection: A connection whose time zone is UTC. The time zone is reset to UTC afterwards.
    """
    deadline = time.monotonic() + SEARCH_SECONDS
    for zone in _candidates(connection):
        if not _differs(connection, schema, table, columns, zone):
            return zone
        if time.monotonic() > deadline:
            return None
    return None


def _candidates(connection: Connection) -> Iterator[str]:
    """Yield candidate time zones, most likely first.

    UTC offsets come before named zones, because offsets work on every server.
    """
    yield UTC
    (global_zone,) = query(connection, "SELECT @@global.time_zone")[0]
    yield from [] if global_zone == "SYSTEM" else [str(global_zone)]
    yield from OFFSETS
    names_sql = "SELECT name FROM mysql.time_zone_name WHERE name LIKE '%/%' AND name NOT REGEXP '^(posix|right|Etc)/'"
    yield from (str(row[0]) for row in query(connection, f"{names_sql} ORDER BY name"))
