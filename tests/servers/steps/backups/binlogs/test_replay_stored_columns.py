"""Tests of replaying rows with a stored column that is computed from a TIMESTAMP."""

from tests.help.backups.binlogs import sql
from tests.help.backups.recovery import recover_into

COLUMNS = {
    "stored": "hour INT AS (HOUR(at)) STORED",
    "indirect": "local DATETIME AS (at), hour INT AS (HOUR(local)) STORED",
    "virtual": "hour INT AS (HOUR(at))",
    "updated": "hour INT AS (HOUR(at)) STORED",
    "ordinary": "hour INT AS (HOUR(at)) STORED",
}
WRITE = "INSERT INTO app.{} (id, at) VALUES ({}, '2026-01-02 03:04:05')"


def create(name):
    return f"CREATE TABLE app.{name} (id INT PRIMARY KEY, note LONGTEXT, at TIMESTAMP NULL, {COLUMNS[name]})"


def test_exactly_the_tables_with_other_values_are_reported(source, copy):
    source.commit("CREATE TABLE app.plain (id INT PRIMARY KEY)", *map(create, COLUMNS))
    source.back_up()
    source.commit(
        *(WRITE.format(name, 1) for name in COLUMNS),
        "ALTER TABLE app.ordinary ADD first INT FIRST",
        "UPDATE app.ordinary SET note = REPEAT('x', 3000000), at = at + INTERVAL 1 HOUR",
        "SET binlog_transaction_compression = ON, binlog_row_image = MINIMAL",
        "UPDATE app.ordinary SET note = 'short'",
        WRITE.format("ordinary", 2),
        "DELETE FROM app.ordinary WHERE id = 1",
    )
    # The binary log records the time zone only if the first statement of a transaction uses it.
    source.commit(
        *("SET time_zone = '+09:17'", "BEGIN", "INSERT INTO app.plain VALUES (1)"),
        *(WRITE.format(name, 2) for name in ("stored", "indirect", "virtual")),
        *("UPDATE app.updated SET at = at + INTERVAL 1 DAY", "COMMIT", "RENAME TABLE app.stored TO app.renamed"),
    )
    done = recover_into(copy, source)
    tables = ["renamed", "indirect", "virtual", "updated", "ordinary"]
    differing = [name for name in tables if sql(copy, f"TABLE app.{name}") != sql(source.primary, f"TABLE app.{name}")]
    assert done.verdict == "incomplete" and differing == ["renamed", "indirect", "updated"]
    assert set(done.missing_objects.split(", ")) == {f"table app.{name}" for name in differing}
