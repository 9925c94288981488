"""Tests of recoveries that skip a transaction, in an archive with two-phase transactions."""

import pytest

from steps.backups.binlogs.dumped_parts import DumpedParts
from steps.backups.binlogs.impact import analysis
from steps.backups.binlogs.impact.analysis import Copy, analyze
from steps.backups.binlogs.impact.checks import TransactionRefused
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.binlogs.replay.channel import replay
from steps.backups.catalog.listing import read_catalog
from steps.backups.loading.rows import Target
from steps.backups.recovery.run import recover
from steps.clients.mysql.gtid import GtidSet
from tests.help.backups.binlogs import sql
from tests.help.backups.recovery import recover_into
from tests.help.mysql.group import ROOT
from tests.help.mysql.xa import committed, prepare, rolled_back

pytestmark = pytest.mark.variation


@pytest.fixture
def books(source):
    source.commit("CREATE TABLE app.books (id INT PRIMARY KEY, price INT, stock INT)")
    source.commit("INSERT INTO app.books VALUES (1, 100, 5)")
    source.back_up()
    return source


def planned(source, **target):
    source.catch_up()
    return plan_recovery(source.bucket, read_catalog(source.bucket).backups, RecoveryTarget(**target), None)


def test_rolled_back_delete_does_not_bring_a_skipped_update_back(books, copy):
    mistake = books.commit("UPDATE app.books SET price = 0")
    books.commit(*rolled_back("DELETE FROM app.books"), *rolled_back("UPDATE app.books SET price = price + 1"))
    books.commit("CREATE TABLE app.unrelated (id INT PRIMARY KEY)", *committed("UPDATE app.books SET stock = 4"))
    assert recover_into(copy, books, skip=mistake).verdict == "complete"
    assert sql(copy, "TABLE app.books") == [(1, 100, 4)] and sql(copy, "XA RECOVER") == []


def test_rolled_back_delete_does_not_hide_a_conflict(books):
    mistake = books.commit("UPDATE app.books SET price = 0")
    books.commit(*rolled_back("DELETE FROM app.books"), "UPDATE app.books SET price = price + 5")
    plan = planned(books, skip=mistake)
    script = analyze(plan, None, Copy())
    assert [conflict.subject for conflict in script.conflicts] == ["table app.books"]
    assert analyze(plan, None, Copy()).emptied == script.emptied  # This reuses the summaries.


@pytest.mark.parametrize("named", [0, 1], ids=["prepare", "second part"])
@pytest.mark.parametrize("transaction", [committed, rolled_back])
def test_skipping_either_part_skips_the_transaction(books, copy, transaction, named):
    parts = list(books.commit(*transaction("UPDATE app.books SET price = 0")))
    books.commit(*committed("UPDATE app.books SET stock = 4"))
    assert recover_into(copy, books, skip=GtidSet.of([parts[named]])).verdict == "complete"
    assert sql(copy, "TABLE app.books") == [(1, 100, 4)] and sql(copy, "XA RECOVER") == []


def test_continued_replay_rolls_back_what_the_earlier_one_has_prepared(books, copy):
    mistake = books.commit("UPDATE app.books SET price = 0")
    first, _ = books.commit(*rolled_back("DELETE FROM app.books"))
    books.commit(*rolled_back("DELETE FROM app.books"), "UPDATE app.books SET stock = 4")
    assert recover_into(copy, books, skip=mistake, until_gtid=first).prepared_xa
    replay(copy.address, ROOT, planned(books, skip=mistake), None)
    assert sql(copy, "TABLE app.books") == [(1, 100, 4)] and sql(copy, "XA RECOVER") == []


def test_rollback_of_a_transaction_that_the_backup_lacks_is_left_out(books, copy):
    books.commit(*prepare("UPDATE app.books SET price = 0"))
    books.back_up()
    books.commit("XA ROLLBACK 'x'", *committed("UPDATE app.books SET stock = 4"))
    assert recover_into(copy, books).verdict == "complete"
    assert sql(copy, "TABLE app.books") == [(1, 100, 4)] and sql(copy, "XA RECOVER") == []


def test_commit_of_a_transaction_that_the_backup_lacks_gets_its_rows(books, copy):
    for statements in (
        prepare("INSERT INTO app.books VALUES (2, 0, 0)"),
        ("XA ROLLBACK 'x'", *prepare("UPDATE app.books SET price = 0 WHERE id = 1")),
        prepare("INSERT INTO app.books VALUES (3, 30, 3)", xid="'other'"),
    ):
        books.commit(*statements)
        books.catch_up()  # Each part is in another piece.
    books.back_up()
    books.commit("XA COMMIT 'x'", "XA COMMIT 'other'", *committed("UPDATE app.books SET stock = stock - 1"))
    assert recover_into(copy, books).verdict == "complete"
    assert sql(copy, "TABLE app.books") == [(1, 0, 4), (3, 30, 2)] and sql(copy, "XA RECOVER") == []


def test_rows_from_before_the_backup_follow_its_exclusions(books, copy):
    books.commit("CREATE TABLE app.cache (id INT PRIMARY KEY)")
    books.commit(*prepare("INSERT INTO app.cache VALUES (1)", "UPDATE app.books SET price = 0"))
    books.back_up(exclude=("app.cache",))
    books.commit("XA COMMIT 'x'")
    books.catch_up()
    newest, *_ = read_catalog(books.bucket).backups
    recover(Target(copy.address, ROOT), plan_recovery(books.bucket, [newest], RecoveryTarget(), None))
    assert sql(copy, "TABLE app.books") == [(1, 0, 5)] and sql(copy, "SHOW TABLES FROM app") == [("books",)]


def test_commit_of_a_part_from_before_the_archive_is_not_taken_for_done(books, copy, monkeypatch):
    books.commit(*prepare("UPDATE app.books SET price = 0"))
    books.back_up()
    books.commit("XA COMMIT 'x'")
    monkeypatch.setattr(DumpedParts, "_pieces_backwards", lambda _: iter(()))
    with pytest.raises(TransactionRefused, match="the archive lacks that part"):
        recover_into(copy, books)


def test_rows_are_decoded_again_only_until_one_is_kept(books, monkeypatch):
    mistake = books.commit("UPDATE app.books SET price = 0")
    books.commit(*committed(*(f"UPDATE app.books SET stock = {stock}" for stock in range(3))))
    calls = []
    remaining_rows = analysis.remaining_rows
    monkeypatch.setattr(analysis, "remaining_rows", lambda *given: calls.append(given) or remaining_rows(*given))
    analyze(planned(books, skip=mistake), None, Copy())
    assert len(calls) == 1
