"""Tests of the summaries that shorten a repeated replay analysis."""

import base64
import zlib
from random import Random

import pytest

from steps.backups.binlogs import summaries
from steps.backups.binlogs.summaries import CoarseSet, Summaries, Summary
from steps.clients.mysql.gtid import Gtid, GtidSet

UUID = "8a94f357-aab4-11df-86ab-c80aa9420000"


def gtids(text):
    return GtidSet.parse(f"{UUID}:{text}")


def test_coarse_set_keeps_the_longest_gaps(monkeypatch):
    monkeypatch.setattr(summaries, "MAX_GAPS", 2)
    monkeypatch.setattr(summaries, "_MAX_PENDING", 2)
    coarse = CoarseSet(gtids("1"))
    for number in (3, 20, 22, 27, 24, 100, 103):
        coarse.add([Gtid(UUID, number)])
    assert coarse.merged() == gtids("1-3:20-27:100-103")


def test_short_run_is_left_out_only_if_few_transactions_remain():
    summary = Summary(effective=gtids("1-10:14-20:501-90000"))
    assert summary.worth_leaving_out(gtids("1-600")) == gtids("11-13:21-500")
    assert summary.worth_leaving_out(gtids("1-90000")) == gtids("21-500")


@pytest.mark.parametrize(
    ("wanted", "is_used"), [("3-8", True), ("3-8:11-20", True), ("3-9", False), ("2-8", False), ("3-7", False)]
)
def test_summary_is_used_only_if_transactions_were_added_after_its_pieces(wanted, is_used):
    summary = Summary(known=gtids("1-10"), analyzed=gtids("3-8"))
    assert Summaries(a=summary).find("a", gtids(wanted)) == (summary if is_used else Summary())
    assert Summaries(a=summary).find("b", gtids(wanted)) == Summary()


def test_oldest_summaries_are_dropped_to_fit():
    random = Random(1)
    many = Summaries()
    for name in "abcdefghij":
        many[name] = Summary(decisive=GtidSet.of_numbers(UUID, random.sample(range(1, 10**9), 1000)))
    loaded = Summaries()
    loaded.load(text := many.encode())
    assert len(text) <= summaries.MAX_CHARACTERS
    assert "a" not in loaded and loaded["j"] == many["j"]


@pytest.mark.parametrize("content", [b"{", b"1", b'[["a", ["x"]]]', b'[["a", ["", ""]]]', b'[[[], ["", "", "", ""]]]'])
def test_unreadable_summaries_are_ignored(content):
    loaded = Summaries()
    for text in ("", "false", "{{=unresolved}}", base64.urlsafe_b64encode(zlib.compress(content)).decode()):
        loaded.load(text)
    assert not loaded
