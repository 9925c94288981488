"""Formats a game day's result as JUnit XML, with test cases for each drill, the final steady state and the score."""

from datetime import datetime

from steps.core.report.junit import Suite
from steps.core.report.verdict import Outcome
from steps.runbooks.game_day.result import NOT_RUN, Result


def to_xml(result: Result) -> bytes:
    """Return the content of report.xml.

    A FAIL verdict is a failure, and so is a regression if `fail-on-regression` is set. INVALID and ABORTED verdicts are
    errors. Drills that did not run are skipped.
    """
    state = result.state
    suite = Suite(f"game-day.{state.cluster}", state.started_at, _seconds(state.started_at, state.ended_at))
    for drill in result.drills:
        title, reason = f"{drill.number:02d} {drill.entry.label}", f"{drill.verdict}: {drill.sentence}"
        downtime = float(drill.numbers.get("write_downtime_seconds") or 0.0)
        if drill.verdict == NOT_RUN:
            suite.case(title, 0.0, "", skipped=drill.sentence)
        elif drill.verdict in (Outcome.INVALID, Outcome.ABORTED):
            suite.case(title, downtime, reason, type=drill.verdict, kind="error")
        elif drill.verdict == Outcome.PASS and drill.comparison.regressed and result.criteria.fail_on_regression:
            limit = drill.comparison.limit or 0.0
            failure = f"writes stopped for {downtime:.3f} s, the regression limit from recent runs is {limit:.3f} s"
            suite.case(title, downtime, failure, type="REGRESSION")
        else:
            suite.case(title, downtime, "" if drill.verdict == Outcome.PASS else reason, type=drill.verdict)
    last_check = state.looks.get(len(state.entries))
    unsteady = "" if last_check is None or last_check.steady else "; ".join(last_check.lacking)
    suite.case(
        "the cluster is steady at the end",
        0.0,
        unsteady,
        skipped="" if last_check else "the game day ended before its last drill",
    )
    if min_score := result.criteria.min_score:
        failure = f"the score is {result.score}" if result.score < min_score else ""
        suite.case(f"the score is at least {min_score}", 0.0, failure)
    return suite.to_xml()


def _seconds(start: str, end: str) -> float:
    return (datetime.fromisoformat(end) - datetime.fromisoformat(start)).total_seconds() if end else 0.0
