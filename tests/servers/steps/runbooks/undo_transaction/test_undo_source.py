"""Tests of undo-transaction on a cluster whose binlog archive is missing, behind or outdated."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from steps.backups.binlogs.archive.documents import Fork
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.commits import read_commits
from steps.cluster.state.join_guard import STATEMENT
from steps.core.errors import Temporary
from steps.undo.scan import Scan
from steps.undo.source import Log
from tests.help.backups.binlogs import purge, sql
from tests.help.mysql.group import ROOT
from tests.help.mysql.scanning import same_without_scanner
from tests.help.runbooks.undo import run_undo
from tests.help.runbooks.undo_cases import ITEMS


def delete_rows(source):
    """Delete two rows. Return the GTID and the rows before the deletion."""
    source.commit("USE app", *ITEMS)
    before = sql(source.primary, "TABLE app.t")
    return source.commit("DELETE FROM app.t WHERE id < 3"), before


def test_undo_without_an_archive_reads_the_primary_until_it_purges(source):
    source.name = "never-archived"
    gtids, before = delete_rows(source)
    sql(source.primary, "FLUSH BINARY LOGS")
    done = run_undo(source, gtids)
    assert (done.verdict, sql(source.primary, "TABLE app.t")) == ("undone", before)
    purge(source.primary)
    problem = run_undo(source, done.undo_gtids).problem
    assert f"has purged {done.undo_gtids}" in problem and "no current binlog archive" in problem
    assert "recover-table" in problem


def test_undo_reads_the_primary_if_the_archiver_stopped_before_a_purge(source):
    purge(source.primary)
    gtids, before = delete_rows(source)
    assert (run_undo(source, gtids).verdict, sql(source.primary, "TABLE app.t")) == ("undone", before)


def test_gtid_that_is_also_in_an_ended_history_needs_confirmation(source):
    gtids, before = delete_rows(source)
    source.catch_up()
    now = datetime.now(UTC)
    Archive(
        source.bucket, replace(source.archive.history, ended_by=Fork(after=now, found=now, reason="test"))
    ).save_history()
    assert "set history=live" in run_undo(source, gtids).problem
    assert (run_undo(source, gtids, history="live").verdict, sql(source.primary, "TABLE app.t")) == ("undone", before)


def test_reading_starts_at_the_file_with_the_first_transaction(source):
    source.commit("USE app", *ITEMS, "FLUSH BINARY LOGS")
    earlier = source.executed()
    source.commit("DELETE FROM app.t WHERE id = 1")
    gtids = source.commit("DELETE FROM app.t WHERE id = 2", "FLUSH BINARY LOGS", "DELETE FROM app.t")
    assert Log(None, gtids, source.primary.address, ROOT, None).known == earlier
    purge(source.primary)
    with pytest.raises(Temporary, match="just purged"):
        Log(None, gtids, source.primary.address, ROOT, None)


def test_range_may_contain_the_join_guards_transaction(source):
    gtids, before = delete_rows(source)
    gtids |= source.commit(STATEMENT)
    assert (run_undo(source, gtids).verdict, sql(source.primary, "TABLE app.t")) == ("undone", before)


def test_archived_gtid_is_refused_if_the_primary_committed_it_at_another_time(source, monkeypatch):
    gtids, _ = delete_rows(source)
    source.catch_up()
    monkeypatch.setattr(
        f"{Log.__module__}.read_commits", lambda *args: dict.fromkeys(read_commits(*args), datetime.now(UTC))
    )
    assert f"different transactions as {gtids}" in run_undo(source, gtids).problem


@pytest.mark.quick_cases("primary")
@pytest.mark.parametrize("read_from", ["primary", "archive"])
def test_conflicts_are_found_among_transactions_that_python_does_not_read(source, read_from):
    source.commit("USE app", *ITEMS, "CREATE TABLE second LIKE t", "CREATE TABLE busy LIKE t")
    source.commit("INSERT INTO app.second TABLE app.t", "INSERT INTO app.busy TABLE app.t")

    def traffic(*tables):
        source.commit(*(f"UPDATE app.{table} SET u = u + 10 WHERE id = 4" for table in tables * 20))

    traffic("t", "second", "busy")
    gtids = source.commit("UPDATE app.t SET v = 'wrong' WHERE id < 4")
    traffic("second", "busy")
    source.commit("UPDATE app.t SET v = 'later' WHERE id = 1")
    # The scan has passed over this table so far, and must track it from here on.
    gtids |= source.commit("UPDATE app.second SET v = 'wrong' WHERE id < 4")
    traffic("busy")
    source.commit("BEGIN", "DELETE FROM app.busy WHERE id = 1", "UPDATE app.second SET v = '' WHERE id = 2", "COMMIT")
    # A row that has its wrong value again is a conflict only by its logged changes.
    source.commit("UPDATE app.second SET v = 'wrong' WHERE id = 2")
    source.commit("SET binlog_transaction_compression = ON", "UPDATE app.t SET v = 'later' WHERE id = 3")
    traffic("busy")
    if read_from == "archive":
        source.catch_up()

    def plan():
        result = run_undo(source, gtids, apply=False, by_column=True, skip_conflicts=True)
        return result, result.lines

    (result, _), calls, all_calls = same_without_scanner(plan, Scan, "_follow")
    assert set(result.listed) == {("app.t", "id=1"), ("app.t", "id=3"), ("app.second", "id=2")}
    assert calls * 4 < all_calls
    done = run_undo(source, gtids, skip_conflicts=True)
    assert (done.verdict, done.undone) == ("incomplete", 3)
