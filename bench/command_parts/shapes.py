"""A database with one schema for each tenant: many small tables, each with an index and a foreign key."""

from collections.abc import Iterator

TABLES = 12
ROWS = 150


def schema_names(tenants: int) -> list[str]:
    return [f"tenant{number}" for number in range(tenants)]


def tenant_statements(schema: str) -> Iterator[str]:
    """Yield the statements that create and fill one schema, with a view and a trigger."""
    yield f"CREATE SCHEMA {schema}"
    yield f"USE {schema}"
    for number in range(TABLES):
        parent = f", FOREIGN KEY (parent) REFERENCES t{number - 1} (id)" if number else ""
        columns = "id INT AUTO_INCREMENT PRIMARY KEY, parent INT, name VARCHAR(50), created DATETIME, KEY (name)"
        yield f"CREATE TABLE t{number} ({columns}{parent})"
        rows = (f"({row}, {ROWS + 1 - row}, '{schema} row {row}', '2027-01-01')" for row in range(1, ROWS + 1))
        yield f"INSERT INTO t{number} VALUES {', '.join(rows)}"
    yield "CREATE VIEW names AS SELECT t1.name, t0.name AS parent FROM t1 JOIN t0 ON t0.id = t1.parent"
    yield "CREATE TRIGGER trimmed BEFORE INSERT ON t0 FOR EACH ROW SET NEW.name = TRIM(NEW.name)"
