"""Tests of undo-transaction on a cluster whose binlog archive is missing, behind or outdated."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from steps.backups.binlogs.archive.documents import Fork
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.commits import read_commits
from steps.cluster.state.join_guard import STATEMENT
from steps.core.errors import Temporary
from steps.runbooks.undo_transaction.source import Log
from tests.help.backups.binlogs import purge, sql
from tests.help.mysql.group import ROOT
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
