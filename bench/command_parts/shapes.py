"""Databases that are large in one respect. Each function returns the shape at a multiple of its small size."""

from collections.abc import Iterator
from dataclasses import dataclass

ROWS = 150
_COLUMNS = "id INT AUTO_INCREMENT PRIMARY KEY, parent INT, name VARCHAR(50), created DATETIME, KEY (name)"


@dataclass(frozen=True)
class Shape:
    schemas: list[str]
    statements: list[str]
    accounts: tuple[str, ...] = ()


def tenants(scale: int) -> Shape:
    """30 schemas, each with a chain of 12 tables, a view and a trigger."""
    schemas = [f"tenant{number}" for number in range(30 * scale)]
    programs = (
        "CREATE VIEW names AS SELECT t1.name, t0.name AS parent FROM t1 JOIN t0 ON t0.id = t1.parent",
        "CREATE TRIGGER trimmed BEFORE INSERT ON t0 FOR EACH ROW SET NEW.name = TRIM(NEW.name)",
    )
    return Shape(schemas, [sql for name in schemas for sql in (*_schema(name, 12, is_linked=True), *programs)])


def tables(scale: int) -> Shape:
    """100 tables in one schema."""
    return Shape(["shop"], list(_schema("shop", 100 * scale)))


def views(scale: int) -> Shape:
    """50 views, in chains of ten."""
    sources = [f"v{number - 1}" if number % 10 else "t0" for number in range(50 * scale)]
    created = [f"CREATE VIEW v{number} AS SELECT id, name FROM {source}" for number, source in enumerate(sources)]
    return Shape(["shop"], [*_schema("shop", 1), *created])


def accounts(scale: int) -> Shape:
    """100 accounts with two grants each."""
    names = tuple(f"user{number}" for number in range(100 * scale))
    templates = ("CREATE USER {} IDENTIFIED BY RANDOM PASSWORD", "GRANT SELECT ON * TO {}", "GRANT INSERT ON t0 TO {}")
    return Shape(["shop"], [*_schema("shop", 1), *(sql.format(name) for name in names for sql in templates)], names)


def rows(scale: int) -> Shape:
    """100,000 rows in one table."""
    numbers = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000)"
    insert = f"INSERT INTO t0 {numbers} SELECT NULL, i, HEX(RANDOM_BYTES(20)), '2027-01-01' FROM n"
    return Shape(["shop"], [*_schema("shop", 1), "SET cte_max_recursion_depth = 100000", *[insert] * scale])


def _schema(name: str, table_count: int, *, is_linked: bool = False) -> Iterator[str]:
    yield f"CREATE SCHEMA {name}"
    yield f"USE {name}"
    values = ", ".join(f"({row}, {ROWS + 1 - row}, '{name} row {row}', '2027-01-01')" for row in range(1, ROWS + 1))
    for number in range(table_count):
        parent = f", FOREIGN KEY (parent) REFERENCES t{number - 1} (id)" if is_linked and number else ""
        yield f"CREATE TABLE t{number} ({_COLUMNS}{parent})"
        yield f"INSERT INTO t{number} VALUES {values}"


SHAPES = {shape.__name__: shape for shape in (tenants, tables, views, accounts, rows)}
