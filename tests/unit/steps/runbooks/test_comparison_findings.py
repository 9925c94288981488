"""Tests of the verdict of compare-members, and of how it describes differences."""

import pytest

from steps.backups.comparison.members.findings import MAX_LINES, State, group_members, minority_of
from steps.backups.comparison.members.tables import differing_runs
from steps.backups.dumping.applier_hold import next_gtid
from steps.clients.mysql.gtid import Gtid, GtidSet

PODS = ["demo-0", "demo-1", "demo-2"]


def groups(values: str):
    return group_members({f"demo-{number}": value for number, value in enumerate(values)})


@pytest.mark.parametrize(
    ("values", "minority"),
    [("aab", ["demo-2"]), ("baa", ["demo-0"]), ("ab", []), ("abc", []), ("aabb", []), ("aabca", ["demo-2", "demo-3"])],
)
def test_minority_needs_a_majority(values, minority):
    assert minority_of(groups(values)) == minority


@pytest.mark.parametrize(
    ("differences", "advice"),
    [
        (["aab"], "In the minority: demo-2."),
        (["baa"], "demo-0 (the primary). Clients saw the primary's data, so the majority may be wrong."),
        (["abc"], "No member is in the majority"),
        (["baa", "aba", "aab"], "No member is in the majority"),
    ],
)
def test_summary_names_the_minority_but_no_keys(differences, advice):
    state = State("run", table=["shop", "orders"])
    for values in differences:
        state.add("id = 12345", groups(values))
    summary = state.summary("demo", PODS, "demo-0", "team")
    assert advice in summary and "12345" not in summary


def test_state_stays_small_and_counts_every_table():
    state = State("run")
    for number in range(1000):
        state.table, state.table_lines = ["shop", f"t{number}"], 0
        for _ in range(20):
            state.add("x" * 10_000, groups("aab"))
    assert (state.different, len(state.lines)) == (1000, MAX_LINES)
    assert len(state.to_json()) < 100_000


def test_only_the_same_run_resumes():
    state = State("run", table=["shop", "orders"], low=[5, "4142"])
    assert State.resume(state.to_json(), "run") == state
    for text in (state.to_json(), "", "[]", '{"other": 1}'):
        assert State.resume(text, "next") == State("next")


def test_consecutive_keys_form_runs():
    usual = {(key,): 0 for key in range(1, 8)}
    other = {(1,): 0, (4,): 0, (5,): 1, (6,): 0, (7,): 0, (9,): 0}
    found = [(run, missing) for run, _, missing in differing_runs({"a": usual, "b": usual, "c": other})]
    assert found == [([(2,), (3,)], ["c"]), ([(5,)], []), ([(9,)], ["a", "b"])]


def test_next_gtid_continues_the_interval_that_grew():
    earlier = GtidSet.parse("a:1-10:1000001-1000005,b:1-3")
    assert next_gtid(earlier, GtidSet.parse("a:1-20:1000001-1000005,b:1-4")) == Gtid("a", 21)
    assert next_gtid(earlier, earlier) is None
