"""Tests of single-table restores and `replace=true` on one server. Old tables are kept, even after a failure."""

import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from steps.backups.dump_format.coverage import COMPLETE
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import FolderSource
from steps.backups.loading import objects as load_objects
from steps.backups.loading import rows as load_rows
from steps.backups.loading import state as restore_state
from steps.backups.loading.chunk_stream import DamagedChunk
from steps.backups.loading.rows import Target
from steps.backups.restoring import load as load_run
from steps.backups.swap import displaced_tables
from steps.clients.mysql.connection import query, session
from steps.cluster.destruction import gate
from steps.cluster.state.restores.scope import Scope, read_existing_objects
from steps.cluster.state.restores.state import ROLLED_BACK
from steps.core.errors import BadParameters, Refused, StepError
from tests.help.backups.sample_dump import SAMPLE_DUMP, SUMS, flip, restore, sums, with_library, with_manifest
from tests.help.backups.sample_dump import dump as dump  # Imported as a pytest fixture.
from tests.help.killing import Killed
from tests.help.mysql.features import has_feature, if_feature, require_feature
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.runbooks.replace import die_at
from tests.help.suite.selection import soak_but

CODE, ORDERS, CUSTOMER = ("shop", "code"), ("shop", "orders"), ("shop", "customer")


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    with session(MEMBER, 3306, ROOT) as opened:
        query(opened, "SET foreign_key_checks=0")
        system = ("mysql", "sys", "information_schema", "performance_schema")
        for row in query(opened, "SHOW DATABASES"):
            if row[0] not in system:
                query(opened, f"DROP SCHEMA `{row[0]}`")
        query(opened, "DROP USER IF EXISTS shopper")
        query(opened, "SET foreign_key_checks=1")
        yield opened


def names(connection: Any, sql: str) -> set[str]:
    return {str(row[0]) for row in query(connection, sql)}


def shop_state(connection: Any) -> dict[str, Any]:
    """Return all definitions and checksums in the schema `shop`."""
    found: dict[str, Any] = {}
    for name, kind in query(connection, "SHOW FULL TABLES IN shop"):
        found[name] = query(connection, f"SHOW CREATE TABLE shop.`{name}`")[0][1]
        if kind == "BASE TABLE":
            found[f"{name} rows"] = sums(connection, f"shop.`{name}`")
    for kind in ("FUNCTION", "PROCEDURE"):
        for row in query(connection, f"SHOW {kind} STATUS WHERE db = 'shop'"):
            found[row[1]] = query(connection, f"SHOW CREATE {kind} shop.`{row[1]}`")[0][:5]
    if has_feature("libraries"):
        for row in query(connection, "SHOW LIBRARY STATUS WHERE db = 'shop'"):
            found[row[1]] = query(connection, f"SHOW CREATE LIBRARY shop.`{row[1]}`")[0]
    for row in query(connection, "SHOW EVENTS IN shop"):
        found[row[1]] = query(connection, f"SHOW CREATE EVENT shop.`{row[1]}`")[0][:4]
    for row in query(connection, "SHOW TRIGGERS IN shop"):
        found[row[0]] = query(connection, f"SHOW CREATE TRIGGER shop.`{row[0]}`")[0][:5]
    found["schema"] = query(connection, "SHOW CREATE DATABASE shop")[0]
    return found


def restore_and_modify(connection: Any) -> dict[str, Any]:
    """Restore the sample dump, change it as clients would, and return the resulting state."""
    restore()
    for statement in (
        "USE shop",
        "DELETE FROM orders WHERE no < 3",
        "UPDATE customer SET name = CONCAT('x', name) WHERE id < 100",
        "DELETE FROM code",
        "CREATE TABLE extra (id INT PRIMARY KEY, c INT UNSIGNED, FOREIGN KEY (c) REFERENCES customer (id))",
        "CREATE VIEW a_first AS SELECT * FROM z_last",
        *if_feature(
            "libraries",
            "CREATE LIBRARY sums LANGUAGE JAVASCRIPT AS $$ // don't\n export function add(a, b) { return a + b } $$",
            "CREATE FUNCTION added(n INT) RETURNS INT DETERMINISTIC LANGUAGE JAVASCRIPT USING (sums)"
            " AS $$ return sums.add(n, 1) $$",
        ),
    ):
        if "a_first" in statement:
            query(connection, "CREATE VIEW z_last AS SELECT id FROM rich")
        query(connection, statement)
    query(connection, "ALTER DATABASE shop CHARACTER SET latin1")
    return shop_state(connection)


def begin_legacy_restore(connection: Any, folder: Path = SAMPLE_DUMP) -> None:
    """Record a started restore of `shop` as older Tiphys releases did.

    Those releases moved the existing tables aside before the load.
    """
    plan = read_plan(FolderSource(folder), ["shop"])
    restore_id = uuid.uuid4().hex
    moves = displaced_tables.plan_moves(
        connection, plan.scope, read_existing_objects(connection), restore_id, coverage=COMPLETE
    )
    restore_state.begin_restore(connection, plan, "", False, [], gtids="not-new", aside=moves, restore_id=restore_id)


def old_schema(connection: Any) -> str:
    return next(each for each in names(connection, "SHOW DATABASES") if each.startswith("shop__before_"))


def test_single_tables_are_restored_with_only_their_triggers(connection: Any) -> None:
    done = restore(tables=[CODE, ORDERS])
    assert names(connection, "SHOW TABLES IN shop") == {"code", "orders"}
    tables = ["shop.code", "shop.orders"]
    assert sums(connection, *tables) == {table: SUMS[table] for table in tables}
    assert names(connection, "SHOW TRIGGERS IN shop") == {"code_bi"}
    assert not query(connection, "SHOW EVENTS IN shop") and not query(
        connection, "SHOW FUNCTION STATUS WHERE db='shop'"
    )
    assert not query(connection, "SELECT 1 FROM mysql.user WHERE user='shopper'")
    assert (done.gtids_taken, done.aside) == ("not-new", "")


def test_existing_table_is_refused_but_other_tables_can_be_restored(connection: Any) -> None:
    query(connection, "CREATE SCHEMA shop")
    query(connection, "CREATE TABLE shop.code (mine INT PRIMARY KEY)")
    with pytest.raises(Refused, match=r"already has shop.code. Nothing was changed.*replace=true"):
        restore(tables=[CODE, ORDERS])
    restore(tables=[ORDERS])
    assert query(connection, "SHOW CREATE TABLE shop.code")[0][1].count("mine") == 2


@pytest.mark.parametrize(
    ("table", "message"),
    [
        (("shop", "shoes"), "no table shop.shoes. Schema shop has these tables: code"),
        (("shop", "rich"), "rich: views can only be restored"),
        (("x", "y"), "no schema x"),
    ],
)
def test_table_missing_from_backup_is_reported(connection: Any, table: tuple[str, str], message: str) -> None:
    with pytest.raises(BadParameters, match=message):
        restore(tables=[table])
    assert "tiphys" not in names(connection, "SHOW DATABASES")


def test_replacing_a_schema_keeps_old_tables_in_another_schema(connection: Any) -> None:
    old = restore_and_modify(connection)
    done = restore(only=["shop"], replace=True)
    aside = old_schema(connection)
    assert done.aside == aside
    assert sums(connection) == SUMS
    assert names(connection, "SHOW TABLES IN shop") == {*(name.partition(".")[2] for name in SUMS), "rich"}
    assert query(connection, "SHOW CREATE DATABASE shop")[0][1].count("utf8mb4"), "the character set must be restored"
    for table in ("orders", "customer", "code", "extra"):
        assert sums(connection, f"{aside}.{table}").popitem()[1] == old[f"{table} rows"][f"shop.{table}"]
    kept = "SELECT kind FROM tiphys.restore_aside WHERE back LIKE '%CREATE%' AND kind <> 'schema'"
    kinds = {"view", "trigger", "function", "procedure", "event", *if_feature("libraries", "library")}
    assert kinds <= names(connection, kept)
    query(connection, f"DROP SCHEMA {aside}")
    assert sums(connection) == SUMS, "nothing refers to the old tables"


@pytest.mark.variation
def test_foreign_keys_of_replaced_table_do_not_restrict_live_tables(connection: Any) -> None:
    restore_and_modify(connection)
    query(connection, "ALTER TABLE shop.extra DROP FOREIGN KEY extra_ibfk_1")
    restore(tables=[ORDERS], replace=True)
    assert sums(connection, "shop.orders") == {"shop.orders": SUMS["shop.orders"]}
    query(connection, "DELETE FROM shop.orders")
    query(connection, "DELETE FROM shop.customer")
    assert query(connection, f"SELECT COUNT(*) > 0 FROM {old_schema(connection)}.orders") == [(1,)]


@pytest.mark.variation
def test_replacing_a_referenced_table_is_refused(connection: Any) -> None:
    before = restore_and_modify(connection)
    with pytest.raises(Refused, match=r"Foreign keys of shop.extra, shop.orders refer"):
        restore(tables=[CUSTOMER], replace=True)
    assert shop_state(connection) == before


def damaged(dump: Path) -> Path:
    with_manifest(dump)
    flip(dump / "shop@orders@@0.tsv.zst", 4000)
    return dump


@pytest.mark.quick_cases("tables")
@pytest.mark.parametrize("options", [{"only": ["shop"]}, {"tables": [ORDERS, CODE]}], ids=["schema", "tables"])
def test_a_restore_that_fails_changes_nothing(connection: Any, dump: Path, options: dict[str, Any]) -> None:
    before = restore_and_modify(connection)
    with pytest.raises(DamagedChunk, match=r"shop@orders@@0.*Nothing was replaced"):
        restore(damaged(dump), replace=True, **options)
    assert shop_state(connection) == before
    assert not [name for name in names(connection, "SHOW DATABASES") if "__before_" in name]
    assert query(connection, "SELECT phase FROM tiphys.restores ORDER BY started DESC LIMIT 1") == [("undone",)]
    restore(replace=True, **options)
    assert sums(connection, "shop.orders") == {"shop.orders": SUMS["shop.orders"]}


def test_rollback_keeps_rows_written_by_clients(connection: Any, dump: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    restore_and_modify(connection)
    begin_legacy_restore(connection)
    load = load_rows.load_chunk

    def load_with_client_write(*arguments: Any) -> None:
        if "orders" in arguments[3].file:
            query(connection, "INSERT INTO shop.vacant VALUES (77)")
        load(*arguments)

    monkeypatch.setattr(load_rows, "load_chunk", load_with_client_write)
    with pytest.raises(DamagedChunk, match=r"not moved back .*shop.vacant \(it has 1 rows, but 0 were loaded"):
        restore(damaged(dump), only=["shop"], replace=True)
    assert query(connection, "SELECT id FROM shop.vacant") == [(77,)]
    assert query(connection, f"SELECT COUNT(*) > 0 FROM {old_schema(connection)}.customer") == [(1,)]


@pytest.mark.variation
@pytest.mark.parametrize("after", soak_but([5], range(1, 10)))
def test_restore_killed_while_moving_old_tables_resumes(
    connection: Any, monkeypatch: pytest.MonkeyPatch, after: int
) -> None:
    restore_and_modify(connection)
    begin_legacy_restore(connection)
    with monkeypatch.context() as patch:
        die_at(patch, displaced_tables, after)
        with pytest.raises(Killed):
            restore(only=["shop"], replace=True)
    done = restore(only=["shop"], replace=True)
    assert sums(connection) == SUMS and done.aside == old_schema(connection)
    assert names(connection, f"SHOW TABLES IN {done.aside}") == {
        "code",
        "customer",
        "extra",
        "log_unique",
        "orders",
        "vacant",
    }


@pytest.mark.variation
@pytest.mark.parametrize("after", soak_but([9], range(1, 30)))
def test_restore_killed_during_rollback_resumes_the_rollback(
    connection: Any, dump: Path, monkeypatch: pytest.MonkeyPatch, after: int
) -> None:
    before = restore_and_modify(connection)
    begin_legacy_restore(connection, damaged(dump))
    rollback = displaced_tables.rollback
    died = []

    def killed_rollback(target: Target, work: Any, plan: Any) -> None:
        with monkeypatch.context() as patch:
            die_at(patch, displaced_tables, after)
            patch.setattr(load_objects, "query", displaced_tables.query)
            patch.setattr(gate, "query", displaced_tables.query)
            try:
                rollback(target, work, plan)
            except Killed:
                died.append(after)
                raise

    with monkeypatch.context() as patch:
        patch.setattr(load_run.displaced_tables, "rollback", killed_rollback)
        with pytest.raises((Killed, DamagedChunk)):
            restore(dump, only=["shop"], replace=True)
    if died:
        with pytest.raises(StepError, match=r"orders@@0.*The replaced objects were put back"):
            restore(dump, only=["shop"], replace=True)
    else:
        assert after > 20, "a rollback has at least 20 statements"
    assert shop_state(connection) == before
    assert query(connection, "SELECT phase FROM tiphys.restores ORDER BY started DESC LIMIT 1") == [(ROLLED_BACK,)]


LONG = "orders_that_a_framework_has_named_customer_id_c564eba6_fk_id"
"""A long foreign key name, like those that frameworks generate."""


@pytest.mark.variation
def test_table_with_long_foreign_key_name_can_be_replaced(connection: Any) -> None:
    restore_and_modify(connection)
    query(connection, "ALTER TABLE shop.extra DROP FOREIGN KEY extra_ibfk_1")
    query(connection, "CREATE TABLE shop.other (id INT UNSIGNED PRIMARY KEY)")
    key = f"ADD CONSTRAINT {LONG} FOREIGN KEY (c) REFERENCES shop.other (id)"
    query(connection, f"ALTER TABLE shop.orders ADD c INT UNSIGNED, {key}")
    restore(tables=[ORDERS], replace=True)
    assert sums(connection, "shop.orders") == {"shop.orders": SUMS["shop.orders"]}
    query(connection, f"SELECT c FROM {old_schema(connection)}.orders")
    query(connection, "DROP TABLE shop.other")


def test_long_schema_names_with_common_prefix_get_distinct_names(connection: Any) -> None:
    stem = "a_tenant_with_a_name_of_more_than_forty_eight_characters_"
    schemas = [f"{stem}{number}" for number in range(3)]
    for schema in schemas:
        query(connection, f"CREATE SCHEMA {schema}")
        query(connection, f"CREATE TABLE {schema}.t (id INT PRIMARY KEY)")
    moves = displaced_tables.plan_moves(
        connection, Scope(frozenset(schemas)), read_existing_objects(connection), "0" * 32, coverage=COMPLETE
    )
    new_names = [move.name for move in moves if move.kind == "schema"]
    assert len(set(new_names)) == 3 and max(map(len, new_names)) <= 64
    assert all("__before_00000000" in name for name in new_names)


@pytest.mark.variation
def test_failure_before_moving_old_tables_recreates_dropped_objects(connection: Any) -> None:
    before = restore_and_modify(connection)
    begin_legacy_restore(connection)
    # Add a trigger to make the move fail. MySQL cannot move a table that has a trigger into another schema.
    query(connection, "CREATE TRIGGER shop.late BEFORE INSERT ON shop.extra FOR EACH ROW SET NEW.c = 1")
    with pytest.raises(StepError, match=r"The replaced objects were put back"):
        restore(only=["shop"], replace=True)
    query(connection, "DROP TRIGGER shop.late")
    assert shop_state(connection) == before
    assert not [name for name in names(connection, "SHOW DATABASES") if "__before_" in name]


@pytest.mark.variation
@pytest.mark.parametrize("fails", [False, True])
def test_routine_grants_survive_a_replace(connection: Any, dump: Path, fails: bool) -> None:
    restore_and_modify(connection)
    (routine, *_) = (row[1] for row in query(connection, "SHOW PROCEDURE STATUS WHERE db = 'shop'"))
    query(connection, "CREATE USER IF NOT EXISTS 'run''ner'@'10.%'")
    try:
        query(connection, f"GRANT EXECUTE ON PROCEDURE shop.{routine} TO 'run''ner'@'10.%' WITH GRANT OPTION")
        before = names(connection, "SHOW GRANTS FOR 'run''ner'@'10.%'")
        if fails:
            with pytest.raises(DamagedChunk, match="Nothing was replaced"):
                restore(damaged(dump), only=["shop"], replace=True)
        else:
            restore(only=["shop"], replace=True)
        assert names(connection, "SHOW GRANTS FOR 'run''ner'@'10.%'") == before
    finally:
        query(connection, "DROP USER 'run''ner'@'10.%'")


@pytest.mark.variation
@pytest.mark.parametrize("fails", [False, True])
def test_library_grants_survive_a_replace(connection: Any, dump: Path, fails: bool) -> None:
    require_feature("libraries")
    restore_and_modify(connection)
    query(connection, "CREATE USER IF NOT EXISTS borrower")
    try:
        query(connection, "GRANT EXECUTE ON LIBRARY shop.sums TO borrower")
        before = names(connection, "SHOW GRANTS FOR borrower")
        if fails:
            with pytest.raises(DamagedChunk, match="Nothing was replaced"):
                restore(damaged(dump), only=["shop"], replace=True)
        else:
            restore(with_library(dump), only=["shop"], replace=True)
        assert names(connection, "SHOW GRANTS FOR borrower") == before
        assert len(query(connection, "SHOW CREATE LIBRARY shop.sums")) == 1
    finally:
        query(connection, "DROP USER borrower")
