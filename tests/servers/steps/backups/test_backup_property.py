"""Random tables with random rows are identical after a backup and a restore.

``TIPHYS_EXAMPLES=2000 pytest tests/servers/steps/backups/test_backup_property.py`` runs more examples than CI does.
"""

import dataclasses
from collections.abc import Iterator
from typing import Any

import pytest

from steps.backups.dump_format.layout import backup_prefix, escape
from steps.backups.dump_format.manifest import Manifest
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import S3Source
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.core.errors import StepError
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.server import STANDALONE, alone, wait_for_a_free_name
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.mysql.features import if_feature
from tests.help.mysql.group import ROOT, Server
from tests.help.mysql.random_table_setup import (
    ACCEPTED,
    LAX,
    REJECTED,
    SCHEMAS,
    create_tables,
    random_tables,
)
from tests.help.mysql.random_tables import INTEGERS, Table, numbered, quoted

BATCH = 50
KINDS = {
    *INTEGERS,
    "DECIMAL",
    "FLOAT",
    "DOUBLE",
    "BIT",
    "CHAR",
    "VARCHAR",
    "LONGTEXT",
    "BINARY",
    "VARBINARY",
    "LONGBLOB",
}
KINDS |= {
    "FOREIGN",
    "ENUM",
    "SET",
    "JSON",
    "DATE",
    "DATETIME",
    "TIMESTAMP",
    "TIME",
    "YEAR",
    "GEOMETRY",
    "POINT",
    *if_feature("VECTOR", "VECTOR"),
}


@pytest.fixture(scope="module")
def connection(server: Server) -> Iterator[Any]:
    with session(STANDALONE, 3306, ROOT, read_timeout=120) as opened:
        query(opened, LAX)
        yield opened


@pytest.fixture(scope="module")
def collations(connection: Any) -> tuple[tuple[str, str], ...]:
    """All (character set, collation) pairs.

    Character sets with few collations are repeated, so that Hypothesis does not draw them too rarely.
    """
    rows = query(
        connection,
        "SELECT character_set_name, collation_name FROM information_schema.collations"
        " WHERE character_set_name <> 'binary' ORDER BY 1, 2",
    )
    of: dict[str, list[str]] = {}
    for charset, collation in rows:
        of.setdefault(str(charset), []).append(str(collation))
    return tuple((charset, each) for charset, found in of.items() for each in (found * 4)[:4] + found[4:])


def read_tables(connection: Any, tables: list[Table]) -> dict[str, Any]:
    """Return the checksum, definition and rows of tables in the default schema."""
    found: dict[str, Any] = {}
    for each in tables:
        name = quoted(each.name)
        found[each.name] = {
            "checksum": query(connection, f"CHECKSUM TABLE {name} EXTENDED")[0][1],
            "definition": query(connection, f"SHOW CREATE TABLE {name}")[0][1],
            "rows": sorted(query(connection, each.select), key=repr),
        }
    return found


def clear(connection: Any) -> None:
    for (name,) in query(connection, "SELECT schema_name FROM information_schema.schemata"):
        if name not in ("mysql", "sys", "information_schema", "performance_schema"):
            query(connection, f"DROP SCHEMA {quoted(str(name))}")


def round_trip(connection: Any, bucket: Bucket, *, chunk: int, parallel: int, invisible_key: bool = False) -> Manifest:
    """Back up the whole server, drop every schema, and restore the backup."""
    selection = Selection(exclude_users=("root", "repl"))
    manifest, _ = back_up(
        BackupJob(alone(STANDALONE), ROOT, bucket, "tiphys", selection, parallel=parallel, bytes_per_chunk=chunk)
    )
    clear(connection)
    source = S3Source(bucket, backup_prefix(manifest.name))
    done = restore_from(
        source, Target(STANDALONE, ROOT), name=manifest.name, only=[], parallel=parallel, invisible_key=invisible_key
    )
    assert done.rows == manifest.rows
    for key in bucket.keys("backups/"):
        bucket.delete(key)
    return manifest


@pytest.mark.soak
def test_random_tables_round_trip(connection: Any, bucket: Bucket, collations: tuple[tuple[str, str], ...]) -> None:
    tables = [
        dataclasses.replace(each, name=numbered(each.name, at)) for at, each in enumerate(random_tables(collations), 1)
    ]
    wrong = []
    for first in range(0, len(tables), BATCH):
        wrong += differing(connection, bucket, tables[first : first + BATCH], first // BATCH)
    print({"taken": dict(ACCEPTED), "refused": dict(REJECTED.most_common(12))})
    assert not wrong, "\n\n".join(wrong[:8])
    # A small sample may miss some column types. The server must accept most of the tables.
    assert len(KINDS - set(ACCEPTED)) <= (0 if len(tables) >= 1000 else 8), ACCEPTED
    assert REJECTED.total() < len(tables) / 5, REJECTED


def differing(connection: Any, bucket: Bucket, tables: list[Table], number: int) -> list[str]:
    """Back up and restore the tables. Return the SQL and the differences of each table that changed."""
    clear(connection)
    schema = SCHEMAS[number % len(SCHEMAS)]
    created = create_tables(connection, schema, tables)
    # The restore adds an invisible primary key to tables without one, because Group Replication requires a key.
    # For tables that had no primary key, compare only the rows.
    keyless = {str(name) for (name,) in query(connection, KEYLESS, [schema])}
    before = read_tables(connection, created)
    chunk, parallel = [100, 5000, 64_000_000][number % 3], number % 3 + 1
    try:
        round_trip(connection, bucket, chunk=chunk, parallel=parallel, invisible_key=bool(keyless))
    except StepError as error:
        named = [each for each in created if f"@{escape(each.name)}@" in str(error)]
        return [f"{error}: {each.create};\n{each.insert if each.rows else ''}" for each in named or created]
    query(connection, f"USE {quoted(schema)}")
    after = read_tables(connection, created)
    found = []
    for each in created:
        was, now = before[each.name], after[each.name]
        differs = [name for name in was if was[name] != now[name] and (name == "rows" or each.name not in keyless)]
        if differs:
            shown = "".join(f"\n{name}: {was[name]!r:.2000}\n{name}: {now[name]!r:.2000}" for name in differs)
            found.append(f"{each.create};\n{each.insert if each.rows else ''}{shown}")
    return found


KEYLESS = (
    "SELECT t.table_name FROM information_schema.tables t WHERE t.table_schema = %s AND NOT EXISTS"
    " (SELECT 1 FROM information_schema.columns c WHERE c.table_schema = t.table_schema"
    " AND c.table_name = t.table_name AND c.column_key = 'PRI')"
)
"""Query for tables without a primary key. MySQL also reports a NOT NULL unique key on whole columns as `PRI`."""

REGRESSIONS = {
    "sjis backslash that changes in a UTF-8 round trip": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, c VARCHAR(9) CHARACTER SET sjis)",
        "INSERT INTO `{}` VALUES (1, X'5C'), (2, X'815F'), (3, X'F040')",
    ),
    "several characters with the same Unicode code point": (
        "CREATE TABLE `{}` (c VARCHAR(9) CHARACTER SET cp932 COLLATE cp932_bin PRIMARY KEY, t TEXT CHARACTER SET gbk)",
        "INSERT INTO `{}` VALUES (X'8790', X'A140'), (X'81E0', X'A1A1'), (X'FA54', NULL)",
    ),
    "unpaired surrogate in ucs2": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, c CHAR(9) CHARACTER SET ucs2)",
        "INSERT INTO `{}` VALUES (1, X'D830'), (2, X'0041')",
    ),
    "ENUM error value": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, e ENUM('a', 'b'))",
        "INSERT INTO `{}` VALUES (1, ''), (2, 'a'), (3, NULL)",
    ),
    "ENUM with an empty label, the error value and numeric labels": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, e ENUM('a', '', '0', '00'), f ENUM('', '2') CHARACTER SET utf16)",
        "INSERT INTO `{}` VALUES (1, 0, 0), (2, 1, 1), (3, 2, 2), (4, 3, 1), (5, 4, 1), (6, NULL, 0)",
    ),
    "ENUM error value in each wide character set": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, a ENUM('0000', '') CHARSET ucs2, b ENUM('0', '00') CHARSET utf16le,"
        " c ENUM('0000', '') CHARSET utf32, d ENUM('x', '') CHARSET utf32 COLLATE utf32_unicode_ci)",
        "INSERT INTO `{}` VALUES (1, 0, 0, 0, 0), (2, 1, 1, 1, 1), (3, 2, 2, 2, 2)",
    ),
    "ENUM error value and labels whose bytes are ASCII zeros": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, a ENUM('\u3030\u3030', 'x') CHARSET ucs2,"
        " b ENUM('\u3030', '\u3030\u3030') CHARSET utf16, c ENUM('\u3030\u3030', '\u3030') CHARSET utf16le)",
        "INSERT INTO `{}` VALUES (1, 0, 0, 0), (2, 1, 1, 1), (3, 2, 2, 2)",
    ),
    "ENUM error value and labels that the collation equates with zero": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, a ENUM('\uff10', '\uff11'), b ENUM('\u0660', '\u2070\u2080'))",
        "INSERT INTO `{}` VALUES (1, 0, 0), (2, 1, 1), (3, 2, 2)",
    ),
    "SET with an empty label and non-ASCII labels": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, s SET('ü', '', '漢'), e ENUM('漢')) CHARACTER SET gbk",
        "INSERT INTO `{}` VALUES (1, 4, 1), (2, 6, 0), (3, 0, NULL)",
    ),
    "SET with an empty label, alone and combined": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, s SET('a', '', '2', '4'), u SET('', 'a', 'b') CHARACTER SET utf32)",
        "INSERT INTO `{}` VALUES (1, 0, 0), (2, 2, 1), (3, 4, 2), (4, 3, 3), (5, 15, 7), (6, NULL, NULL)",
    ),
    "FLOAT whose largest value rounds out of range": (
        "CREATE TABLE `{}` (id INT PRIMARY KEY, f FLOAT(9,3), d DOUBLE(20,4))",
        "INSERT INTO `{}` VALUES (1, 999999.999, 9999999999999999.9999), (2, -999999.999, -9999999999999999.9999)",
    ),
    "invalid dates as a key": (
        "CREATE TABLE `{}` (at DATETIME PRIMARY KEY)",
        "INSERT INTO `{}` VALUES ('2026-02-31 12:30:00'), ('0000-00-00 00:00:00'), ('2026-00-01 00:00:00'),"
        " ('2026-02-31 12:30:01'), ('2026-02-31 12:30:02'), ('2026-02-31 12:30:03'), ('2026-02-31 12:30:04')",
    ),
}
"""Tables that were not restored correctly in earlier runs of the randomized test."""


def table_state(connection: Any, number: int) -> list[Any]:
    query(connection, f"USE once{number}")
    return [query(connection, f"CHECKSUM TABLE `{number}`"), query(connection, f"SHOW CREATE TABLE `{number}`")]


@pytest.fixture(scope="module")
def regression_backup(connection: Any, bucket: Bucket) -> Iterator[tuple[S3Source, list[Any]]]:
    """A backup of the tables in `REGRESSIONS`, and the original state of each table.

    Each regression case has its own schema, which is dropped after the backup.
    """
    clear(connection)
    before = []
    for number, statements in enumerate(REGRESSIONS.values()):
        query(connection, f"CREATE SCHEMA once{number}")
        query(connection, f"USE once{number}")
        for statement in statements:
            query(connection, statement.format(number))
        before.append(table_state(connection, number))
    selection = Selection(exclude_users=("root", "repl"))
    manifest, _ = back_up(
        BackupJob(alone(STANDALONE), ROOT, bucket, "tiphys", selection, parallel=2, bytes_per_chunk=20)
    )
    clear(connection)
    yield S3Source(bucket, backup_prefix(manifest.name)), before
    clear(connection)


@pytest.mark.quick_cases("ENUM error value and labels that the collation equates with zero")
@pytest.mark.parametrize("name", REGRESSIONS)
def test_regression_table_round_trips(
    connection: Any, regression_backup: tuple[S3Source, list[Any]], name: str
) -> None:
    source, before = regression_backup
    number = list(REGRESSIONS).index(name)
    restore_from(source, Target(STANDALONE, ROOT), name="once", only=[f"once{number}"])
    assert table_state(connection, number) == before[number] and before[number][0][0][1]


def test_enum_value_that_the_server_cannot_show_fails_the_backup(connection: Any, bucket: Bucket) -> None:
    clear(connection)
    query(connection, "CREATE SCHEMA labels")
    query(connection, "CREATE TABLE labels.t (id INT PRIMARY KEY, e ENUM('why?', '😀'), s SET('?'))")
    query(connection, "INSERT INTO labels.t VALUES (1, 'why?', '?')")
    round_trip(connection, bucket, chunk=64_000_000, parallel=1)
    assert query(connection, "SELECT * FROM labels.t") == [(1, "why?", {"?"})]
    query(connection, "DROP TABLE labels.t")
    query(connection, "CREATE TABLE labels.t (id INT PRIMARY KEY, e ENUM('why?', '😀'))")
    query(connection, "INSERT INTO labels.t VALUES (1, '😀')")
    wait_for_a_free_name()
    with pytest.raises(StepError, match=r"Column `e` of labels.t has an ENUM or SET value .* exclude=labels.t"):
        round_trip(connection, bucket, chunk=64_000_000, parallel=1)
    assert not [key for key in bucket.keys("backups/") if key.endswith("tiphys.json")]
