"""Tests of restoring unusual schemas and accounts. Each object is either restored or reported as missing."""

import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from steps.backups.comparison.definitions import compare_definitions
from steps.backups.comparison.inventory import compare_accounts
from steps.backups.dump_format.histograms import read_histograms
from steps.backups.dump_format.layout import Histogram, backup_prefix
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import FolderSource, S3Source, Source, read_all
from steps.backups.loading.missing import read_missing
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import RestoreOutputs, restore_from
from steps.clients.mysql.connection import query, quoted, session
from steps.clients.s3.bucket import Bucket
from steps.core.errors import StepError
from steps.runbooks.backup.job import BackupJob, back_up
from tests.help.backups.recovery import SECOND_ADDRESS
from tests.help.backups.server import alone
from tests.help.mysql.group import ROOT, Server

ADDRESS = SECOND_ADDRESS


@pytest.fixture
def connection(standalone: Server) -> Iterator[Any]:
    """A connection to an empty server. Schemas, accounts and settings are reset after the test."""
    with session(ADDRESS, 3306, ROOT, read_timeout=120) as opened:
        yield opened
        clear(opened)


def clear(connection: Any) -> None:
    query(connection, "SET SESSION foreign_key_checks = 0")
    system = "('mysql', 'sys', 'information_schema', 'performance_schema')"
    for (schema,) in query(
        connection, f"SELECT schema_name FROM information_schema.schemata WHERE schema_name NOT IN {system}"
    ):
        query(connection, f"DROP SCHEMA {quoted(schema)}")
    ours = "user NOT LIKE 'mysql.%' AND user NOT IN ('root', 'repl')"
    for user, host in query(connection, f"SELECT user, host FROM mysql.user WHERE {ours}"):
        query(connection, f"DROP USER {quoted(user)}@{quoted(host)}")
    query(connection, "SET PERSIST partial_revokes = OFF")


def backed_up(connection: Any, bucket: Bucket, statements: Sequence[str], exclude: tuple[str, ...] = ()) -> S3Source:
    for statement in statements:
        query(connection, statement)
    selection = Selection(exclude=exclude, exclude_users=("root", "repl"))
    # Use a unique cluster name, so that two backups taken in the same second get different names.
    topology = alone(ADDRESS, f"c{uuid.uuid4().hex[:8]}")
    name = back_up(BackupJob(topology, ROOT, bucket, "tiphys", selection, parallel=2))[0].name
    clear(connection)
    return S3Source(bucket, backup_prefix(name))


def restored(source: Source, **options: Any) -> RestoreOutputs:
    done = restore_from(source, Target(ADDRESS, ROOT), name="b", only=[], parallel=2, **options)
    if done.verdict == "complete":
        with session(ADDRESS, 3306, ROOT) as connection:
            plan = read_plan(source)
            assert compare_definitions(connection, plan) == {}
            assert compare_accounts(connection, plan, [ROOT.user]) == []
    return done


def grants(connection: Any, user: str) -> list[str]:
    return [str(row[0]) for row in query(connection, f"SHOW GRANTS FOR {user}")]


@pytest.mark.variation
def test_grants_on_objects_missing_from_backup_are_skipped(connection: Any, bucket: Bucket) -> None:
    source = backed_up(
        connection,
        bucket,
        (
            "CREATE SCHEMA shop",
            "CREATE SCHEMA logs",
            "CREATE TABLE shop.orders (id INT PRIMARY KEY)",
            "CREATE TABLE shop.report (id INT PRIMARY KEY)",
            "CREATE TABLE logs.audit (id INT PRIMARY KEY)",
            "CREATE USER app IDENTIFIED BY 'app-pass-1'",
            "GRANT SELECT ON shop.* TO app",
            "GRANT INSERT ON shop.report TO app",
            "GRANT INSERT ON logs.audit TO app",
            "GRANT UPDATE ON shop.orders TO app",
            "DROP TABLE shop.report",
        ),
        exclude=("logs.*", "logs"),
    )
    done = restored(source)
    assert (done.verdict, done.missing_objects) == ("complete", "")
    assert grants(connection, "app")[1:] == [
        "GRANT SELECT ON `shop`.* TO `app`@`%`",
        "GRANT UPDATE ON `shop`.`orders` TO `app`@`%`",
    ]


@pytest.mark.variation
def test_partial_revokes_are_restored(connection: Any, bucket: Bucket) -> None:
    source = backed_up(
        connection,
        bucket,
        (
            "CREATE SCHEMA payroll",
            "CREATE TABLE payroll.t (id INT PRIMARY KEY)",
            "SET GLOBAL partial_revokes = ON",
            "CREATE USER support IDENTIFIED BY 'support-pass-1'",
            "GRANT SELECT ON *.* TO support",
            "REVOKE SELECT ON payroll.* FROM support",
        ),
    )
    assert query(connection, "SELECT @@global.partial_revokes") == [(0,)]
    assert restored(source).verdict == "complete"
    assert grants(connection, "support") == [
        "GRANT SELECT ON *.* TO `support`@`%`",
        "REVOKE SELECT ON `payroll`.* FROM `support`@`%`",
    ]


def test_account_is_omitted_if_its_partial_revoke_cannot_be_restored(
    connection: Any, bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = backed_up(
        connection,
        bucket,
        (
            "CREATE SCHEMA payroll",
            "CREATE TABLE payroll.t (id INT PRIMARY KEY)",
            "SET GLOBAL partial_revokes = ON",
            "CREATE USER support",
            "GRANT SELECT ON *.* TO support",
            "REVOKE SELECT ON payroll.* FROM support",
            "CREATE USER app",
        ),
    )
    monkeypatch.setattr("steps.backups.loading.grants.allow_partial_revokes", lambda target: None)
    done = restored(source)
    assert (done.verdict, done.missing_objects) == ("incomplete", "account 'support'@'%'")
    assert query(connection, "SELECT user FROM mysql.user WHERE user IN ('support', 'app')") == [("app",)]


@pytest.mark.variation
def test_tables_created_with_lenient_settings_are_restored(connection: Any, bucket: Bucket) -> None:
    columns = ", ".join(f"c{number:03} VARCHAR(60)" for number in range(200))
    statements = (
        "SET SESSION restrict_fk_on_non_standard_key = OFF, innodb_strict_mode = OFF",
        "CREATE SCHEMA shop",
        "CREATE TABLE shop.price (list INT, item INT, PRIMARY KEY (list, item))",
        "CREATE TABLE shop.offer (id INT PRIMARY KEY, list INT, FOREIGN KEY (list) REFERENCES shop.price (list))",
        f"CREATE TABLE shop.form (id INT PRIMARY KEY, {columns}) CHARACTER SET utf8mb4",
        "INSERT INTO shop.price VALUES (1, 1), (1, 2)",
        "INSERT INTO shop.offer VALUES (1, 1)",
        "INSERT INTO shop.form (id, c199) VALUES (1, 'x')",
    )
    assert restored(backed_up(connection, bucket, statements)).verdict == "complete"
    assert query(connection, "SELECT id, c199 FROM shop.form") == [(1, "x")]
    referenced = "SELECT referenced_table_name FROM information_schema.referential_constraints"
    assert query(connection, referenced) == [("price",)]


@pytest.mark.variation
def test_warnings_from_generated_columns_do_not_fail_the_load(connection: Any, bucket: Bucket) -> None:
    """An indexed virtual column casts text to a number, which causes warnings for rows that predate the column."""
    statements = (
        "CREATE SCHEMA shop",
        "USE shop",
        "SET SESSION sql_mode = ''",
        "CREATE TABLE product (id INT PRIMARY KEY, size VARCHAR(20))",
        "INSERT INTO product VALUES (1, '12 cm'), (2, ''), (3, '7')",
        "ALTER TABLE product ADD n INT AS (CAST(size AS UNSIGNED)) VIRTUAL, ADD s CHAR(1) AS (size) STORED,"
        " ADD KEY wide ((CAST(size AS SIGNED)))",
        "SET SESSION sql_mode = DEFAULT",
    )
    assert restored(backed_up(connection, bucket, statements)).verdict == "complete"
    assert query(connection, "SELECT * FROM shop.product") == [(1, "12 cm", 12, "1"), (2, "", 0, ""), (3, "7", 7, "7")]


def test_truncated_value_is_detected_among_expression_warnings(connection: Any, bucket: Bucket, tmp_path: Path) -> None:
    statements = (
        "CREATE SCHEMA shop",
        "CREATE TABLE shop.product (id INT PRIMARY KEY, size VARCHAR(20), n INT AS (CAST(size AS UNSIGNED)) VIRTUAL)",
        "INSERT IGNORE INTO shop.product (id, size) VALUES (1, '12 cm'), (2, 'x'), (3, '7 inches')",
    )
    intact = backed_up(connection, bucket, statements)
    done = restored(edited(intact, tmp_path, "shop@product.sql", "varchar(20)", "varchar(6)"))
    assert done.missing_objects == "rows shop.product"


@pytest.mark.parametrize(("old", "new"), [("`id` > 0", "`id` > 1"), ("KEY `n`", "UNIQUE KEY `n`")])
def test_row_skipped_by_a_constraint_is_reported(
    connection: Any, bucket: Bucket, tmp_path: Path, old: str, new: str
) -> None:
    statements = (
        "CREATE SCHEMA shop",
        "CREATE TABLE shop.t (id INT PRIMARY KEY CHECK (id > 0), n INT, KEY (n))",
        "INSERT INTO shop.t VALUES (1, 1), (2, 1)",
    )
    source = edited(backed_up(connection, bucket, statements), tmp_path, "shop@t.sql", old, new)
    assert restored(source).missing_objects == "rows shop.t"


def test_restoring_table_with_trigger_keeps_schema_collation(connection: Any, bucket: Bucket) -> None:
    statements = (
        "CREATE SCHEMA shop COLLATE latin1_bin",
        "CREATE TABLE shop.t (id INT PRIMARY KEY)",
        "CREATE TRIGGER shop.noted BEFORE INSERT ON shop.t FOR EACH ROW SET @a = 1",
        "ALTER SCHEMA shop COLLATE ascii_bin",
    )
    source = backed_up(connection, bucket, statements)
    query(connection, "CREATE SCHEMA shop COLLATE utf8mb4_bin")
    restore_from(source, Target(ADDRESS, ROOT), name="b", only=[], tables=[("shop", "t")])
    assert "utf8mb4_bin" in query(connection, "SHOW CREATE SCHEMA shop")[0][1]


@pytest.mark.variation
def test_keyless_tables_are_restored_if_empty_or_with_invisible_key(connection: Any, bucket: Bucket) -> None:
    statements = (
        "CREATE SCHEMA lib",
        "CREATE TABLE lib.message_queue (message_id INT NOT NULL AUTO_INCREMENT, content TEXT, KEY (message_id))",
        "CREATE TABLE lib.book (id INT PRIMARY KEY, title VARCHAR(40))",
        "INSERT INTO lib.book VALUES (1, 'one')",
    )
    empty = backed_up(connection, bucket, statements)
    assert restored(empty).verdict == "complete", "Group Replication accepts empty tables without a key"
    clear(connection)
    full = backed_up(connection, bucket, (*statements, "INSERT INTO lib.message_queue (content) VALUES ('a'), ('b')"))
    with pytest.raises(StepError, match=r"lib.message_queue.*invisible-key=true"):
        restored(full)
    assert restored(full, invisible_key=True).verdict == "complete"
    assert query(connection, "SELECT * FROM lib.message_queue") == [(1, "a"), (2, "b")]
    for content in "cd":
        query(connection, "INSERT INTO lib.message_queue VALUES (NULL, %s)", [content])
    assert query(connection, "SELECT * FROM lib.message_queue WHERE message_id > 2") == [(3, "c"), (4, "d")]


def test_tables_are_restored_without_their_tablespaces(connection: Any, bucket: Bucket) -> None:
    statements = (
        "CREATE SCHEMA shop",
        "CREATE TABLESPACE fast ADD DATAFILE 'fast.ibd'",
        "CREATE TABLE shop.t (id INT PRIMARY KEY) TABLESPACE fast COMMENT 'TABLESPACE `fast`'",
        "INSERT INTO shop.t VALUES (1)",
    )
    source = backed_up(connection, bucket, statements)
    query(connection, "DROP TABLESPACE fast")
    assert restored(source).verdict == "complete"
    assert "COMMENT='TABLESPACE `fast`'" in query(connection, "SHOW CREATE TABLE shop.t")[0][1]


@pytest.mark.variation
@pytest.mark.parametrize(
    "body",
    [
        "BEGIN # don't\n SELECT 1; END",
        "BEGIN SELECT 1--1; -- it's\n END -- last's",
        "BEGIN /* ;; ' */ SELECT /*+ NO_ICP(t) */ 1; END",
        "BEGIN /*!99999 it's for a later release */ SELECT 1; END",
        "BEGIN /*! SELECT 'a;;' */; END",
        "BEGIN --\n SELECT 1; END",
        "BEGIN SELECT 1; END /* DELIMITER */ # ;;",
    ],
)
def test_unusual_comments_in_routines_are_preserved(connection: Any, bucket: Bucket, body: str) -> None:
    for statement in ("CREATE SCHEMA shop", "USE shop", f"CREATE PROCEDURE odd() {body}"):
        query(connection, statement)
    routines = "SELECT routine_definition FROM information_schema.routines WHERE routine_schema = 'shop'"
    before = query(connection, routines)
    done = restored(backed_up(connection, bucket, ()))
    assert (done.verdict, done.missing_objects) == ("complete", "")
    assert query(connection, routines) == before


def test_rejected_objects_are_reported_and_the_rest_is_restored(
    connection: Any, bucket: Bucket, tmp_path: Path
) -> None:
    statements = (
        "CREATE SCHEMA shop",
        "USE shop",
        "CREATE TABLE orders (id INT PRIMARY KEY, n INT)",
        "CREATE TABLE odd (id INT PRIMARY KEY)",
        "INSERT INTO orders VALUES (1, 1), (2, 2)",
        "CREATE VIEW totals AS SELECT SUM(n) AS n FROM orders",
        "CREATE VIEW odd_ones AS SELECT id FROM odd",
        "CREATE PROCEDURE fine() SELECT 1",
        "CREATE TRIGGER counted BEFORE INSERT ON orders FOR EACH ROW SET NEW.n = 7",
    )
    source = edited(backed_up(connection, bucket, statements), tmp_path, "shop@odd.sql", "`id` int", "`id` geometry")
    done = restored(source, workflow="restore-1")
    assert done.verdict == "incomplete"
    assert done.missing_objects == "table shop.odd, view shop.odd_ones"
    assert query(connection, "SELECT n FROM shop.totals") == [(3,)]
    tables = "SELECT table_name FROM information_schema.tables WHERE table_schema = 'shop' ORDER BY 1"
    assert [row[0] for row in query(connection, tables)] == ["orders", "totals"]
    routines = "SELECT routine_name FROM information_schema.routines WHERE routine_schema = 'shop'"
    assert query(connection, routines) == [("fine",)]
    (restore_id,) = query(connection, "SELECT id FROM tiphys.restores")[0]
    assert "odd" in next(each.reason for each in read_missing(connection, restore_id) if each.kind == "view")
    assert restored(source, workflow="restore-1").missing_objects == done.missing_objects, (
        "a retry must report the same objects"
    )


def test_incomplete_restore_replaces_nothing_unless_accepted(connection: Any, bucket: Bucket, tmp_path: Path) -> None:
    statements = (
        "CREATE SCHEMA shop",
        "CREATE TABLE shop.orders (id INT PRIMARY KEY)",
        "CREATE VIEW shop.all_orders AS SELECT id FROM shop.orders",
    )
    intact = backed_up(connection, bucket, statements)
    source = edited(intact, tmp_path, "shop@all_orders.sql", "`id` AS `id`", "no_such_function() AS `id`")
    for statement in (*statements, "INSERT INTO shop.orders VALUES (5)"):
        query(connection, statement)
    with pytest.raises(StepError, match=r"view shop.all_orders.*no_such_function.*Nothing was replaced"):
        restored(source, replace=True)
    assert query(connection, "SELECT id FROM shop.all_orders") == [(5,)]
    done = restored(source, replace=True, accept_missing=True)
    assert (done.verdict, done.missing_objects) == ("incomplete", "view shop.all_orders")
    assert query(connection, f"SELECT id FROM {quoted(done.aside)}.orders") == [(5,)]


@pytest.mark.variation
def test_histograms_are_restored(
    connection: Any, bucket: Bucket, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    statements = (
        "CREATE SCHEMA s",
        "CREATE TABLE s.t (id INT PRIMARY KEY, a INT, b VARCHAR(9), `c'` INT, d INT)",
        "INSERT INTO s.t VALUES (1, 1, 'x', 1, 1), (2, 5, 'y', 1, 1)",
        "ANALYZE TABLE s.t UPDATE HISTOGRAM ON a, b, d WITH 16 BUCKETS",
        "ANALYZE TABLE s.t UPDATE HISTOGRAM ON `c'` WITH 7 BUCKETS AUTO UPDATE",
    )
    source = backed_up(connection, bucket, statements)
    assert restored(source).verdict == "complete"
    expected = [Histogram("a", 16), Histogram("b", 16), Histogram("c'", 7, auto_update=True), Histogram("d", 16)]
    assert read_histograms(connection) == {("s", "t"): expected}
    assert "histograms-not-replicated" not in capsys.readouterr().err
    clear(connection)
    done = restored(edited(source, tmp_path, "s@t.json", '"column": "d"', '"column": "id"'))
    assert (done.verdict, done.missing_objects) == ("incomplete", "histogram s.t: `id`")
    assert read_histograms(connection) == {("s", "t"): expected[:3]}


@pytest.mark.variation
def test_stored_column_is_computed_in_the_original_time_zone(connection: Any, bucket: Bucket, tmp_path: Path) -> None:
    days = "SELECT id, CAST(day AS CHAR), CAST(at AS CHAR) FROM sales.sale ORDER BY id"
    statements = (
        "CREATE SCHEMA sales",
        "SET time_zone = '+02:00', sql_mode = 'ALLOW_INVALID_DATES'",
        "CREATE TABLE sales.sale (id INT PRIMARY KEY, at TIMESTAMP, day DATE AS (DATE(at)) STORED, KEY (day))",
        "INSERT INTO sales.sale (id, at) VALUES (1, '2026-03-02 00:30:00'), (2, '2026-03-02 12:00:00'), (3, NULL),"
        " (4, '2026-03-03 01:59:59'), (5, 0)",
        "SET time_zone = '+00:00'",
    )
    source = backed_up(connection, bucket, statements)
    assert restored(source).verdict == "complete"
    expected = [
        (1, "2026-03-02", "2026-03-01 22:30:00"),
        (2, "2026-03-02", "2026-03-02 10:00:00"),
        (3, None, None),
        (4, "2026-03-03", "2026-03-02 23:59:59"),
        (5, "0000-00-00", "0000-00-00 00:00:00"),
    ]
    assert query(connection, days) == expected
    clear(connection)
    done = restored(edited(source, tmp_path, "sales@sale.json", "+02:00", "Nowhere/At_all"))
    assert (done.verdict, done.missing_objects) == ("incomplete", "column sales.sale: `day`")
    assert query(connection, days)[0] == (1, "2026-03-01", "2026-03-01 22:30:00")


def test_stored_column_from_several_time_zones_is_reported(connection: Any, bucket: Bucket) -> None:
    statements = (
        "CREATE SCHEMA sales",
        "CREATE TABLE sales.sale (id INT PRIMARY KEY, at TIMESTAMP, hour INT AS (HOUR(at)) STORED,"
        " day DATE AS (at) STORED)",
        "SET time_zone = '+02:00'",
        "INSERT INTO sales.sale (id, at) VALUES (1, '2026-03-02 12:00:00')",
        "SET time_zone = '+03:00'",
        "INSERT INTO sales.sale (id, at) VALUES (2, '2026-03-02 12:00:00')",
    )
    done = restored(backed_up(connection, bucket, statements))
    assert (done.verdict, done.missing_objects) == ("incomplete", "column sales.sale: `hour`")


def edited(source: S3Source, folder: Path, file: str, old: str, new: str) -> FolderSource:
    """Copy a dump and edit one file. The manifest is removed, because its checksums would reveal the edit."""
    for name in source.files():
        (folder / name).write_bytes(read_all(source, name))
    (folder / "tiphys.json").unlink()
    text = (folder / file).read_text()
    assert old in text
    (folder / file).write_text(text.replace(old, new))
    return FolderSource(folder)


@pytest.mark.variation
def test_log_and_error_omit_the_values_of_rejected_rows(
    connection: Any, bucket: Bucket, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    statements = (
        "CREATE SCHEMA shop",
        "CREATE TABLE shop.t (id INT PRIMARY KEY, v VARCHAR(40))",
        "INSERT INTO shop.t VALUES (1, 'it''s private'), (2, 'private'' for private')",
    )
    source = edited(backed_up(connection, bucket, statements), tmp_path, "shop@t.sql", "varchar(40)", "int")
    assert restored(source).verdict == "incomplete"
    log = capsys.readouterr().err
    assert "Incorrect integer value: '...' for column 'v' at row 1" in log and "private" not in log
    assert "it's private" in query(connection, "SELECT reason FROM tiphys.restore_missing")[0][0]
    with pytest.raises(StepError, match="Incorrect integer value") as refused:
        restore_from(source, Target(ADDRESS, ROOT), name="c", only=[], parallel=2, replace=True)
    assert "private" not in str(refused.value) + capsys.readouterr().err
