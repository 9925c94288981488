"""The `game-day-report` and `game-day-late-report` steps, which write the report and update the drill history."""

import json
from contextlib import closing
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.core import advice
from steps.core.declare import artifact, parameter, step
from steps.core.errors import BadParameters
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.core.report.reading import read_report
from steps.core.report.verdict import ERRORS, Outcome
from steps.drills.report.step import LateReportOutputs, read_verdict
from steps.runbooks.game_day import drill_runs, history, junit, page, state
from steps.runbooks.game_day.options import ReportOptions
from steps.runbooks.game_day.result import GameDayOptions, Result, evaluate, records_of, to_json
from steps.runbooks.game_day.state import State
from steps.runbooks.game_day.step import finalize


@dataclass(frozen=True)
class GameDayReportOutputs:
    verdict: str = parameter("Verdict: PASS, FAIL, INVALID or ABORTED.", is_global=True)
    score: int = parameter("Score from 0 to 100.", is_global=True)
    drills_passed: str = parameter("Number of drills that passed out of the total, such as 2 of 3.", is_global=True)
    regressions: int = parameter("Number of drills whose write downtime regressed.", is_global=True)
    report: str = parameter("Path of the HTML report in the bucket.", is_global=True)
    html: Path | None = artifact("HTML report.", "report.html")
    json: Path | None = artifact("JSON report.", "report.json")
    xml: Path | None = artifact("JUnit XML report.", "report.xml")
    warning: str = parameter("Set if a drill left the application unavailable.", is_global=True, default="")
    summary: str = parameter("The result in words.", is_global=True, default="")
    drills: Path | None = artifact("The HTML reports of the drills.", page.FOLDER, default=None)


@dataclass(frozen=True)
class GameDayLateReportOutputs(LateReportOutputs):
    """Outputs of the `game-day-late-report` step. The files are None if the step wrote no report."""

    drills: Path | None = artifact("The HTML reports of the drills.", page.FOLDER, default=None)


@step("game-day-report")
def game_day_report(options: ReportOptions) -> GameDayReportOutputs:
    """Evaluate a game day, write its report and add its drills to the history. The exit code reflects the verdict."""
    with closing(Bucket.from_environment(connections=4)) as bucket:
        day_state = state.load(bucket, options.workflow)
        if day_state is None:
            raise BadParameters(
                f"The bucket has no saved state for game day {options.workflow}. Run game-day-run first."
            )
        outputs, result = make(bucket, day_state, _criteria(options), outputs_folder())
    if error := ERRORS.get(result.outcome):
        raise error(f"{result.outcome}: {' '.join(result.reasons)}", outputs=outputs)
    return outputs


@step("game-day-late-report")
def game_day_late_report(options: ReportOptions) -> GameDayLateReportOutputs:
    """Write the report of a game day that started but was stopped before its report step."""
    with closing(Bucket.from_environment(connections=4)) as bucket:
        day_state = state.load(bucket, options.workflow)
        if day_state is None:
            log("report-skipped", why="the game day had not started")
            return GameDayLateReportOutputs(False, "", None, None, None)
        report_key = f"{state.folder(options.workflow)}/report.json"
        if report_key in bucket.keys(f"{state.folder(options.workflow)}/"):
            log("report-skipped", why="the game day already has a report")
            return GameDayLateReportOutputs(False, read_verdict(bucket.get(report_key)), None, None, None)
        finalize(client.connect(options.namespace), day_state)
        state.save(bucket, day_state)
        outputs, _ = make(bucket, day_state, _criteria(options), outputs_folder())
        return GameDayLateReportOutputs(
            True, outputs.verdict, outputs.html, outputs.json, outputs.xml, drills=outputs.drills
        )


def _criteria(options: ReportOptions) -> GameDayOptions:
    return GameDayOptions(
        options.min_score, options.fail_on_regression, options.regression_percent, options.regression_floor_seconds
    )


def make(
    bucket: Bucket, day_state: State, criteria: GameDayOptions, folder: Path
) -> tuple[GameDayReportOutputs, Result]:
    """Evaluate a game day, update the drill history, and write the HTML, JSON and JUnit reports to `folder`."""
    reports = {number: drill_runs.report_of(bucket, child) for number, child in day_state.children.items()}
    for record in records_of(day_state, reports).values():
        history.write(bucket, record)
    faults = {entry.fault for entry in day_state.entries}
    now = datetime.now(UTC)
    earlier = {
        fault: history.read(bucket, day_state.namespace, day_state.cluster, fault, now) for fault in sorted(faults)
    }
    result = evaluate(day_state, reports, earlier, criteria)
    day_folder = state.folder(day_state.game_day)
    pages = frozenset(
        drill.number
        for drill in result.drills
        if drill.child and drill_runs.copy_page(bucket, drill.child, folder / page.page_name(drill))
    )
    html, json_path, xml = folder / "report.html", folder / "report.json", folder / "report.xml"
    html.write_text(page.render(result, pages))
    json_path.write_text(json.dumps(to_json(result), indent=1) + "\n")
    xml.write_bytes(junit.to_xml(result))
    log(
        "verdict-reached",
        verdict=result.outcome,
        score=result.score,
        sentence=result.sentence,
        reasons=list(result.reasons),
    )
    if result.outcome is not Outcome.PASS:
        check = advice.check_cluster(day_state.cluster, result.sentence)
        advice.offer(check, read_report(day_state.game_day, day_state.namespace, "The game day did not pass."))
    # A notification shows only the first advice, which must belong to the warning.
    for drill in sorted(result.drills, key=lambda drill: not (drill.report or {}).get("warning")):
        advice.offer(*advice.loads(json.dumps((drill.report or {}).get("next", []))))
    passed = sum(drill.verdict == Outcome.PASS for drill in result.drills)
    outputs = GameDayReportOutputs(
        verdict=result.outcome.value,
        score=result.score,
        drills_passed=f"{passed} of {len(result.drills)}",
        regressions=sum(drill.comparison.regressed for drill in result.drills),
        report=f"{day_folder}/report.html",
        html=html,
        json=json_path,
        xml=xml,
        warning=result.warning,
        summary=result.sentence,
        drills=folder / page.FOLDER if pages else None,
    )
    return outputs, result
