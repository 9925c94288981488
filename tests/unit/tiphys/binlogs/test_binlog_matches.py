"""Tests of the GTID set and the undo command that `tiphys binlogs list` prints for all its matches."""

from datetime import UTC, datetime

from steps.clients.mysql.gtid import Gtid
from steps.clients.mysql.tokens import Name
from tiphys.binlogs.matches import Matches
from tiphys.binlogs.remedies import remedies
from tiphys.binlogs.summary import Change, Summary

GROUP = "3e11fa47-71ca-11e1-9e33-c80aa9429562"
TIME = datetime(2026, 1, 1, tzinfo=UTC)


def summary(number, kind="update", history="live"):
    return Summary(Gtid(GROUP, number), TIME, history, {Change(kind, Name("shop", "items")): 1})


def text_for(summaries):
    matches = Matches()
    for item in summaries:
        matches.add(item)
    return " ".join(matches.lines(matches.commands(["tiphys submit"], ["tiphys binlogs list"])))


def test_ddl_is_left_out_of_the_set():
    text = text_for([summary(1), summary(2, "alter"), summary(3)])
    assert f"gtid={GROUP}:1:3 " in text and "omits 1 transaction" in text


def test_long_set_is_inserted_by_the_shell():
    text = text_for(summary(10**6 + 2 * number) for number in range(1000))
    assert GROUP not in text and '"$(tiphys binlogs list' in text and f"--until {TIME.isoformat()}" in text


def test_set_that_exceeds_the_parameter_gives_no_command():
    text = text_for(summary(10**6 + 2 * number) for number in range(13_000))
    assert "tiphys submit" not in text and "shorter periods" in text


def test_transactions_of_different_archived_histories_give_no_set():
    matches = Matches()
    matches.add(summary(1, history="old"))
    matches.add(summary(2, history="new"))
    assert not matches.gtids


def test_work_tables_of_a_restore_get_no_commands():
    def commands(*name):
        change = Summary(Gtid(GROUP, 1), TIME, "h", {Change("insert", Name(*name)): 1}, damaged=[Name(*name)])
        return remedies([change], "demo", [])

    assert not commands("tiphys_0a1b2c3d_0", "t") and not commands("shop", "tiphys_0a1b2c3d_new_0123456789ab")
    assert not commands("tiphys_0a1b2c3d_12") and commands("tiphys_demo", "t")
