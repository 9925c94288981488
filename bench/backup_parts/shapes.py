"""The data of the dump benchmark: narrow rows, text keys, long texts, JSON documents and files."""

import io
from contextlib import redirect_stderr
from typing import Any, NamedTuple

from backup_parts.other_tools import SCHEMA
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.runbooks.load_sample_data.load import DataSet
from steps.runbooks.load_sample_data.step import fill
from tests.help.backups.server import alone
from tests.help.mysql.group import ROOT


class Shape(NamedTuple):
    """A table. `values` is the select list for the row with the number `n`."""

    rows: int
    columns: str
    values: str


_ASCENDING_KEY = "INSERT(LEFT(SHA2(n, 224), 32), 1, 7, LPAD(HEX(n), 7, '0'))"
_PARAGRAPH = r"""CONCAT('\t<li title="café">That''s ', RIGHT(SHA2(n, 224), 40), '</li>\n')"""
TABLES = {
    "orders": Shape(
        600_000,
        "id CHAR(36) PRIMARY KEY, buyer INT, amount DECIMAL(10, 2), status VARCHAR(10), remark VARCHAR(255),"
        " placed DATETIME(6), shipped DATETIME, KEY (buyer)",
        f"BIN_TO_UUID(UNHEX({_ASCENDING_KEY})), RAND(1) * 50000, ROUND(RAND(2) * 1000, 2), IF(n % 3, 'done', 'new'),"
        " IF(RAND(3) < 0.2, 'Gift wrap', NULL), FROM_UNIXTIME(1.7e9 + n * 1.23),"
        " IF(n % 3, FROM_UNIXTIME(1.8e9 + n), NULL)",
    ),
    "posts": Shape(
        50_000,
        "id INT PRIMARY KEY, heading VARCHAR(255), html MEDIUMTEXT",
        f"n, SHA2(-n, 224), CONCAT(TO_BASE64(RANDOM_BYTES(720)), REPEAT({_PARAGRAPH}, 41))",
    ),
    "documents": Shape(
        300_000,
        "id BINARY(16) PRIMARY KEY, event JSON",
        f"UNHEX({_ASCENDING_KEY}), JSON_OBJECT('account', n, 'score', n % 1000 + 0.5e0,"
        " 'seen', '2025-06-30T08:15:00Z', 'flags', JSON_ARRAY('x', 'y'), 'trace', SHA2(n, 256))",
    ),
    "files": Shape(50_000, "id INT PRIMARY KEY, image BLOB", f"n, CONCAT({', '.join(['RANDOM_BYTES(1024)'] * 4)})"),
    "blobs": Shape(
        50_000,
        "id INT PRIMARY KEY, page BLOB",
        f"n, CONCAT(SHA2(n, 256), REPEAT({_PARAGRAPH}, 50 + n % 7))",
    ),
}
NARROW = "narrow"
NARROW_ROWS = 3_700_000
SHAPES = (NARROW, *TABLES)
GENERATED_ROWS = 200_000
"""Number of rows to generate with `load-sample-data`. Further rows are copied on the server, which is faster."""


def create(address: str, name: str, scale: float) -> None:
    """Replace the schema with one that has `scale` times the usual rows of a shape."""
    with session(address, SERVER_PORT, ROOT, read_timeout=3600) as connection:
        query(connection, "SET SESSION sql_log_bin = 0")
        query(connection, f"DROP SCHEMA IF EXISTS {SCHEMA}")
        if name == NARROW:
            rows = int(NARROW_ROWS * scale)
            times = max(1, round(rows / GENERATED_ROWS))
            with redirect_stderr(io.StringIO()):
                fill(alone(address), ROOT, SCHEMA, DataSet(rows // times, 1), parallel=2, replace=True)
            query(connection, f"DROP TABLE {SCHEMA}.tiphys_sample_data")
            multiply(connection, times)
        else:
            create_table(connection, name, int(TABLES[name].rows * scale))
        query(connection, f"ANALYZE TABLE {', '.join(table_names(connection))}")


def create_table(connection: Any, name: str, rows: int) -> None:
    numbers = f"WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers LIMIT {rows})"
    query(connection, f"SET SESSION cte_max_recursion_depth = {rows}")
    query(connection, f"CREATE SCHEMA {SCHEMA}")
    query(connection, f"CREATE TABLE {SCHEMA}.{name} ({TABLES[name].columns})")
    query(connection, f"INSERT INTO {SCHEMA}.{name} {numbers} SELECT {TABLES[name].values} FROM numbers")


def multiply(connection: Any, times: int) -> None:
    """Copy the employees and their related rows until the data set is `times` times its original size."""
    width = query(connection, f"SELECT MAX(emp_no) FROM {SCHEMA}.employees")[0][0]
    query(connection, "SET SESSION foreign_key_checks = 0, unique_checks = 0")
    for table in ("employees", "dept_emp", "titles", "salaries"):
        names = [row[0] for row in query(connection, f"SHOW COLUMNS FROM {SCHEMA}.{table}")]
        for number in range(1, times):
            rest = ", ".join(names[1:])
            query(
                connection,
                f"INSERT INTO {SCHEMA}.{table} SELECT emp_no + {number * width}, {rest} FROM {SCHEMA}.{table}"
                f" WHERE emp_no <= {width}",
            )


def table_names(connection: Any) -> list[str]:
    tables = query(connection, f"SHOW FULL TABLES FROM {SCHEMA} WHERE table_type = 'BASE TABLE'")
    return [f"{SCHEMA}.{name}" for name, _ in tables]
