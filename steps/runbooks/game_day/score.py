"""Computes a game day's score as a percentage of the possible points, with a reason for each item.

A check that could not be measured scores no points but still counts toward the possible points. The exception is the
regression check, which is excluded if there are too few earlier runs.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from steps.core.report.verdict import Outcome, seconds
from steps.core.text import counted_or_no
from steps.runbooks.game_day.history import MIN_RUNS, Comparison
from steps.runbooks.game_day.state import SteadyCheck

PROOF, LOST, BUDGET, REDUNDANCY, STEADY, REGRESSION = 10, 30, 30, 10, 10, 10
MAX_POINTS = PROOF + LOST + BUDGET + REDUNDANCY + STEADY
"""Maximum points for a drill, excluding the regression check."""


@dataclass(frozen=True)
class Line:
    """One item in the score breakdown.

    Attributes:
        given: Awarded points.
        of: Possible points, or 0 if the item is excluded from the score.
        why: Explanation shown in the report.
    """

    title: str
    given: int
    of: int
    why: str


def not_run(why: str) -> list[Line]:
    """Return the score breakdown of a drill that did not start or wrote no report."""
    return [Line("all checks", 0, MAX_POINTS, why)]


def lines(report: Mapping[str, Any], after: SteadyCheck | None, comparison: Comparison) -> list[Line]:
    """Return the score breakdown of a drill.

    Args:
        after: Steady-state check after the drill, or None if it was not run.
    """
    verdict = str(report["verdict"])
    numbers: Mapping[str, Any] = report.get("numbers") or {}
    inconclusive = verdict in (Outcome.INVALID, Outcome.ABORTED)
    score_lines = [
        Line("the fault took effect and the drill completed", 0, PROOF, f"{verdict}: {report.get('sentence', '')}")
        if inconclusive
        else Line("the fault took effect and the drill completed", PROOF, PROOF, "confirmed by the drill")
    ]
    budget_lines = [
        _lost(report, numbers, inconclusive),
        _budget(report, numbers, inconclusive),
        _redundancy(report, inconclusive),
    ]
    if verdict == Outcome.FAIL and all(line.given == line.of for line in budget_lines):
        # Deduct the redundancy points if no score item explains the FAIL, as when a member could not be checked.
        reason = " ".join(str(reason) for reason in report.get("reasons") or []) or str(report.get("sentence"))
        budget_lines[-1] = Line(budget_lines[-1].title, 0, REDUNDANCY, f"FAIL: {reason}")
    score_lines += budget_lines
    if after is None:
        score_lines.append(Line("the cluster was steady afterwards", 0, STEADY, "not checked: the game day had ended"))
    elif after.steady:
        score_lines.append(
            Line("the cluster was steady afterwards", STEADY, STEADY, f"after {seconds(after.waited_seconds)}")
        )
    else:
        score_lines.append(Line("the cluster was steady afterwards", 0, STEADY, "; ".join(after.lacking)))
    return [*score_lines, _regression(numbers, comparison, inconclusive)]


def _lost(report: Mapping[str, Any], numbers: Mapping[str, Any], inconclusive: bool) -> Line:
    title, lost = "no acknowledged write was lost", numbers.get("lost_writes")
    if inconclusive:
        return Line(title, 0, LOST, "the drill is inconclusive")
    if lost is None:
        return Line(title, 0, LOST, "not verified")
    allowed = int((report.get("parameters") or {}).get("max_lost_writes") or 0)
    within_budget = lost <= allowed
    reason = f"{lost} lost of {numbers.get('acknowledged_writes') or 0:,} acknowledged, {allowed} allowed"
    return Line(title, LOST if within_budget else 0, LOST, reason)


def _budget(report: Mapping[str, Any], numbers: Mapping[str, Any], inconclusive: bool) -> Line:
    title, longest = "writes resumed within the budget", numbers.get("write_downtime_seconds")
    budget = (report.get("parameters") or {}).get("max_write_downtime_seconds")
    if inconclusive:
        return Line(title, 0, BUDGET, "the drill is inconclusive")
    if longest is None or budget is None:
        return Line(title, 0, BUDGET, "not measured")
    reason = f"writes stopped for {seconds(longest)}, the budget is {seconds(budget)}"
    if longest <= budget:
        return Line(title, BUDGET, BUDGET, reason)
    # The points fall linearly as downtime exceeds the budget, and reach zero at twice the budget.
    share = max(0.0, 2 - longest / budget) if budget else 0.0
    return Line(title, min(int(BUDGET * share), BUDGET - 1), BUDGET, reason)


def _redundancy(report: Mapping[str, Any], inconclusive: bool) -> Line:
    title, end = "full redundancy was restored", (report.get("measuring") or {}).get("end")
    if inconclusive:
        return Line(title, 0, REDUNDANCY, "the drill is inconclusive")
    if end != "recovered":
        return Line(title, 0, REDUNDANCY, str((report.get("measuring") or {}).get("end_reason") or "not measured"))
    duration = (report.get("numbers") or {}).get("full_redundancy_seconds")
    return Line(
        title, REDUNDANCY, REDUNDANCY, f"after {seconds(duration)}" if duration is not None else "no member was lost"
    )


def _regression(numbers: Mapping[str, Any], comparison: Comparison, inconclusive: bool) -> Line:
    title = "no regression in write downtime"
    if inconclusive:
        return Line(title, 0, REGRESSION, "the drill is inconclusive")
    if comparison.limit is None or comparison.median is None or comparison.worst is None:
        earlier_runs = counted_or_no(len(comparison.earlier), "comparable earlier run")
        reason = f"not scored: {earlier_runs}, {MIN_RUNS} are required"
        return Line(title, 0, 0, reason)
    longest = numbers.get("write_downtime_seconds")
    if longest is None:
        return Line(title, 0, REGRESSION, "not measured")
    reason = (
        f"{seconds(longest)}; the last {len(comparison.earlier)} runs had a median of {seconds(comparison.median)} "
        f"and a maximum of {seconds(comparison.worst)}; the limit is {seconds(comparison.limit)}"
    )
    return Line(title, 0 if comparison.regressed else REGRESSION, REGRESSION, reason)


def score(drills: Sequence[Sequence[Line]]) -> int:
    """Return the percentage of possible points, rounded down so that only a perfect result scores 100."""
    points = sum(line.given for drill_lines in drills for line in drill_lines)
    possible = sum(line.of for drill_lines in drills for line in drill_lines)
    return 100 * points // possible if possible else 0
