"""Pure functions that compute a game day's result from its state, its drill reports and the drill history."""

from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from steps.clients.kube.workflows import FAILED
from steps.core.report.verdict import Outcome, seconds
from steps.core.text import counted_or_no
from steps.runbooks.game_day import score as scores
from steps.runbooks.game_day.history import (
    COMPARABLE_VERDICTS,
    Comparison,
    Record,
    comparable,
    compare,
    record_of,
    sortable_time,
)
from steps.runbooks.game_day.plan import Entry, are_comparable
from steps.runbooks.game_day.score import Line
from steps.runbooks.game_day.state import DrillRun, State, SteadyCheck

SCHEMA = 1
"""Schema version of report.json. Adding fields does not change it."""

NOT_RUN = "NOT RUN"


@dataclass(frozen=True)
class GameDayOptions:
    """The criteria for a game day's verdict. See :mod:`steps.runbooks.game_day.options` for each field."""

    min_score: int = 0
    fail_on_regression: bool = False
    regression_percent: float = 50.0
    regression_floor_seconds: float = 1.0


@dataclass(frozen=True)
class Drill:
    """One drill of a game day and its result.

    Attributes:
        number: Position in the game day, starting at 1.
        child: The drill's run. None if it was not started.
        report: Content of the drill's report.json. None if there is no report.
        verdict: PASS, FAIL, INVALID, ABORTED or NOT RUN.
        sentence: One-sentence summary of the result.
        before: Steady-state check before the drill.
        after: Steady-state check after the drill.
        comparison: Comparison with earlier runs.
        lines: The drill's score breakdown.
    """

    number: int
    entry: Entry
    child: DrillRun | None
    report: Mapping[str, Any] | None
    verdict: str
    sentence: str
    before: SteadyCheck | None
    after: SteadyCheck | None
    comparison: Comparison
    lines: Sequence[Line]

    @property
    def numbers(self) -> Mapping[str, Any]:
        """The durations and counts from the drill's report."""
        return (self.report or {}).get("numbers") or {}

    @property
    def points(self) -> str:
        """The awarded and possible points, such as ``80 of 90``."""
        return f"{sum(line.given for line in self.lines)} of {sum(line.of for line in self.lines)}"


@dataclass(frozen=True)
class Trend:
    """The results of one kind of drill over time.

    Attributes:
        label: The fault name and the parameters that were set in the list of drills.
        records: All runs with the same parameters, oldest first, including those of this game day.
        own: Names of this game day's runs.
        comparison: Comparison of the last run in `own` with earlier runs.
    """

    label: str
    records: Sequence[Record]
    own: frozenset[str]
    comparison: Comparison


@dataclass(frozen=True)
class Result:
    """The evaluated result of a game day.

    Attributes:
        trends: One trend for each kind of drill.
        score: Score from 0 to 100.
        sentence: One-sentence summary of the result.
        reasons: Sentences that explain the verdict.
        warning: The warning of the last drill that has one. `sentence` starts with it.
    """

    state: State
    criteria: GameDayOptions
    drills: Sequence[Drill]
    trends: Sequence[Trend]
    score: int
    outcome: Outcome
    sentence: str
    reasons: Sequence[str]
    warning: str = ""


def records_of(state: State, reports: Mapping[int, Mapping[str, Any] | None]) -> dict[int, Record]:
    """Return a history record for each drill that has a report, keyed by the drill's position in the game day."""
    records = {}
    for number, report in reports.items():
        if report is not None:
            entry, child = state.entries[number - 1], state.children[number]
            records[number] = record_of(report, state.game_day, entry.like, child.report, state.cluster_uid)
    return records


def evaluate(
    state: State,
    reports: Mapping[int, Mapping[str, Any] | None],
    history: Mapping[str, Sequence[Record]],
    criteria: GameDayOptions,
) -> Result:
    """Evaluate a game day.

    Args:
        reports: Each drill's report.json, keyed by drill number. None for a drill without a report.
        history: Records of each fault, oldest first.
    """
    own = records_of(state, reports)
    drills = [
        _drill(state, number, reports.get(number), own.get(number), history, criteria)
        for number in range(1, len(state.entries) + 1)
    ]
    points = scores.score([drill.lines for drill in drills])
    last_check = state.looks.get(len(state.entries))
    failed, others = _failures(drills, points, criteria, last_check), _other_reasons(state, drills)
    if failed:
        outcome = Outcome.FAIL
    elif state.stopped or any(drill.verdict in (Outcome.ABORTED, NOT_RUN) for drill in drills):
        outcome = Outcome.ABORTED
    elif any(drill.verdict == Outcome.INVALID for drill in drills):
        outcome = Outcome.INVALID
    else:
        outcome = Outcome.PASS
    reasons = [*failed, *others] or ["Every drill passed, and the cluster was steady before and after each one."]
    reasons += _regressions(drills) if not criteria.fail_on_regression else []
    warning = _warning(drills)
    return Result(
        state,
        criteria,
        drills,
        _trends(drills, own, history, state.cluster_uid),
        points,
        outcome,
        f"{warning} {_sentence(outcome, drills, points)}".strip(),
        reasons,
        warning,
    )


def _warning(drills: Sequence[Drill]) -> str:
    for drill in reversed(drills):
        if warning := (drill.report or {}).get("warning"):
            return f"{warning.removesuffix('.')} (drill {drill.number}, {drill.entry.fault})."
    return ""


def _drill(
    state: State,
    number: int,
    report: Mapping[str, Any] | None,
    record: Record | None,
    history: Mapping[str, Sequence[Record]],
    criteria: GameDayOptions,
) -> Drill:
    entry, child = state.entries[number - 1], state.children.get(number)
    comparison = Comparison(())
    if record is not None:
        records = history.get(entry.fault, ())
        earlier = comparable(
            records,
            entry.fault,
            entry.like,
            before=record.at,
            without=state.game_day,
            cluster_uid=state.cluster_uid,
        )
        downtime = record.downtime if record.counts else None
        comparison = compare(downtime, earlier, criteria.regression_percent, criteria.regression_floor_seconds)
    checks = state.looks.get(number - 1), state.looks.get(number)
    if report is not None and child is not None and report["verdict"] == Outcome.PASS and child.phase in FAILED:
        # The drill passed but a later step of its run failed, so the fault may not have been rolled back.
        reason = (
            f"The drill's verdict is PASS, but its run ended in phase {child.phase}: {child.message or 'no message'}."
        )
        report = {**report, "verdict": Outcome.FAIL, "sentence": reason, "reasons": [reason]}
    if report is not None:
        lines = scores.lines(report, checks[1], comparison)
        verdict, sentence = str(report["verdict"]), str(report.get("sentence") or "")
    elif child is not None:
        verdict = Outcome.ABORTED if state.stopped and number == max(state.children) else Outcome.INVALID
        sentence = (
            "The drill wrote no report "
            f"({child.phase or 'not finished'}{': ' + child.message if child.message else ''})."
        )
        lines = scores.not_run(sentence)
    else:
        verdict, sentence = NOT_RUN, f"Not run: {state.stopped or 'the game day had ended'}."
        lines = scores.not_run(sentence)
    return Drill(number, entry, child, report, verdict, sentence, *checks, comparison, lines)


def _failures(
    drills: Sequence[Drill], points: int, criteria: GameDayOptions, last_check: SteadyCheck | None
) -> list[str]:
    reasons = [
        f"Drill {drill.number} ({drill.entry.label}) failed: {drill.sentence}{_cause(drill)}"
        for drill in drills
        if drill.verdict == Outcome.FAIL
    ]
    if last_check is not None and not last_check.steady:
        reasons.append(f"The cluster was not steady after the last drill: {'; '.join(last_check.lacking)}.")
    if criteria.fail_on_regression:
        reasons += _regressions(drills)
    if points < criteria.min_score:
        reasons.append(f"The score is {points}, below the required minimum of {criteria.min_score}.")
    return reasons


def _cause(drill: Drill) -> str:
    """Return the first reason that a drill's report gives for its verdict. The caller appends it to the summary.

    Return an empty string if there is no reason, or if the summary already includes it.
    """
    reason = next(iter((drill.report or {}).get("reasons") or []), "")
    return f" {reason}" if reason and reason not in drill.sentence else ""


def _regressions(drills: Sequence[Drill]) -> list[str]:
    return [
        f"Drill {drill.number} ({drill.entry.label}) regressed: writes stopped for "
        f"{seconds(drill.numbers['write_downtime_seconds'])}, while the last {len(drill.comparison.earlier)} runs had "
        f"a median of {seconds(drill.comparison.median)} and a maximum of {seconds(drill.comparison.worst)}"
        f"{f' (excluding the last {drill.comparison.lasting}, also regressed)' if drill.comparison.lasting else ''}."
        for drill in drills
        if drill.comparison.regressed and drill.comparison.median is not None and drill.comparison.worst is not None
    ]


def _other_reasons(state: State, drills: Sequence[Drill]) -> list[str]:
    reasons = [f"The game day ended before its last drill: {state.stopped}."] if state.stopped else []
    return reasons + [
        f"Drill {drill.number} ({drill.entry.label}) is {drill.verdict}: {drill.sentence}"
        for drill in drills
        if drill.verdict not in (Outcome.PASS, Outcome.FAIL, NOT_RUN)
    ]


def _trends(
    drills: Sequence[Drill], own: Mapping[int, Record], history: Mapping[str, Sequence[Record]], cluster_uid: str
) -> list[Trend]:
    trends: dict[tuple[str, tuple[tuple[str, str], ...]], Trend] = {}
    for drill in drills:
        entry = drill.entry
        key = entry.fault, tuple(sorted(entry.like.items()))
        own_records = {
            own[other.number].run: own[other.number]
            for other in drills
            if other.number in own and _is_comparable(other.entry, entry)
        }
        earlier = [
            record
            for record in history.get(entry.fault, ())
            if record.run not in own_records
            and are_comparable(entry.fault, record.like, entry.like)
            and record.same_cluster(cluster_uid)
        ]
        records = sorted([*earlier, *own_records.values()], key=lambda record: sortable_time(record.at))
        counted = [record for record in records if record.counts]
        trends[key] = Trend(_trend_label(entry), counted, frozenset(own_records), drill.comparison)
    return list(trends.values())


def _is_comparable(entry: Entry, other: Entry) -> bool:
    return entry.fault == other.fault and are_comparable(entry.fault, entry.like, other.like)


def _trend_label(entry: Entry) -> str:
    """Return a trend's label: the fault name, followed by any explicit parameters that can affect write downtime."""
    parameters = [f"{key}={value}" for key, value in entry.given.items() if key in entry.like]
    return f"{entry.fault} {' '.join(parameters)}".strip()


def _sentence(outcome: Outcome, drills: Sequence[Drill], points: int) -> str:
    passed = sum(drill.verdict == Outcome.PASS for drill in drills)
    text = f"{passed} of {counted_or_no(len(drills), 'drill')} passed, with a score of {points} of 100"
    # Leave out aborted and invalid drills, because their measurements are unreliable.
    counted = [drill.numbers for drill in drills if drill.verdict in COMPARABLE_VERDICTS]
    if counted:
        downtimes = [
            float(numbers["write_downtime_seconds"])
            for numbers in counted
            if numbers.get("write_downtime_seconds") is not None
        ]
        lost = [int(numbers["lost_writes"]) for numbers in counted if numbers.get("lost_writes") is not None]
        loss_text = f"{counted_or_no(sum(lost), 'acknowledged write')} {'was' if sum(lost) < 2 else 'were'} lost"
        text += f"; writes stopped for at most {seconds(max(downtimes))}" if downtimes else "; no downtime was measured"
        text += f", and {loss_text if lost else 'no writes were verified'}"
        if incomplete := len(counted) - min(len(downtimes), len(lost)):
            text += f"; the results of {counted_or_no(incomplete, 'drill')} are incomplete"
    if regressed := sum(drill.comparison.regressed for drill in drills):
        text += f"; {counted_or_no(regressed, 'drill')} regressed"
    return f"The game day was stopped early: {text}." if outcome is Outcome.ABORTED else f"{text}."


def to_json(result: Result) -> dict[str, Any]:
    """Return the content of report.json, which has a stable schema.

    The top-level keys are:

    - ``schema``, ``kind``, ``verdict``, ``score``, ``sentence``, ``reasons``, ``parameters``.
    - ``run``, ``namespace``, ``cluster``, ``started_at``, ``ended_at``, ``stopped``.
    - ``drills``: each drill's verdict, figures, score breakdown and comparison with earlier runs.
    - ``looks``: the steady-state checks, keyed by the number of the preceding drill.
    - ``trends``: the write downtime history of each kind of drill.
    """
    state = result.state
    return {
        "schema": SCHEMA,
        "kind": "game-day",
        "verdict": result.outcome,
        "score": result.score,
        "sentence": result.sentence,
        "reasons": list(result.reasons),
        "run": state.game_day,
        "namespace": state.namespace,
        "cluster": state.cluster,
        "started_at": state.started_at,
        "ended_at": state.ended_at,
        "stopped": state.stopped,
        "drills": [
            {
                "number": drill.number,
                "drill": drill.entry.label,
                "fault": drill.entry.fault,
                "run": drill.child.run if drill.child else "",
                "verdict": drill.verdict,
                "sentence": drill.sentence,
                "numbers": dict(drill.numbers),
                "steady_before": drill.before.steady if drill.before else None,
                "steady_after": drill.after.steady if drill.after else None,
                "score": [asdict(line) for line in drill.lines],
                "comparison": asdict(drill.comparison),
                "report": drill.child.report if drill.child else "",
            }
            for drill in result.drills
        ],
        "looks": {str(number): asdict(check) for number, check in state.looks.items()},
        "trends": [
            {
                "drill": trend.label,
                "median": trend.comparison.median,
                "limit": trend.comparison.limit,
                "runs": [
                    {
                        "run": record.run,
                        "at": record.at,
                        "verdict": record.verdict,
                        "write_downtime_seconds": record.downtime,
                        "own": record.run in trend.own,
                    }
                    for record in trend.records
                ],
            }
            for trend in result.trends
        ],
        "parameters": asdict(result.criteria),
    }
