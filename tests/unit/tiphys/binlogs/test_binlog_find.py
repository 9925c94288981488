"""Tests of relative times, unusual transactions and repair commands in `tiphys binlogs list`."""

import time
from datetime import UTC, datetime

import click
import pytest

from steps.clients.mysql.gtid import Gtid
from steps.clients.mysql.tokens import Name
from tiphys.binlogs.charsets import decode_text
from tiphys.binlogs.remedies import remedies
from tiphys.binlogs.shortlist import Shortlist
from tiphys.binlogs.statements import damaged_tables
from tiphys.binlogs.summary import Change, Summary
from tiphys.binlogs.window import parse_window

NOW = datetime(2026, 12, 18, 18, tzinfo=UTC)
UPDATE = Change("update", Name("shop", "orders"))


def window(**options):
    return parse_window(NOW, **dict.fromkeys(["around", "window", "since", "until"]) | options, now=NOW)


@pytest.fixture
def in_seoul():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "KST-9")
        time.tzset()
        yield
    time.tzset()


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10m", "2026-12-18T17:50:00+00:00"),
        ("1h30m", "2026-12-18T16:30:00+00:00"),
        ("2 hours ago", "2026-12-18T16:00:00+00:00"),
        ("now-1d", "2026-12-17T18:00:00+00:00"),
        ("21:58", "2026-12-18T21:58:00+09:00"),
        ("2:58", "2026-12-19T02:58:00+09:00"),
        ("yesterday 2:58 pm", "2026-12-18T14:58:00+09:00"),
        ("21:58Z", "2026-12-17T21:58:00+00:00"),
        ("17:58:30 Europe/Berlin", "2026-12-18T17:58:30+01:00"),
    ],
)
def test_durations_and_times_of_day_refer_to_the_past(in_seoul, text, expected):
    assert window(around=text).focus.isoformat() == window(since=text).begin.isoformat() == expected


def test_surrogate_pair_is_text_in_utf16_but_not_in_ucs2():
    pair, utf16, ucs2 = bytes.fromhex("D94ADCDB"), 54, 35
    assert (decode_text(pair, utf16), decode_text(pair, ucs2), decode_text(b"\0a", ucs2)) == ("\U000628db", None, "a")


def test_period_that_has_not_ended_yet_ends_today():
    assert window(since="17:50Z", until="18:10Z").end == NOW.replace(minute=10)


@pytest.mark.parametrize("options", [{"around": "25:00"}, {"since": "10"}, {"since": "17:50Z", "until": "17:40Z"}])
def test_invalid_periods_are_refused(options):
    with pytest.raises(click.UsageError):
        window(**options)


@pytest.mark.parametrize(
    "difference",
    [{"updated": {UPDATE: (3,)}}, {"statement": "UPDATE orders SET n = 0"}, {"changes": {UPDATE: 9}}],
)
def test_transaction_with_other_columns_statement_or_size_is_unusual(difference):
    shortlist = Shortlist(5, NOW, only_unusual=True, tables=(), kinds=frozenset())
    for number in range(100):
        statement = f"UPDATE orders SET n = '{number}' WHERE id IN ({'1, ' * number}2)"
        values = {"changes": {UPDATE: 10}, "updated": {UPDATE: (1,)}, "statement": statement}
        shortlist.add(Summary(Gtid("u", number), NOW, "h", **values | (difference if number == 40 else {})))
    assert [summary.gtid.number for summary in shortlist.result()[0]] == [40]


@pytest.mark.parametrize(
    ("sql", "parameter"),
    [
        ("DROP TABLE a, `b.c`", "-p 'tables=db.a,db.`b.c`'"),
        ("ALTER TABLE a DROP COLUMN b", "-p tables=db.a"),
        ("RENAME TABLE a TO tmp, b TO a, tmp TO b", "-p tables=db.a,db.b"),
        ("DROP DATABASE shop", "-p 'tables=shop.*'"),
        ("CREATE TABLE a (id INT)", None),
        ("DROP USER a", None),
    ],
)
def test_destructive_ddl_gets_a_recover_command(sql, parameter):
    summary = Summary(Gtid("u", 1), NOW, "h", {Change("ddl"): None}, damaged=damaged_tables(sql, "db"))
    assert [remedy.words[2] for remedy in remedies([summary], "c", [])] == [parameter] * 3 * bool(parameter)
