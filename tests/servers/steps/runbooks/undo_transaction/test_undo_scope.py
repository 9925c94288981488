"""Tests of undo-transaction by column, by table, across DDL, and during an online schema change."""

import json

import pytest

from steps.clients.mysql.gtid import GtidSet
from steps.clients.mysql.name_pattern import PATTERNS, split_patterns
from tests.help.backups.binlogs import sql
from tests.help.runbooks.undo import commit, logs_cascades, run_undo, state
from tests.help.runbooks.undo_cases import CASES, ITEMS, family

soak = pytest.mark.soak
PRICES = (
    "CREATE TABLE t (id INT PRIMARY KEY, price INT, seen INT, at TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP)",
    "INSERT INTO t VALUES (1, 10, 0, NULL), (2, 20, 0, NULL), (3, 30, 0, NULL), (4, 40, 0, NULL)",
)
STATS = "mysql_innodb_cluster_metadata.router_stats"
HEARTBEAT = f"INSERT INTO {STATS} VALUES (1, 1) ON DUPLICATE KEY UPDATE n = n + 1"


def rows(source, columns="*", table="t"):
    return sql(source.primary, f"SELECT {columns} FROM app.{table} ORDER BY id")


def test_column_level_keeps_later_changes_to_other_columns(source):
    commit(source, *PRICES)
    gtids = commit(source, "SET timestamp = 100", "UPDATE t SET price = 0")
    commit(
        source,
        *("SET timestamp = 200", "UPDATE t SET seen = seen + 1 WHERE id < 3"),
        *("UPDATE t SET price = 5 WHERE id = 3", "UPDATE t SET price = 0 WHERE id = 3"),
    )
    plan = run_undo(source, gtids, apply=False)
    assert (plan.verdict, plan.summary()[-1]) == ("refused", "level=column would avoid 2 of 3 conflicts.")
    result = run_undo(source, gtids, by_column=True, skip_conflicts=True)
    assert (result.verdict, list(result.listed)) == ("incomplete", [("app.t", "id=3")])
    assert result.updated_keys == ["id=1", "id=2"] and "2 rows with a later update" in result.summary()[-1]
    expected = [(1, 10, 1, 200), (2, 20, 1, 200), (3, 0, 0, 200), (4, 40, 0, None)]
    assert rows(source, "id, price, seen, UNIX_TIMESTAMP(at)") == expected
    commit(source, "UPDATE t SET seen = 7")
    assert run_undo(source, gtids, by_column=True, skip_conflicts=True).rows == 0
    assert run_undo(source, result.undo_gtids, by_column=True).verdict == "undone"
    assert rows(source, "price, seen") == [(0, 7)] * 4


@pytest.mark.variation
@pytest.mark.parametrize("column, conflicts", [("price", [("app.t", "id=1")]), ("seen", [])])
def test_change_between_updates_that_cancel_out_conflicts_only_in_their_column(source, column, conflicts):
    commit(source, *PRICES)
    gtids = commit(source, "UPDATE t SET price = price - 10")
    commit(source, f"UPDATE t SET {column} = {column} + 20 WHERE id = 1")
    gtids |= commit(source, "UPDATE t SET price = price - 10")
    assert list(run_undo(source, gtids, by_column=True, skip_conflicts=True).listed) == conflicts
    assert rows(source, "price, seen")[:2] == [(10, 0 if conflicts else 20), (20, 0)]


@pytest.mark.variation
@pytest.mark.parametrize(
    "column, verdict, row", [("seen", "undone", (20, 9, 200)), ("price", "incomplete", (9, 0, 200))]
)
def test_change_during_a_column_level_undo_is_kept(source, column, verdict, row):
    commit(source, *PRICES)
    gtids = commit(source, "UPDATE t SET price = 0")

    def interfere():
        if rows(source, "price")[:2] == [(10,), (0,)]:
            commit(source, "SET timestamp = 200", f"UPDATE t SET {column} = 9 WHERE id = 2")
        return ""

    result = run_undo(source, gtids, by_column=True, batch_rows=1, should_stop=interfere)
    assert (result.verdict, result.updated_keys) == (verdict, ["id=2"] if column == "seen" else [])
    assert rows(source, "price, seen, UNIX_TIMESTAMP(at)")[1] == row


@soak
def test_column_level_keeps_generated_columns_and_keys_valid(source):
    commit(
        source,
        "CREATE TABLE t (id INT PRIMARY KEY, price INT, qty INT, seen INT, shop INT, total INT AS (price * qty) STORED,"
        " twice INT AS (seen * 2), half INT AS (price DIV 2), KEY (twice), KEY (half), KEY sum ((price + seen)),"
        " UNIQUE (shop, price))",
        "INSERT INTO t (id, price, qty, seen, shop) VALUES (1, 10, 1, 0, 1), (2, 20, 1, 0, 2), (3, 30, 1, 0, 3)",
    )
    gtids = commit(source, "UPDATE t SET price = 0")
    commit(
        source,
        *("UPDATE t SET seen = 4", "UPDATE t SET qty = 2 WHERE id = 2", "UPDATE t SET shop = 9 WHERE id = 3"),
        "INSERT INTO t (id, price, shop) VALUES (4, 30, 9)",
    )
    result = run_undo(source, gtids, by_column=True, skip_conflicts=True)
    assert sorted(key for _, key in result.listed) == ["id=2", "id=3"]
    assert state(source)["`t`"][0][0] == (1, 10, 1, 4, 1, 10, 8, 5)
    for index, condition in (("sum", "price + seen = 14"), ("half", "half = 5"), ("twice", "twice = 8 AND id = 1")):
        assert sql(source.primary, f"SELECT id FROM app.t FORCE INDEX ({index}) WHERE {condition}") == [(1,)]


@soak
def test_column_level_does_not_violate_a_check_constraint(source):
    commit(
        source, "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, CHECK (a >= b))", "INSERT INTO t VALUES (1, 1, 1)"
    )
    gtids = commit(source, "UPDATE t SET a = 9")
    commit(source, "UPDATE t SET b = 5")
    assert run_undo(source, gtids, by_column=True).verdict == "incomplete"
    assert rows(source) == [(1, 9, 5)]


@soak
@pytest.mark.parametrize("variant", ["by-column", "added-column"])
@pytest.mark.parametrize("case", CASES)
def test_every_kind_of_table_returns_exactly(source, case, variant):
    setup, mistake = CASES[case]
    commit(source, *setup)
    before = state(source)
    gtids = commit(source, *mistake)
    altered = before if variant == "added-column" else {}
    commit(source, *(f"ALTER TABLE {name} ADD extra INT DEFAULT 7 FIRST" for name in altered))
    result = run_undo(source, gtids, by_column=not altered)
    if altered and case in ("swapped-values", "parent-replaced"):
        assert result.verdict == "refused" and "would be lost" in result.problem
        return
    assert (result.verdict, result.problem) == ("undone", "")
    for name, (found, _) in state(source).items():
        assert found == [(7, *row) if altered else row for row in before[name][0]]


def test_range_may_contain_changes_that_are_not_the_users(source):
    commit(source, *ITEMS, f"CREATE TABLE {STATS} (id INT PRIMARY KEY, n INT)")
    try:
        before = state(source)
        gtids = commit(source, HEARTBEAT, "DELETE FROM t LIMIT 1", HEARTBEAT, "ANALYZE TABLE t", "DELETE FROM t")
        result = run_undo(source, gtids)
        assert (result.verdict, state(source)) == ("undone", before)
        assert f"{STATS} are kept" in result.summary()[-1]
        assert sql(source.primary, f"TABLE {STATS}") == [(1, 2)]
    finally:
        commit(source, f"DROP TABLE {STATS}")


@pytest.mark.variation
def test_tables_limits_the_undo(source):
    commit(
        source,
        "CREATE TABLE `订单 a` (id INT PRIMARY KEY)",
        "CREATE TABLE audit (id INT PRIMARY KEY)",
        "CREATE TRIGGER d AFTER DELETE ON `订单 a` FOR EACH ROW INSERT INTO audit VALUES (OLD.id)",
        "INSERT INTO `订单 a` VALUES (1)",
    )
    gtids = commit(source, "DELETE FROM `订单 a`")
    assert "Did you mean app.audit?" in run_undo(source, gtids, tables=("app.订单 a", "app.audti")).problem
    first = run_undo(source, gtids, tables=split_patterns(PATTERNS.convert(" app.订单 a, ", None, None)))
    assert first.summary()[1:] == [
        "app.订单 a: insert 1",
        "The changes to app.audit are kept, because they are not in tables.",
    ]
    assert rows(source, table="`订单 a`") == rows(source, table="audit") == [(1,)]
    second = run_undo(source, gtids, tables=("app.audit",))
    assert (second.rows, second.undo_gtids & first.undo_gtids, rows(source, table="audit")) == (1, GtidSet(), [])
    assert run_undo(source, gtids).verdict == "nothing-to-do"


@pytest.mark.parametrize(
    "mistake, chosen, missing",
    [
        (["DELETE FROM c", "DELETE FROM p"], "app.c", "app.p"),
        pytest.param(["INSERT INTO p VALUES (8, 0), (9, 0)", "UPDATE c SET p = 9"], "app.p", "app.c", marks=soak),
    ],
)
def test_tables_that_would_break_a_foreign_key_are_refused(source, mistake, chosen, missing):
    commit(source, *family())
    gtids = commit(source, *mistake)
    live = state(source)
    result = run_undo(source, gtids, tables=(chosen,), skip_conflicts=True)
    assert (result.verdict, state(source)) == ("refused", live) and f"Add {missing} to tables" in result.problem


HARMLESS = {
    "columns": [
        "ALTER TABLE t ADD a INT DEFAULT 5 FIRST, ADD b ENUM('x', 'y') NOT NULL DEFAULT 'y' AFTER u, ADD KEY (b)",
        "ALTER TABLE t ADD (c JSON, d VARCHAR(300) NOT NULL, `e f` DECIMAL(9, 2) DEFAULT 1.5), ALGORITHM = COPY",
    ],
    "indexes": ["CREATE INDEX i ON t (v)", "ALTER TABLE t DROP INDEX u, ADD UNIQUE (v), RENAME KEY i TO j"],
    "virtual-index": ["ALTER TABLE t ADD KEY (w)"],
    "functional-index": ["DROP INDEX f ON t", "ALTER TABLE t ADD z BIGINT, ADD KEY g ((LOWER(v))), ADD KEY ((z + u))"],
    "timestamp": [
        "SET timestamp = 100",
        "ALTER TABLE t ADD at DATETIME NOT NULL DEFAULT NOW() ON UPDATE NOW() AFTER id",
    ],
}


@pytest.mark.variation
@pytest.mark.parametrize("by_column", [False, pytest.param(True, marks=soak)])
@pytest.mark.parametrize("case", [pytest.param(case, marks=soak if at else ()) for at, case in enumerate(HARMLESS)])
def test_undo_across_harmless_ddl_equals_a_table_without_the_mistake(source, case, by_column):
    commit(source, *ITEMS, "ALTER TABLE t ADD w INT AS (u * 3), ADD KEY f ((u + 1))")
    commit(source, "CREATE TABLE spared LIKE t", "INSERT INTO spared (id, u, v) SELECT id, u, v FROM t")
    gtids = commit(
        source,
        *("DELETE FROM t WHERE id = 1", "UPDATE t SET v = CONCAT(v, '!'), u = u + 10 WHERE id = 2"),
        "INSERT INTO t (id, u, v) VALUES (9, 9, 'nine')",
    )
    later = [*HARMLESS[case], "UPDATE t SET u = 30 WHERE id = 3"]
    if case == "columns":
        later += ["UPDATE t SET a = 6 WHERE id = 2"] * by_column
    commit(source, *later, *(statement.replace(" t ", " spared ").replace("ON t", "ON spared") for statement in later))
    wrong = state(source)["`t`"][0]
    result = run_undo(source, gtids, by_column=by_column)
    assert (result.verdict, result.problem) == ("undone", "")
    assert ("get the default value" in " ".join(result.summary())) == ("index" not in case or "func" in case)
    found, expected = (state(source)[name][0] for name in ("`t`", "`spared`"))
    if case == "timestamp":  # The row that is inserted again has the time of the undo.
        assert found[0][1].year > 2000 and found.pop(0)[2:] == expected.pop(0)[2:]
    assert found == expected
    lookups = {"functional-index": "(g) WHERE LOWER(v) IN ('one', 'two')", "virtual-index": "(w) WHERE w IN (3, 6)"}
    lookup = lookups.get(case, "(f) WHERE u + 1 IN (2, 3)")
    assert sorted(sql(source.primary, f"SELECT id FROM app.t FORCE INDEX {lookup}")) == [(1,), (2,)]
    assert run_undo(source, gtids, by_column=by_column).verdict == "nothing-to-do"
    assert run_undo(source, result.undo_gtids).verdict == "undone" and state(source)["`t`"][0] == wrong


@soak
def test_new_partitions_are_harmless_and_dropped_ones_are_not(source):
    commit(
        source,
        "CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY RANGE (id) (PARTITION a VALUES LESS THAN (9))",
        "INSERT INTO t VALUES (1), (2)",
    )
    first, second = (commit(source, f"DELETE FROM t WHERE id = {number}") for number in (1, 2))
    commit(
        source,
        "ALTER TABLE t ADD PARTITION (PARTITION b VALUES LESS THAN (20), PARTITION c VALUES LESS THAN (30))",
        "ALTER TABLE t REORGANIZE PARTITION b, c INTO (PARTITION d VALUES LESS THAN (40))",
    )
    assert run_undo(source, first).verdict == "undone" and rows(source) == [(1,)]
    commit(source, "ALTER TABLE t DROP PARTITION a")
    assert "was altered since" in run_undo(source, second).problem


@soak
def test_conflicts_are_found_across_ddl(source):
    commit(source, *ITEMS, "UPDATE t SET v = 'same' WHERE id > 2")
    gtids = commit(source, "UPDATE t SET u = u - 10 WHERE id < 3", "DELETE FROM t WHERE id > 2")
    commit(source, "ALTER TABLE t ADD a INT FIRST, ADD UNIQUE (v)")
    commit(source, "UPDATE t SET u = u + 20 WHERE id = 1", "UPDATE t SET u = u - 20 WHERE id = 1")
    for by_column in (False, True):
        assert sorted(key for _, key in run_undo(source, gtids, by_column=by_column).listed) == ["id=1", "id=3", "id=4"]
    later = commit(source, "UPDATE t SET a = 1")
    assert f"Undo those from {later} onward first" in run_undo(source, gtids | later).problem


COPY = "AFTER INSERT ON t FOR EACH ROW REPLACE INTO {} (id) VALUES (NEW.id)"
ONLINE_CHANGES = {
    "triggers": (
        ["CREATE TABLE x LIKE t", f"CREATE TRIGGER Osc {COPY.format('x')}"],
        "`Osc` was created",
        "TRIGGER Osc",
    ),
    "pt-osc": (["CREATE TABLE __t_new LIKE t"], "app.__t_new shows that an online schema change", "TABLE __t_new"),
    "gh-ost": (["CREATE TABLE _t_gho LIKE t"], "app._t_gho shows that an online schema change", "TABLE _t_gho"),
    "swapped": (
        ["CREATE TABLE _t_gho LIKE t", "rename /* gh-ost */ table `app`.`t` to `app`.`_t_del`, _t_gho to t"],
        "(an online schema change). Use recover-table",
        "",
    ),
}


@pytest.mark.parametrize("case", [pytest.param(one, marks=soak if at else ()) for at, one in enumerate(ONLINE_CHANGES)])
def test_online_schema_change_is_refused_until_it_is_cancelled(source, case):
    statements, message, leftover = ONLINE_CHANGES[case]
    commit(source, *ITEMS)
    gtids = commit(source, "DELETE FROM t")
    commit(source, *statements)
    result = run_undo(source, gtids)
    assert (result.verdict, rows(source)) == ("refused", []) and message in result.problem
    if leftover:
        commit(source, f"DROP {leftover}")
        assert run_undo(source, gtids).rows == 4


@soak
def test_trigger_copy_that_began_before_the_mistake_is_refused(source):
    commit(source, *ITEMS, "CREATE TABLE x LIKE t", f"CREATE TRIGGER pt_osc_app_t_ins {COPY.format('x')}")
    assert "online schema change of app.t is running" in run_undo(source, commit(source, "DELETE FROM t")).problem


def test_row_that_references_itself_with_set_null_is_restored(source):
    commit(
        source,
        "CREATE TABLE t (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES t (id) ON DELETE SET NULL)",
        "CREATE TABLE c (id INT PRIMARY KEY, t INT, FOREIGN KEY (t) REFERENCES t (id) ON DELETE CASCADE)",
        *("INSERT INTO t VALUES (1, 1), (2, 1), (3, 1)", "INSERT INTO c VALUES (1, 1), (2, 2), (3, 3)"),
    )
    before = state(source)
    result = run_undo(source, commit(source, "DELETE FROM t"))
    if logs_cascades(source):
        assert (result.verdict, result.listed, state(source)) == ("undone", {}, before)
    else:
        assert "may have cascaded" in result.problem


@pytest.mark.variation
@pytest.mark.parametrize("mistake", ["UPDATE c SET id = id + 100", pytest.param("DELETE FROM c", marks=soak)])
def test_plan_names_a_row_that_never_had_a_parent(source, mistake):
    commit(source, *family(), "SET foreign_key_checks = 0", "INSERT INTO c VALUES (4, 0)")
    gtids = commit(source, "SET foreign_key_checks = 0", mistake)
    refused = run_undo(source, gtids)
    assert "1 row cannot be restored without breaking a foreign key." in refused.problem
    assert refused.listed == {("app.c", "id=4"): "its parent row is missing for the foreign key `c_ibfk_1` of app.c"}
    skipped = run_undo(source, gtids, skip_conflicts=True)
    assert (skipped.rows, skipped.problem, rows(source, "id", "c")[:3]) == (3, "", [(1,), (2,), (3,)])


def test_conflict_report_has_three_versions_of_each_row_as_text(source):
    commit(
        source,
        "CREATE TABLE t (`=id` BIGINT PRIMARY KEY, v TEXT, n INT)",
        "INSERT INTO t VALUES (9007199254740993, '=1+1', 0), (2, REPEAT('é', 10001), NULL)",
    )
    gtids = commit(source, "UPDATE t SET v = '007'")
    commit(source, "UPDATE t SET n = 1", "UPDATE t SET v = 'a,\"b\\n'", "DELETE FROM t WHERE `=id` = 2")
    deleted, changed = run_undo(source, gtids, by_column=True).lines
    assert (json.loads(deleted["before"])["v"], deleted["now"]) == ({"truncated": "é" * 10000}, "no row")
    assert changed["key"] == "'=id=9007199254740993"
    versions = [list(json.loads(changed[name]).values())[1:] for name in ("before", "after", "now")]
    assert versions == [["=1+1", "0"], ["007", "0"], ['a,"b\n', "1"]]
