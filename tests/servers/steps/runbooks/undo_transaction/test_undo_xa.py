"""Tests of undo-transaction with two-phase transactions."""

import pytest

from steps.clients.mysql.gtid import GtidSet
from tests.help.backups.binlogs import purge, sql
from tests.help.mysql.xa import committed, prepare, rolled_back
from tests.help.runbooks.undo import commit, run_undo, state

pytestmark = pytest.mark.variation


@pytest.fixture
def before(source):
    commit(source, "CREATE TABLE t (id INT PRIMARY KEY, v LONGBLOB)", "INSERT INTO t VALUES (1, 'a'), (2, 'b')")
    return state(source)


def test_later_transaction_is_a_conflict_only_if_it_was_committed(source, before):
    mistake = commit(source, "UPDATE t SET v = ''")
    commit(source, *rolled_back("DELETE FROM t"), *committed("UPDATE t SET v = 'c' WHERE id = 2"))
    result = run_undo(source, mistake, skip_conflicts=True)
    assert result.conflicts == 1
    assert sql(source.primary, "TABLE app.t") == [(1, b"a"), (2, b"c")]


def test_rolled_back_transaction_in_the_set_is_ignored(source, before):
    never = commit(source, *rolled_back("DELETE FROM t WHERE id = 1"))
    result = run_undo(source, never)
    assert result.verdict == "nothing-to-do" and "XA ROLLBACK" in result.notes[0]
    mistake = commit(source, "DELETE FROM t WHERE id = 2")
    assert run_undo(source, never | mistake).verdict == "undone"
    assert state(source) == before


@pytest.mark.parametrize("named", [0, 1], ids=["prepare", "commit"])
@pytest.mark.parametrize("is_archived", [True, False], ids=["archive", "primary"])
def test_either_part_names_the_whole_transaction(source, before, named, is_archived):
    # The row is larger than a chunk of an event, and the parts are in different files.
    parts = [commit(source, *prepare("UPDATE t SET v = REPEAT('x', 1500000) WHERE id = 1", xid="'a', 'b', 7"))]
    for number in (3, 4):
        commit(source, f"CREATE TABLE other{number} (id INT PRIMARY KEY)", f"DROP TABLE other{number}")
        sql(source.primary, "FLUSH BINARY LOGS")
        source.catch_up()
    parts.append(commit(source, "XA COMMIT 'a', 'b', 7"))
    if not is_archived:
        source.name = "never-archived"
    result = run_undo(source, parts[named])
    assert (result.verdict, result.problem) == ("undone", "")
    assert state(source) == before
    for gtids in (*parts, GtidSet.union(*parts)):
        assert run_undo(source, gtids).verdict == "nothing-to-do"


def test_transaction_is_refused_while_it_is_prepared_and_after_its_rows_are_purged(source, before):
    source.name = "never-archived"
    first = commit(source, *prepare("DELETE FROM t"))
    try:
        assert "has not been committed" in run_undo(source, first).problem
        purge(source.primary)
    finally:
        second = commit(source, "XA COMMIT 'x'")
    assert "no longer in the binlogs" in run_undo(source, second).problem
