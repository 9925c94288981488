"""Tests of what clients see during the load, at the swap, and after a killed restore with `replace=true`."""

import itertools
import json
import re
from collections.abc import Iterator
from contextlib import closing
from typing import Any

import mysql.connector
import pytest

from steps.backups.dump_format.source import FolderSource
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import RestoreOutputs, restore_from
from steps.backups.swap import old_snapshots, short_locks
from steps.clients.mysql.connection import query, session
from steps.clients.s3.bucket import Bucket
from steps.core.errors import Refused, StepError, Temporary
from tests.help.backups.recovery import SECOND_ADDRESS
from tests.help.mysql.group import ROOT, Server
from tests.help.runbooks.replace import (
    Killed,
    at,
    backup_of,
    before_each_change,
    definitions,
    die,
    drop_schemas,
    leftovers,
    run,
    user_schemas,
)

ADDRESS = SECOND_ADDRESS
LONG = "é" * 4 + "x" * 60
SHOP = (
    "CREATE SCHEMA shop",
    "USE shop",
    "CREATE TABLE customer (id INT PRIMARY KEY)",
    "CREATE TABLE audit (id INT AUTO_INCREMENT PRIMARY KEY, order_id INT, what VARCHAR(20))",
    "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, total INT, customer INT, parent INT,"
    " CONSTRAINT buyer FOREIGN KEY (customer) REFERENCES customer (id), FOREIGN KEY (parent) REFERENCES orders (id),"
    " CONSTRAINT positive CHECK (total > 0), CHECK (total < 1000))",
    "INSERT INTO customer VALUES (1), (2)",
    "INSERT INTO orders (total, customer) VALUES (1, 1), (2, 1), (3, 2)",
    "CREATE DEFINER = auditor TRIGGER second AFTER INSERT ON orders FOR EACH ROW"
    " INSERT INTO audit (order_id, what) VALUES (NEW.id, 'second')",
    "CREATE TRIGGER first AFTER INSERT ON orders FOR EACH ROW PRECEDES second"
    " BEGIN INSERT INTO audit (order_id, what) VALUES (NEW.id, 'first'); END",
    "CREATE VIEW totals AS SELECT id, total FROM orders",
    "CREATE FUNCTION twice(n INT) RETURNS INT DETERMINISTIC RETURN 2 * n",
    "CREATE EVENT yearly ON SCHEDULE EVERY 1 YEAR STARTS '2037-01-01' DO DELETE FROM audit",
)
ODD = (
    "CREATE SCHEMA odd COLLATE latin1_german1_ci",
    "USE odd",
    f"CREATE TABLE `{LONG}` (id INT AUTO_INCREMENT PRIMARY KEY, v TEXT COLLATE utf8mb4_bin)"
    " PARTITION BY HASH (id) PARTITIONS 3",
    f"INSERT INTO `{LONG}` (v) VALUES ('a'), ('b')",
    "SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'",
    f"""CREATE TRIGGER "{LONG}" BEFORE INSERT ON "{LONG}" FOR EACH ROW SET NEW."v" = CONCAT(NEW.v, '%s\\')""",
    "SET sql_mode = DEFAULT",
    "ALTER SCHEMA odd COLLATE utf8mb4_bin",
    "CREATE TABLE `a'``%s` (id INT PRIMARY KEY, o INT, CONSTRAINT `k``%s` FOREIGN KEY (o) REFERENCES shop.orders (id))",
    "CREATE TRIGGER `t'``%s` BEFORE INSERT ON `a'``%s` FOR EACH ROW SET NEW.o = 1 -- a comment",
    "CREATE TABLE odd (odd TINYINT AUTO_INCREMENT PRIMARY KEY)",
    "CREATE VIEW joined AS SELECT shop.twice(odd.odd) AS n FROM odd JOIN shop.totals ON id = odd.odd",
)
ORDERS = {"tables": [("shop", "orders")]}
SCOPES = pytest.mark.parametrize("scope", [ORDERS, {"only": ["shop"]}], ids=["table", "schema"])
SNAPSHOT = "START TRANSACTION WITH CONSISTENT SNAPSHOT"
DROP_TEMPORARY_TRIGGER = "^DROP TRIGGER `shop`.`tiphys_.*_trigger_"
LOAD, LOCK, SWAP = "^LOAD DATA", "^LOCK TABLES", "^RENAME TABLE .*_swapped"


@pytest.fixture(scope="module")
def source(standalone: Server, bucket: Bucket, tmp_path_factory: pytest.TempPathFactory) -> FolderSource:
    with closing(standalone.connect()) as db:
        run(db, ["CREATE USER auditor", "GRANT TRIGGER, SELECT, INSERT ON shop.* TO auditor", *SHOP, *ODD])
        return backup_of(ADDRESS, bucket, tmp_path_factory.mktemp("dump"))


@pytest.fixture
def db(source: FolderSource) -> Iterator[Any]:
    with session(ADDRESS, 3306, ROOT) as connection:
        create_shop_without_orders(connection)
        yield connection


def create_shop_without_orders(db: Any) -> None:
    drop_schemas(db)
    run(db, [*SHOP, "DELETE FROM orders"])


def restore(source: FolderSource, **options: Any) -> RestoreOutputs:
    options = {"name": "b", "only": [], "parallel": 1, "replace": True, "workflow": "repair", **options}
    return restore_from(source, Target(ADDRESS, ROOT), **options)


def ids(db: Any, table: str = "shop.orders") -> list[int]:
    return [row[0] for row in query(db, f"SELECT id FROM {table} ORDER BY id")]


def insert_order(db: Any) -> int:
    """Insert an order, check that each trigger ran once and in order, and return its id."""
    query(db, "INSERT INTO shop.orders (total, customer) VALUES (9, 1)")
    ((number,),) = query(db, "SELECT LAST_INSERT_ID()")
    fired = query(db, "SELECT what FROM shop.audit WHERE order_id = %s ORDER BY id", [number])
    assert fired == [("first",), ("second",)]
    return number


def assert_constraints_hold(db: Any) -> None:
    for values, errno in (("-1, 1, NULL", 3819), ("1000, 1, NULL", 3819), ("1, 7, NULL", 1452), ("1, 1, 999", 1452)):
        with pytest.raises(mysql.connector.Error) as refusal:
            query(db, f"INSERT INTO shop.orders (total, customer, parent) VALUES ({values})")
        assert refusal.value.errno == errno


def events(capsys: pytest.CaptureFixture[str], name: str) -> list[dict[str, Any]]:
    return [line for line in map(json.loads, capsys.readouterr().err.splitlines()) if line["event"] == name]


@pytest.mark.quick_cases("schema")
@SCOPES
@pytest.mark.slow
def test_rows_written_during_load_stay_in_old_table_and_are_reported(source, db, scope, capsys) -> None:
    expected = definitions(db, "shop")
    query(db, "INSERT INTO shop.orders VALUES (2, 22, 1, NULL)")
    with at(
        LOAD, lambda: [insert_order(db), insert_order(db), query(db, "BEGIN"), insert_order(db), query(db, "ROLLBACK")]
    ):
        done = restore(source, **scope)
    assert (ids(db), ids(db, f"{done.aside}.orders")) == ([1, 2, 3], [2, 4, 5])
    assert insert_order(db) == 7, "ID 6 was allocated too, although it was rolled back"
    assert f"{done.aside}.orders: 2 rows only in this table (`id` 4 to 5), 1 row with different values" in done.old_rows
    (logged,) = [each for each in events(capsys, "rows-only-in-old-table") if each["table"].endswith(".orders")]
    assert sorted(row[0] for row in query(db, logged["query"])) == [2, 4, 5]
    assert definitions(db, "shop") == expected and not leftovers(db)
    assert restore(source, **scope).old_rows == done.old_rows


def kill_and_repeat(source: FolderSource, db: Any, scope: dict[str, Any], pattern: str, occurrence: int = 1) -> bool:
    """Kill a restore, write to the table, and run the restore again.

    Return False if the restore finished before it could be killed.
    """
    expected = definitions(db, "shop")
    written = [insert_order(db)]
    try:
        with at(pattern, die, occurrence):
            restore(source, **scope)
        return False
    except Killed:
        pass
    assert ids(db) in (written, [1, 2, 3])
    assert ids(db, "shop.totals") == ids(db)
    swapped = ids(db) != written
    written.append(insert_order(db))
    assert_constraints_hold(db)
    done = restore(source, **scope)
    assert ids(db) == [1, 2, 3, *written[1:] * swapped]
    assert ids(db, f"{done.aside}.orders") == (written[:1] if swapped else written)
    assert written[0] < written[1] < insert_order(db)
    assert definitions(db, "shop") == expected and not leftovers(db)
    assert user_schemas(db) == {"shop", "tiphys", done.aside}
    return True


@pytest.mark.quick_cases("before a new trigger")
@pytest.mark.parametrize(
    "pattern",
    [SWAP, "^DROP TRIGGER `shop`.`second`", "TRIGGER `second` AFTER", DROP_TEMPORARY_TRIGGER],
    ids=["before the swap", "between old triggers", "before a new trigger", "before a temporary trigger is dropped"],
)
def test_after_a_kill_under_the_lock_triggers_and_constraints_hold(source, db, pattern) -> None:
    assert kill_and_repeat(source, db, ORDERS, pattern)


@pytest.mark.soak
@pytest.mark.timeout(1800)
@SCOPES
def test_after_a_kill_at_any_statement_the_table_is_old_or_new(source, db, scope) -> None:
    for statement in itertools.count(1):
        create_shop_without_orders(db)
        if not kill_and_repeat(source, db, scope, "", statement):
            break
    print(f"killed at each of {statement - 1} statements")
    assert statement > 50


@pytest.mark.soak
@pytest.mark.timeout(1800)
def test_a_kill_at_any_statement_of_a_discard_leaves_the_old_table(source, db) -> None:
    expected = definitions(db, "shop")
    for statement in itertools.count(1):
        create_shop_without_orders(db)
        with pytest.raises(Killed), at(SWAP, die):
            restore(source, **ORDERS)
        with pytest.raises(Killed), at("", die, statement):
            restore(source, only=["shop"])
        assert_constraints_hold(db)
        assert ids(db) == [] and insert_order(db)
        discarded = definitions(db, "shop") == expected and not leftovers(db)
        restore(source, **ORDERS)
        assert ids(db) == [1, 2, 3] and definitions(db, "shop") == expected and not leftovers(db)
        if discarded:
            break
    assert statement > 5


def test_failure_just_before_the_swap_changes_nothing(source, db) -> None:
    expected = definitions(db, "shop")

    def fail() -> None:
        raise StepError("No luck.")

    with pytest.raises(StepError, match=r"No luck\. Nothing was replaced"), at(SWAP, fail):
        restore(source, **ORDERS)
    assert definitions(db, "shop") == expected and not leftovers(db)
    assert user_schemas(db) == {"shop", "tiphys"} and ids(db) == []


@pytest.mark.variation
def test_another_restore_discards_an_unswapped_one_but_not_a_swapped_one(source, db) -> None:
    with pytest.raises(Killed), at(LOAD, die):
        restore(source, only=["shop"])
    with pytest.raises(Refused, match="already has shop"):
        restore(source, only=["shop"], replace=False)
    with pytest.raises(Killed), at("^DROP TRIGGER `shop`.`first`", die):
        restore(source, **ORDERS)
    with pytest.raises(Refused, match=r"has replaced shop\.orders but is not finished"):
        restore(source, only=["shop"])
    restore(source, **ORDERS)
    assert ids(db) == [1, 2, 3] and not leftovers(db)


@pytest.mark.variation
def test_a_restore_finishes_if_the_empty_schema_for_old_tables_was_dropped(source, db) -> None:
    with pytest.raises(Killed), at("^DROP TRIGGER `shop`.`first`", die):
        restore(source, **ORDERS)
    (schema,) = (name for name in user_schemas(db) if "__before_" in name)
    query(db, f"DROP SCHEMA {schema}")
    assert restore(source, **ORDERS).aside == schema and not leftovers(db)


@pytest.mark.variation
def test_accounts_of_a_discarded_restore_get_their_grants_from_the_next(source, db) -> None:
    grants = query(db, "SHOW GRANTS FOR auditor")
    query(db, "DROP USER auditor")
    with pytest.raises(Killed), at(LOAD, die):
        restore(source)
    restore(source, invisible_key=True)
    assert query(db, "SHOW GRANTS FOR auditor") == grants


@pytest.mark.variation
def test_snapshot_from_before_swap_cannot_bypass_temporary_trigger(standalone, source, db) -> None:
    with closing(standalone.connect()) as client:
        with pytest.raises(Killed), at(LOCK, lambda: query(client, SNAPSHOT)), at(DROP_TEMPORARY_TRIGGER, die):
            restore(source, **ORDERS)
        with pytest.raises(mysql.connector.Error, match="1412"):
            insert_order(client)
        query(client, "ROLLBACK")
        assert insert_order(client)


def test_a_snapshot_from_the_load_gets_an_error_instead_of_an_empty_table(standalone, source, db, monkeypatch) -> None:
    monkeypatch.setattr(old_snapshots, "MIN_WAIT_SECONDS", 0)
    with closing(standalone.connect()) as client:
        with at(LOAD, lambda: query(client, SNAPSHOT)):
            restore(source, **ORDERS)
        with pytest.raises(mysql.connector.Error, match="1412"):
            ids(client)
    assert insert_order(db) == 4


@pytest.mark.variation
def test_a_long_transaction_delays_the_swap_and_is_named(standalone, source, db, monkeypatch) -> None:
    expected = definitions(db, "shop")
    monkeypatch.setattr(short_locks, "PATIENCE_SECONDS", 0)
    with closing(standalone.connect()) as client:
        message = rf"{client.connection_id} \(root\).*discards their uncommitted changes"
        with pytest.raises(Temporary, match=message), at(LOCK, lambda: [query(client, "BEGIN"), insert_order(client)]):
            restore(source, **ORDERS)
        assert definitions(db, "shop") == expected and insert_order(db) == 5
        monkeypatch.undo()
        with at(LOCK, lambda: query(client, "COMMIT"), occurrence=2):
            done = restore(source, **ORDERS)
    assert ids(db, f"{done.aside}.orders") == [4, 5] and insert_order(db) == 6


@pytest.mark.variation
def test_a_trigger_created_just_before_the_lock_is_recorded(source, db) -> None:
    expected = definitions(db, "shop")
    with at(LOCK, lambda: query(db, "CREATE TRIGGER shop.late BEFORE INSERT ON shop.orders FOR EACH ROW DO 1")):
        restore(source, **ORDERS)
    assert definitions(db, "shop") == expected
    assert query(db, "SELECT back LIKE '%DO 1%' FROM tiphys.restore_aside WHERE name = 'late'") == [(1,)]


@pytest.mark.variation
def test_staged_rows_do_not_restrict_a_parent_and_orphans_are_reported(source, db, capsys) -> None:
    with at(LOCK, lambda: query(db, "DELETE FROM shop.customer WHERE id = 2")):
        restore(source, **ORDERS)
    (logged,) = events(capsys, "rows-without-parent")
    assert (logged["key"], logged["rows"], query(db, logged["query"])) == ("buyer", 1, [(3, 3, 2, None)])


def test_a_dropped_parent_table_is_restored_under_its_children(source, db) -> None:
    expected = definitions(db, "shop")
    run(db, ["SET foreign_key_checks = 0", "DROP TABLE shop.customer", "SET foreign_key_checks = 1"])
    assert restore(source, tables=[("shop", "customer")]).aside == ""
    assert definitions(db, "shop") == expected and insert_order(db)


def test_names_used_by_another_table_are_refused(source, db) -> None:
    run(db, ["RENAME TABLE orders TO kept", "CREATE TABLE orders (id INT PRIMARY KEY)"])
    expected = definitions(db, "shop")
    with pytest.raises(Refused, match=r"check positive of shop.kept, foreign key buyer of shop.kept, trigger first"):
        restore(source, **ORDERS)
    assert definitions(db, "shop") == expected and not leftovers(db)


def test_auto_increment_too_large_for_restored_column_is_refused(source, db) -> None:
    run(db, ["CREATE SCHEMA odd", "CREATE TABLE odd.odd (odd INT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 128"])
    with pytest.raises(Refused, match=r"odd.odd is 128, but the backup's column is tinyint.*Nothing was replaced"):
        restore(source, tables=[("odd", "odd")])


@pytest.mark.variation
def test_unusual_names_modes_and_collations_survive_the_swap(source, db) -> None:
    run(db, ODD)
    expected = definitions(db, "shop", "odd")
    run(db, [f"INSERT INTO odd.`{LONG}` VALUES (40, 'c')", "ALTER SCHEMA odd COLLATE ascii_bin"])
    # Replace a table with a view and a view with a table, keeping the names. This also breaks the view `joined`.
    run(db, ["DROP TABLE odd.odd", "CREATE VIEW odd.odd AS SELECT 1 AS one", "DROP FUNCTION shop.twice"])
    run(db, ["DROP VIEW shop.totals", "CREATE TABLE shop.totals (id INT PRIMARY KEY)", "CREATE PROCEDURE p() DO 1"])
    query(db, "CREATE TABLE odd.legacy (id INT PRIMARY KEY) ENGINE = MyISAM")
    assert restore(source).verdict == "complete"
    assert definitions(db, "shop", "odd") == expected and not leftovers(db)
    query(db, f"INSERT INTO odd.`{LONG}` (v) VALUES ('d')")
    assert query(db, f"SELECT * FROM odd.`{LONG}` ORDER BY id") == [(1, "a"), (2, "b"), (41, "d%s\\")]


@pytest.mark.variation
def test_views_and_unchanged_routines_of_a_replaced_schema_are_never_dropped(source, db) -> None:
    sent: list[str] = []
    with before_each_change(sent.append):
        restore(source, only=["shop"])
    later = sent[sent.index("UNLOCK TABLES") :]
    assert any("CREATE OR REPLACE" in sql for sql in later)
    assert not [sql for sql in later if re.match(r"(/\*!\d+ )?DROP (VIEW|FUNCTION)", sql)]
