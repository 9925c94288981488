"""Tests of the `undo-transaction` step against a real MySQL group and binlog archive.

They cover successful undos, conflicts with later changes, and requests that the step refuses.
"""

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from steps.backups.binlogs.archive.documents import Fork
from steps.backups.binlogs.archive.layout import Archive
from steps.clients.mysql.connection import query, session
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.state.work_tables import remove_leftovers
from steps.core.errors import Temporary
from steps.undo.report import write_reports
from steps.undo.server import Server
from tests.help.backups.binlogs import purge, sql
from tests.help.mysql.features import require_feature
from tests.help.mysql.group import GROUP, ROOT
from tests.help.runbooks.undo import commit, logs_cascades, run_undo, state, work_tables
from tests.help.runbooks.undo_cases import CASES, ITEMS, family, typed

soak = pytest.mark.soak


def assert_undone_and_redone(source, setup, mistake, **options):
    commit(source, *setup)
    before = state(source)
    gtids = commit(source, *mistake)
    after = state(source)
    assert before != after
    result = run_undo(source, gtids, **options)
    assert (result.verdict, result.problem, result.listed) == ("undone", "", {})
    assert state(source) == before
    assert run_undo(source, gtids).verdict == "nothing-to-do"
    redo = run_undo(source, result.undo_gtids, **options)
    assert (redo.verdict, redo.problem, redo.listed) == ("undone", "", {})
    assert state(source) == after


def test_dry_run_changes_nothing_and_the_undo_can_be_repeated_and_undone(source, tmp_path, capsys):
    commit(source, *ITEMS)
    before = state(source)
    gtids = commit(source, "DELETE FROM t WHERE id < 3")
    source.catch_up()
    # Purge the binlogs, so that the DELETE is only in the archive and later transactions are only on the server.
    purge(source.primary)
    gtids |= commit(source, "UPDATE t SET v = '<b>secret' WHERE id = 3", "INSERT INTO t VALUES (9, 9, 'nine')")
    after = state(source)

    plan = run_undo(source, gtids, apply=False)
    assert plan.summary() == ["The undo would change 4 rows.", "app.t: insert 2, update 1, delete 1"]
    assert state(source) == after and not work_tables(source.primary)
    html, data = write_reports(plan, "tiphys", tmp_path)
    sample = json.loads(data.read_text())["tables"][0]["samples"][2]
    assert (sample["before"]["v"], sample["after"]["v"]) == ("three", "<b>secret")
    assert "&lt;b&gt;secret" in html.read_text()

    done = run_undo(source, gtids, batch_rows=3)
    assert (done.verdict, done.rows, len(done.undo_gtids), state(source)) == ("undone", 4, 2, before)
    again = run_undo(source, gtids)
    assert (again.verdict, again.rows, again.undo_gtids) == ("nothing-to-do", 0, done.undo_gtids)
    assert run_undo(source, done.undo_gtids).verdict == "undone" and state(source) == after
    assert run_undo(source, gtids).rows == 4 and state(source) == before
    assert not sql(source.primary, "SHOW SCHEMAS LIKE 'tiphys'")
    assert list(done.undo_gtids.parts) == [GROUP]
    assert "secret" not in capsys.readouterr().err


def test_later_changes_are_conflicts_that_refuse_or_are_skipped(source):
    commit(source, *ITEMS, "INSERT INTO t VALUES (5, 5, 'five'), (6, 6, 'six')")
    gtids = commit(source, "UPDATE t SET v = 'wrong' WHERE id <= 3", "DELETE FROM t WHERE id > 3")
    commit(
        source,
        "UPDATE t SET u = 100 WHERE id = 1",  # This updates a row that the mistake changed, but in a different column.
        *("UPDATE t SET v = 'x' WHERE id = 2", "UPDATE t SET v = 'wrong' WHERE id = 2"),
        *("INSERT INTO t VALUES (4, NULL, '')", "DELETE FROM t WHERE id = 4"),
        "INSERT INTO t VALUES (50, 5, 'newer')",
    )
    live = state(source)
    refused = run_undo(source, gtids)
    assert (refused.verdict, refused.conflicts, state(source)) == ("refused", 4, live)
    skipped = run_undo(source, gtids, skip_conflicts=True)
    assert (skipped.verdict, skipped.rows) == ("incomplete", 2)
    assert sorted(key for _, key in skipped.listed) == ["id=1", "id=2", "id=4", "id=5"]
    assert skipped.listed["app.t", "id=5"] == "another row has its value of the key `u` of app.t"
    expected = [(1, 100, "wrong"), (2, 2, "wrong"), (3, 3, "three"), (6, 6, "six"), (50, 5, "newer")]
    assert sql(source.primary, "SELECT * FROM app.t ORDER BY id") == expected


@pytest.mark.quick_cases("insert-and-delete")
@pytest.mark.parametrize(
    ("first", "other", "second", "key"),
    [
        ("UPDATE t SET u = u - 10", "UPDATE t SET u = u + 20 WHERE id = 1", "UPDATE t SET u = u - 10", "id=1"),
        (
            "UPDATE t SET u = u - 10; INSERT INTO t VALUES (9, 90, 'job')",
            "DELETE FROM t WHERE id = 9; INSERT INTO t VALUES (9, 99, 'application')",
            "DELETE FROM t WHERE id = 9",
            "id=9",
        ),
        (
            "UPDATE t SET u = u - 10; UPDATE t SET id = 9 WHERE id = 1",
            "UPDATE t SET u = u + 20 WHERE id = 9",
            "UPDATE t SET u = u - 10, id = 1 WHERE id = 9",
            "id=1",
        ),
    ],
    ids=["update", "insert-and-delete", "key-change"],
)
def test_change_between_transactions_that_cancel_out_is_a_conflict(source, first, other, second, key):
    commit(source, *ITEMS)
    gtids = commit(source, *first.split("; "))
    between = commit(source, *other.split("; "))
    gtids |= commit(source, second)
    live = state(source)
    refused = run_undo(source, gtids)
    assert (refused.verdict, list(refused.listed), state(source)) == ("refused", [("app.t", key)], live)
    assert between.contains(GtidSet.parse(refused.listed["app.t", key].removeprefix("changed again by ")))
    for _ in range(2):
        skipped = run_undo(source, gtids, skip_conflicts=True)
        assert (skipped.verdict, skipped.listed) == ("incomplete", refused.listed)
        assert sql(source.primary, "SELECT id, u FROM app.t ORDER BY id") == [(1, 1), (2, 2), (3, 3), (4, 4)]


@pytest.mark.variation
def test_change_after_transactions_that_cancel_out_or_after_their_undo_is_kept(source):
    commit(source, *ITEMS)
    gtids = commit(source, "UPDATE t SET u = u + 10", "UPDATE t SET u = u - 10 WHERE id = 1")
    commit(source, "UPDATE t SET u = 100 WHERE id = 1")
    assert run_undo(source, gtids).verdict == "undone"
    commit(source, "UPDATE t SET u = 200 WHERE id = 2")
    assert run_undo(source, gtids).verdict == "nothing-to-do"
    assert sql(source.primary, "SELECT u FROM app.t ORDER BY id") == [(100,), (200,), (3,), (4,)]


def test_skipped_parent_skips_its_children_and_newer_children_are_kept(source):
    commit(source, *family("ON DELETE CASCADE"))
    deleted = commit(source, "DELETE FROM c", "SET foreign_key_checks = 0", "DELETE FROM p")
    inserted = commit(source, "INSERT INTO p VALUES (7, 0), (8, 0)")
    commit(source, "INSERT INTO p VALUES (1, 5)", "INSERT INTO c VALUES (70, 7)")
    result = run_undo(source, deleted | inserted, skip_conflicts=True, batch_rows=1)
    assert set(result.listed) == {("app.p", "id=1"), ("app.c", "id=1"), ("app.c", "id=2"), ("app.p", "id=7")}
    assert sql(source.primary, "SELECT id FROM app.p ORDER BY id") == [(1,), (2,), (3,), (7,)]
    assert sql(source.primary, "SELECT * FROM app.c ORDER BY id") == [(3, 2), (70, 7)]


@pytest.mark.parametrize(
    "interference, problem, kept",
    [
        ("UPDATE t SET v = 'newer' WHERE id = 2", "a row changed during the run", [(2, 2, "newer")]),
        pytest.param("INSERT INTO t VALUES (30, 3, 'newer')", "error 1062", [(30, 3, "newer")], marks=soak),
        pytest.param("ALTER TABLE t MODIFY v VARCHAR(20) CHARSET latin1", "altered during the run", [], marks=soak),
        pytest.param("CREATE TRIGGER i AFTER INSERT ON t FOR EACH ROW DO 0", "altered during the run", [], marks=soak),
        pytest.param("TRUNCATE t", "altered during the run", [], marks=soak),
        pytest.param("RENAME TABLE t TO t2, spare TO t", "altered during the run", [], marks=soak),
    ],
)
def test_change_during_the_run_stops_it_as_incomplete(source, interference, problem, kept):
    commit(source, *ITEMS, "CREATE TABLE spare LIKE t")
    gtids = commit(source, "UPDATE t SET v = 'wrong' WHERE id <= 2", "DELETE FROM t WHERE id = 3")
    pending = [interference]

    def interfere():
        if pending and sql(source.primary, "SELECT v FROM app.t WHERE id = 1") == [("one",)]:
            commit(source, pending.pop())
        return ""

    result = run_undo(source, gtids, batch_rows=1, should_stop=interfere)
    assert result.verdict == "incomplete" and problem in result.problem
    assert result.rows == len(result.undo_gtids) == result.tables[0].undone >= 1
    assert result.conflicts == len(kept)
    assert sql(source.primary, "SELECT * FROM app.t WHERE v = 'newer'") == kept


@soak
@pytest.mark.parametrize("referenced", ["id", "code"])
def test_child_added_during_the_run_is_not_cascaded_into(source, referenced):
    commit(
        source,
        "CREATE TABLE p (id INT PRIMARY KEY, code INT UNIQUE)",
        f"CREATE TABLE c (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES p ({referenced}) ON DELETE CASCADE)",
    )
    gtids = commit(source, "INSERT INTO p VALUES (1, 1), (2, 2)")

    def interfere():
        if sql(source.primary, "SELECT id FROM app.p") == [(2,)]:
            commit(source, "INSERT INTO c VALUES (1, 2)")
        return ""

    result = run_undo(source, gtids, batch_rows=1, should_stop=interfere)
    assert (result.verdict, list(result.listed)) == ("incomplete", [("app.p", "id=2")])
    assert sql(source.primary, "SELECT * FROM app.c JOIN app.p ON p.id = c.p") == [(1, 2, 2, 2)]


QUICK = ("partial-json", "swapped-values", "self-references-and-cycles")


@pytest.mark.quick_cases("partial-json")
@pytest.mark.parametrize("case", [pytest.param(case, marks=() if case in QUICK else soak) for case in CASES])
def test_rows_return_exactly_and_the_undo_can_be_undone(source, case):
    assert_undone_and_redone(source, *CASES[case], batch_rows=4 if case == "parent-replaced" else 2)


@soak
def test_vectors_return_exactly(source):
    require_feature("VECTOR")
    assert_undone_and_redone(source, *typed("VECTOR(300)", "STRING_TO_VECTOR('[0.1, -3e38]')", "X'0000803F'"))


@pytest.mark.variation
@pytest.mark.parametrize(
    "action, mistake",
    [
        ("ON DELETE CASCADE", "DELETE FROM p"),
        pytest.param("ON DELETE SET NULL", "DELETE FROM p", marks=soak),
        pytest.param("ON UPDATE CASCADE", "UPDATE p SET id = id + 1 ORDER BY id DESC", marks=soak),
        pytest.param("ON UPDATE SET NULL", "UPDATE p SET id = id + 10", marks=soak),
    ],
)
def test_cascades_are_undone_without_a_backup_only_if_logged(source, action, mistake):
    if logs_cascades(source):
        assert_undone_and_redone(source, family(action), [mistake])
        return
    commit(source, *family(action))
    assert run_undo(source, commit(source, "UPDATE p SET v = 1")).verdict == "undone"
    result = run_undo(source, commit(source, mistake))
    assert result.verdict == "refused" and "may have cascaded" in result.problem and "a backup" in result.problem


REFUSALS = {
    "ddl": (["TRUNCATE t"], [], "is a statement (TRUNCATE TABLE)"),
    "altered": (["DELETE FROM t"], ["ALTER TABLE t MODIFY u INT UNSIGNED"], "app.t was altered since"),
    "minimal": (["SET binlog_row_image = MINIMAL", "DELETE FROM t"], [], "incomplete row images"),
    "noblob": (["SET binlog_row_image = NOBLOB", "DELETE FROM b"], [], "incomplete row images"),
    "column-dropped": (["DELETE FROM t"], ["ALTER TABLE t DROP v"], "app.t was altered since"),
    "generated-column-added": (["DELETE FROM t"], ["ALTER TABLE t ADD w INT AS (u) STORED"], "generated values"),
    "unique-column-added": (["DELETE FROM t"], ["ALTER TABLE t ADD w INT UNIQUE"], "unique or foreign key"),
    "computed-default": (["DELETE FROM t"], ["ALTER TABLE t ADD w INT DEFAULT (u + 1)"], "no constant default"),
    "added-and-modified": (["DELETE FROM t"], ["ALTER TABLE t ADD w INT, MODIFY u INT UNSIGNED"], "was altered since"),
    "document-id": (["DELETE FROM t"], ["ALTER TABLE t ADD FTS_DOC_ID BIGINT UNSIGNED NOT NULL"], "be used again"),
    "check-added": (["DELETE FROM t"], ["ALTER TABLE t ADD CONSTRAINT c CHECK (u > 9)"], "altered since, by"),
    "column-renamed": (["DELETE FROM t"], ["ALTER TABLE t RENAME COLUMN v TO w"], "app.t was altered since"),
    "recreated": (["DELETE FROM t"], ["DROP TABLE t", ITEMS[0]], "app.t was altered since"),
    "dropped": (["DELETE FROM t"], ["DROP TABLE t"], "dropped or renamed"),
    "key-dropped": (["DELETE FROM b"], ["ALTER TABLE b DROP PRIMARY KEY"], "with a primary key"),
    "system-schema": (["DELETE FROM mysql_innodb_cluster_metadata.instances"], [], "belongs to the server"),
}


@pytest.mark.parametrize("case", [pytest.param(case, marks=soak if at > 2 else ()) for at, case in enumerate(REFUSALS)])
def test_refusal_changes_nothing(source, case):
    mistake, later, message = REFUSALS[case]
    commit(source, *ITEMS, "CREATE TABLE b (id INT PRIMARY KEY, v BLOB)", "INSERT INTO b VALUES (1, 'x')")
    gtids = commit(source, *mistake)
    commit(source, *later)
    live = state(source)
    result = run_undo(source, gtids)
    assert result.verdict == "refused" and message in result.problem
    assert state(source) == live and not work_tables(source.primary)


def test_gtids_outside_the_current_history_are_refused(source):
    assert "has not executed" in run_undo(source, GtidSet.parse(f"{GROUP}:999999999")).problem
    source.catch_up()
    purge(source.primary)
    assert "older than the binlog archive" in run_undo(source, GtidSet.parse(f"{GROUP}:1")).problem
    commit(source, *ITEMS)
    gtids = commit(source, "DELETE FROM t")
    source.catch_up()
    history, now = source.archive.history, datetime.now(UTC)
    ended = replace(history, id="20200101-000000-0", created=now.replace(year=2020), cluster_created=history.created)
    older = Archive(source.bucket, replace(ended, ended_by=Fork(after=now, found=now, reason="test")))
    for piece in source.archive.pieces(range(source.archive.extent().last.number + 1)):
        older.append(piece)
    older.save_history()
    assert f"set history={history.id}" in run_undo(source, gtids).problem
    assert "Use recover-table" in run_undo(source, gtids, history=ended.id).problem
    assert run_undo(source, gtids, history=history.id).verdict == "undone"


def test_gap_refuses_the_transactions_before_and_in_it_but_not_those_after_it(source):
    commit(source, *ITEMS)
    before_gap = commit(source, "DELETE FROM t WHERE id = 1")
    source.catch_up()
    lost = commit(source, "DELETE FROM t WHERE id = 2")
    purge(source.primary)
    expected = state(source)
    after_gap = commit(source, "DELETE FROM t WHERE id = 3")
    live = state(source)
    for is_recorded in (False, True):
        if is_recorded:
            source.catch_up()
        assert bool(source.archive.extent().last.gaps) == is_recorded
        for gtids in (before_gap, lost):
            result = run_undo(source, gtids)
            assert result.verdict == "refused" and str(lost) in result.problem and "recover-table" in result.problem
            assert state(source) == live and not work_tables(source.primary)
    assert run_undo(source, after_gap).verdict == "undone" and state(source) == expected


def test_gap_after_an_interruption_ends_as_incomplete_instead_of_refused(source):
    commit(source, *ITEMS)
    gtids, interrupted = commit(source, "DELETE FROM t"), []

    def interrupt():
        if not interrupted and sql(source.primary, "TABLE app.t"):
            interrupted.append(True)
            purge(source.primary)
            raise Temporary("The connection was lost.")
        return ""

    result = run_undo(source, gtids, batch_rows=1, should_stop=interrupt)
    assert (result.verdict, result.rows, len(sql(source.primary, "TABLE app.t"))) == ("incomplete", 1, 1)
    assert "has purged" in result.problem and "nothing was changed" not in result.sentence


@pytest.mark.parametrize("kind, key", [("INT", -5), pytest.param("BIGINT UNSIGNED", 2**64 - 1, marks=soak)])
def test_key_that_was_taken_without_logging_is_a_conflict(source, kind, key):
    commit(source, f"CREATE TABLE t (id {kind} PRIMARY KEY)", f"INSERT INTO t VALUES (1), ({key})")
    gtids = commit(source, "DELETE FROM t")
    commit(source, "SET sql_log_bin = 0", f"INSERT INTO t VALUES ({key})")
    assert list(run_undo(source, gtids).listed) == [("app.t", f"id={key}")]


@soak
def test_two_mistakes_on_one_row_can_be_undone_in_reverse_order(source):
    commit(source, *ITEMS)
    before = state(source)
    first, second = commit(source, "UPDATE t SET v = 'a'"), commit(source, "DELETE FROM t WHERE id < 3")
    assert run_undo(source, first).conflicts == 2
    assert [run_undo(source, gtids).verdict for gtids in (second, first)] == ["undone", "undone"]
    assert state(source) == before


@soak
def test_old_rows_that_collide_with_each_other_are_conflicts(source):
    commit(source, *ITEMS)
    gtids = commit(source, "DELETE FROM t WHERE id = 1")
    commit(source, "INSERT INTO t VALUES (10, 1, 'newer')")
    gtids |= commit(source, "DELETE FROM t WHERE id = 10")
    assert sorted(run_undo(source, gtids).listed) == [("app.t", "id=1"), ("app.t", "id=10")]


@soak
def test_server_limits_split_batches_and_refuse_a_row_that_cannot_fit(source):
    limits = {
        "group_replication_transaction_size_limit": 400_000,
        "max_allowed_packet": 1 << 18,
        "sql_require_primary_key": 1,
    }
    commit(source, "CREATE TABLE t (id INT PRIMARY KEY, v LONGBLOB)")
    commit(source, *(f"INSERT INTO t VALUES ({n}, REPEAT('x', {30_000 if n else 250_000}))" for n in range(40)))
    small, large = commit(source, "DELETE FROM t WHERE id > 0"), commit(source, "DELETE FROM t")
    source.catch_up()
    sql(source.primary, *(f"SET GLOBAL {name} = {value}" for name, value in limits.items()))
    try:
        assert run_undo(source, small).rows == 39
        assert "max_allowed_packet is 262,144" in run_undo(source, large).problem
    finally:
        sql(source.primary, *(f"SET GLOBAL {name} = DEFAULT" for name in limits))
    assert sql(source.primary, "SELECT COUNT(*), SUM(LENGTH(v)) FROM app.t") == [(39, 39 * 30_000)]


def test_work_tables_are_removed_only_after_their_session_has_ended(source):
    with session(source.primary.address, 3306, ROOT) as other, session(source.primary.address, 3306, ROOT) as own:
        Server(own, "run").create_progress_table()
        assert remove_leftovers(other) == 0 and work_tables(source.primary)
        query(own, "DO RELEASE_ALL_LOCKS()")
        assert remove_leftovers(other) == 1 and not work_tables(source.primary)
