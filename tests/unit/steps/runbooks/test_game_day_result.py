"""Tests of a game day's score, verdict, regression check and reports."""

import re
from typing import Any
from xml.etree import ElementTree

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from steps.core.report.verdict import Outcome
from steps.runbooks.game_day import junit, page
from steps.runbooks.game_day.history import MIN_RUNS, comparable, compare
from steps.runbooks.game_day.result import GameDayOptions, Result, evaluate, to_json
from tests.help.runbooks.game_day_story import look, record, report, state

TWO = "switchover, crash"


def result(
    drills: str = TWO, reports: Any = None, history: Any = None, asked: GameDayOptions | None = None, **changes: Any
) -> Result:
    stored = state(drills, **changes)
    if reports is None:
        reports = {number: report(number, stored.entries[number - 1].fault) for number in stored.children}
    return evaluate(stored, reports, history or {}, asked or GameDayOptions())


def test_passing_drills_score_100() -> None:
    found = result()
    assert (found.outcome, found.score) == (Outcome.PASS, 100)
    assert "2 of 2 drills passed" in found.sentence and "no acknowledged write was lost" in found.sentence
    assert sum(line.of for item in found.drills for line in item.lines) == 180


@pytest.mark.parametrize(
    ("second", "outcome", "message"),
    [
        (report(2, "crash", 45.0, verdict="FAIL"), Outcome.FAIL, "Drill 2 (crash) failed"),
        (report(2, "crash", verdict="INVALID"), Outcome.INVALID, "is INVALID"),
        (report(2, "crash", verdict="ABORTED"), Outcome.ABORTED, "is ABORTED"),
        (None, Outcome.INVALID, "wrote no report"),
    ],
)
def test_drill_that_does_not_pass_loses_points_with_a_reason(second: Any, outcome: Outcome, message: str) -> None:
    found = result(reports={1: report(1, "switchover"), 2: second})
    assert found.outcome is outcome and found.score < 95
    assert message in " ".join(found.reasons)
    lost = [line for line in found.drills[1].lines if line.given < line.of]
    assert lost and all(line.why for line in lost)


def test_failed_drill_is_reported_with_its_first_reason() -> None:
    why = "Writes stopped for 45.0 s; the budget is 30.0 s."
    failed = report(2, "crash", 45.0, verdict="FAIL", reasons=[why, "12 writes in doubt."])
    reasons = " ".join(result(reports={1: report(1, "switchover"), 2: failed}).reasons)
    assert why in reasons and "in doubt" not in reasons


def test_lost_write_takes_precedence_over_an_abort() -> None:
    lost = report(
        2, "crash", verdict="FAIL", numbers={"write_downtime_seconds": 1.0, "lost_writes": 2, "acknowledged_writes": 9}
    )
    found = result(
        reports={1: report(1, "switchover", verdict="ABORTED"), 2: lost}, stopped="the kill switch is thrown"
    )
    assert found.outcome is Outcome.FAIL and "2 acknowledged writes were lost" in found.sentence
    (line,) = (item for item in found.drills[1].lines if "lost" in item.title)
    assert (line.given, line.of) == (0, 30) and "2 lost of 9" in line.why


@pytest.mark.parametrize("key", ["write_downtime_seconds", "lost_writes"])
def test_missing_measurement_scores_zero_and_counts_toward_the_maximum(key: str) -> None:
    incomplete = report(2, "crash")
    incomplete["numbers"] = incomplete["numbers"] | {key: None}
    found = result(reports={1: report(1, "switchover"), 2: incomplete})
    assert found.score < 100 and sum(line.of for item in found.drills for line in item.lines) == 180
    assert any(
        line.given == 0 and line.of == 30 and line.why in ("not measured", "not verified")
        for line in found.drills[1].lines
    )


def test_skipped_drills_lose_all_their_points() -> None:
    found = result(ran=1, stopped="the game day was stopped")
    assert (found.outcome, found.score) == (Outcome.ABORTED, 50)
    assert found.drills[1].verdict == "NOT RUN" and "the game day was stopped" in found.drills[1].lines[0].why


def test_unsteady_cluster_after_the_last_drill_fails() -> None:
    stored = state(TWO)
    stored.looks[2] = look("the group is not whole: 2/3 ONLINE")
    found = evaluate(stored, {1: report(1, "switchover"), 2: report(2, "crash")}, {}, GameDayOptions())
    assert found.outcome is Outcome.FAIL and "not steady after the last drill" in found.reasons[0]
    assert any(line.given == 0 and "2/3 ONLINE" in line.why for line in found.drills[1].lines)


def test_score_below_min_score_fails() -> None:
    reports = {1: report(1, "switchover"), 2: report(2, "crash", 31.0)}
    assert result(reports=reports, asked=GameDayOptions(min_score=90)).outcome is Outcome.PASS
    assert result(reports=reports, asked=GameDayOptions(min_score=100)).outcome is Outcome.FAIL


def slow(downtime: float = 9.0, before: tuple[float, ...] = (5.0, 5.2, 5.1, 4.9, 5.3), **asked: Any) -> Result:
    history = {"crash": [record(number, "crash", value) for number, value in enumerate(before)]}
    return result("crash", {1: report(1, "crash", downtime)}, history, GameDayOptions(**asked))


def test_regression_loses_points_and_fails_only_if_configured() -> None:
    quiet, loud = slow(), slow(fail_on_regression=True)
    assert quiet.outcome is Outcome.PASS and loud.outcome is Outcome.FAIL and quiet.score == loud.score == 90
    for found in (quiet, loud):
        assert "(crash) regressed" in " ".join(found.reasons) and found.drills[0].comparison.median == 5.1
    assert slow(7.0).score == 100, "less than 50% above the median"


def test_small_differences_are_not_regressions() -> None:
    assert slow(0.31, (0.1, 0.1, 0.1, 0.1, 0.1)).score == 100, "three times as long, and still only 0.2 s more"
    assert slow(1.2, (0.1, 0.1, 0.1, 0.1, 0.1)).score == 90
    assert slow(9.0, (5.0, 5.0, 9.5, 5.0, 5.0)).score == 100, "one of the last five runs was as slow"


def test_lasting_regression_is_reported_until_the_median_catches_up() -> None:
    usual = (5.0, 5.2, 5.1, 4.9, 5.3)
    assert [slow(9.0, usual + (9.0,) * more).drills[0].comparison.regressed for more in range(4)] == [True] * 3 + [
        False
    ]
    (message,) = slow(9.0, (*usual, 9.0)).reasons[1:]
    assert "maximum of 5.30 s (excluding the last 1, also regressed)" in message
    assert slow(9.0, (5.0, 9.5, 5.0, 5.0, 5.0, 5.0)).score == 100, "the slow run was not a regression at the time"


def test_drill_whose_workflow_failed_after_its_report_fails() -> None:
    """A workflow can fail in its undo step after the report has been written with the verdict PASS."""
    stored = state(TWO)
    stored.children[1].phase, stored.children[1].message = "Failed", "drill-undo: no primary"
    found = evaluate(stored, {1: report(1, "switchover"), 2: report(2, "crash")}, {}, GameDayOptions())
    assert found.outcome is Outcome.FAIL and "drill-undo: no primary" in found.reasons[0]
    assert found.score < 100 and found.sentence.startswith("1 of 2 drills passed")


def test_summary_mentions_incomplete_results() -> None:
    incomplete = report(2, "crash", verdict="FAIL", numbers={"write_downtime_seconds": None, "lost_writes": None})
    assert (
        "the results of 1 drill are incomplete" in result(reports={1: report(1, "switchover"), 2: incomplete}).sentence
    )
    alone = result("crash", {1: {**incomplete, "run": "gd-01-crash"}}).sentence
    assert "no downtime was measured, and no writes were verified" in alone


def test_recreated_cluster_starts_a_new_history() -> None:
    history = {"crash": [record(number, "crash", 1.0, cluster_uid="older") for number in range(5)]}
    assert result("crash", {1: report(1, "crash", 9.0)}, history, cluster_uid="older").score == 90
    found = result("crash", {1: report(1, "crash", 9.0)}, history, cluster_uid="newer")
    assert found.score == 100 and [item.cluster_uid for item in found.trends[0].records] == ["newer"]
    stored = {"crash": [record(number, "crash", 1.0) for number in range(5)]}
    assert result("crash", {1: report(1, "crash", 9.0)}, stored, cluster_uid="newer").score == 90, (
        "records without a UID match any cluster"
    )


def test_short_history_is_not_scored() -> None:
    found = slow(60.0, (1.0, 1.0))
    (line,) = (item for item in found.drills[0].lines if "regression" in item.title)
    assert (
        (line.given, line.of) == (0, 0)
        and "2 comparable earlier runs" in line.why
        and found.drills[0].comparison.limit is None
    )


def test_only_earlier_runs_with_the_same_parameters_are_compared() -> None:
    like = record(1, "crash", 1.0).like
    others = [
        record(1, "crash", 1.0),
        record(2, "crash", 1.0, like={**like, "writers": "8"}),
        record(3, "crash", 1.0, verdict="ABORTED"),
        record(4, "crash", 1.0, verdict="INVALID"),
        record(5, "crash", None),
        record(6, "crash", 1.0, game_day="gd"),
        record(7, "crash", 1.0, at="2027-01-01T00:00:00+00:00"),
        record(8, "crash", 8.0, verdict="FAIL"),
    ]
    found = comparable(others, "crash", like, before="2026-11-25T10:00:00+00:00", without="gd")
    assert [item.run for item in found] == ["old-1", "old-8"]


def test_added_or_removed_parameter_does_not_prevent_comparison() -> None:
    like = dict(record(1, "crash", 1.0).like)
    older = record(
        2, "crash", 1.0, like={key: value for key, value in like.items() if key != "writers"} | {"gone": "1"}
    )
    assert comparable([older], "crash", like, before="2026-11-25T10:00:00+00:00", without="gd") == [older]
    other = like | {"writers": "8"}
    assert comparable([older], "crash", other, before="2026-11-25T10:00:00+00:00", without="gd") == []


downtimes = st.lists(st.floats(0, 600), max_size=12)


@given(downtimes, st.floats(0, 600), st.integers(1, 1000), st.floats(0, 600))
def test_regression_exceeds_all_compared_runs(before: list[float], now: float, percent: int, floor: float) -> None:
    found = compare(now, [record(n, "crash", value) for n, value in enumerate(before)], percent, floor)
    assert found.earlier == tuple(before[-5:])
    if len(found.earlier) < MIN_RUNS:
        assert not found.regressed and found.limit is None
    else:
        assert found.median is not None and found.limit is not None
        counted = found.earlier[: max(0, len(found.earlier) - found.lasting)]
        assert found.limit >= max(*counted, found.median, found.median + floor)
        assert found.regressed == (now > found.limit)


kinds = st.tuples(
    st.sampled_from(["PASS", "FAIL", "INVALID", "ABORTED", "none"]),
    st.none() | st.floats(0, 300),
    st.none() | st.integers(0, 5),
    st.booleans(),
)


@settings(max_examples=60)
@given(st.lists(kinds, min_size=1, max_size=5), st.integers(0, 5), st.booleans())
def test_score_is_within_100_and_every_lost_point_has_a_reason(drills: list[Any], ran: int, stopped: bool) -> None:
    ran = min(ran, len(drills))
    stored = state(
        ", ".join(["crash"] * len(drills)), ran=ran, stopped="somebody did" if stopped or ran < len(drills) else ""
    )
    reports: dict[int, Any] = {}
    for number, (verdict, downtime, lost, steady) in enumerate(drills[:ran], 1):
        stored.looks[number] = look(*([] if steady else ["a member is gone"]))
        numbers = {"write_downtime_seconds": downtime, "lost_writes": lost, "acknowledged_writes": 7}
        reports[number] = None if verdict == "none" else report(number, "crash", verdict=verdict, numbers=numbers)
    found = evaluate(stored, reports, {}, GameDayOptions())
    assert 0 <= found.score <= 100
    lines = [line for item in found.drills for line in item.lines]
    assert all(0 <= line.given <= line.of and line.why for line in lines)
    assert (found.score == 100) == all(line.given == line.of for line in lines)
    assert found.score < 100 or all(item.verdict == "PASS" for item in found.drills)
    assert found.reasons and (found.outcome is Outcome.PASS) <= (
        all(item.verdict == "PASS" for item in found.drills) and not stored.stopped
    )
    assert page.context(found, frozenset()) and junit.to_xml(found) and to_json(found)["score"] == found.score


def test_page_shows_drills_scores_and_trends_and_escapes_input() -> None:
    script = "<script>alert(1)</script>"
    history = {"crash": [record(n, "crash", 5.0 + n / 10, run=f"old-{n}{script}") for n in range(6)]}
    reports = {1: report(1, "switchover", sentence=script, verdict="FAIL"), 2: report(2, "crash", 9.5)}
    found = result(reports=reports, history=history)
    text = page.render(found, frozenset({1}))
    assert script not in text and "&lt;script&gt;" in text
    assert 'href="drills/01-switchover.html"' in text and "drills/02-crash.html" not in text
    # The chart shows six earlier runs and this run. It is rendered twice, for wide and for narrow screens.
    assert len(re.findall(r'class="earlier v-PASS"', text)) == 12 and len(re.findall(r'class="mine v-PASS"', text)) == 2
    assert "this run: 9.50 s" in text and f"a score of {found.score}" in text
    for line in (line for item in found.drills for line in item.lines):
        assert line.title in text


def test_junit_has_a_case_for_each_drill() -> None:
    reports = {
        1: report(1, "switchover"),
        2: report(2, "crash", 45.0, verdict="FAIL"),
        3: report(3, "freeze", verdict="INVALID"),
    }
    found = result(
        "switchover, crash, freeze, delete-pod",
        reports,
        ran=3,
        stopped="it was stopped",
        asked=GameDayOptions(min_score=90),
    )
    suite = ElementTree.fromstring(junit.to_xml(found)).find("testsuite")
    assert suite is not None
    cases = {str(item.get("name")): [child.tag for child in item] for item in suite}
    assert cases == {
        "01 switchover": [],
        "02 crash": ["failure"],
        "03 freeze": ["error"],
        "04 delete-pod": ["skipped"],
        "the cluster is steady at the end": ["skipped"],
        "the score is at least 90": ["failure"],
    }
    slower = slow(fail_on_regression=True)
    assert b'type="REGRESSION"' in junit.to_xml(slower)


def test_warning_of_a_drill_leads_the_headline() -> None:
    warned = report(1, "switchover") | {"warning": "Warning: it is down."}
    found = result(reports={1: warned, 2: report(2, "crash")})
    assert found.outcome is Outcome.PASS
    assert found.sentence.startswith("Warning: it is down (drill 1, switchover). 2 of 2")
