"""The `drill-report` step, and `drill-late-report` for a drill that was stopped before its report step."""

import json
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.run_folder import run_folder
from steps.core.advice import offer
from steps.core.declare import artifact, input_file, parameter, step
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.core.report.verdict import ERRORS, Outcome
from steps.drills import measurement as measurements
from steps.drills import options
from steps.drills.measurement import FILE as MEASUREMENT
from steps.drills.report import junit, page
from steps.drills.report.result import Result, evaluate, to_json
from steps.drills.verify import FILE as VERIFICATION
from steps.drills.verify import remove_verified_rows, write_verification
from steps.drills.workload import verification as verifications

FILES = ("report.html", "report.json", "report.xml")


@dataclass(frozen=True)
class DrillReportOutputs:
    verdict: str = parameter("Verdict: PASS, FAIL, INVALID or ABORTED.", is_global=True)
    write_downtime_seconds: float = parameter("Longest time without an acknowledged write, in seconds.", is_global=True)
    read_downtime_seconds: float | None = parameter(
        "Longest time without a successful read, in seconds.", is_global=True
    )
    app_downtime_seconds: float | None = parameter(
        "Longest time without a successful response from the application, in seconds. Empty if no application was "
        "monitored.",
        is_global=True,
    )
    lost_writes: int = parameter("Number of acknowledged writes that are missing.", is_global=True)
    in_doubt_writes: int = parameter("Number of writes whose outcome the client does not know.", is_global=True)
    new_primary: str = parameter("Pod name of the new primary.", is_global=True)
    report: str = parameter("Path of the HTML report in the bucket.", is_global=True)
    html: Path = artifact("HTML report.", "report.html")
    json: Path = artifact("JSON report.", "report.json")
    xml: Path = artifact("JUnit XML report.", "report.xml")
    verification: Path | None = artifact("Row count of each member and list of missing writes.", VERIFICATION)
    warning: str = parameter("Set if the application was still unavailable at the end.", is_global=True, default="")
    write_outages: int = parameter("Number of times that writes stopped for 0.5 s or more.", is_global=True, default=0)
    ended_sessions: str = parameter("The sessions that a switchover has ended.", is_global=True, default="")
    summary: str = parameter("The result in words.", is_global=True, default="")


@step("drill-report")
@options.keep_ledger
@input_file("--measurement", MEASUREMENT, "Measurement file written by drill-measure.")
def drill_report(keep_ledger: bool, measurement: Path) -> DrillReportOutputs:
    """Verify every acknowledged write, determine the verdict, and write the report as HTML, JSON and JUnit XML."""
    folder, measured = outputs_folder(), measurements.load(measurement)
    # Save the verification result to a file, so that the exit handler can write the report if this step stops.
    verification = write_verification(measured, folder, keep_ledger=keep_ledger)
    result = evaluate(measured, verifications.load(verification))
    outputs = replace(write(result, folder), verification=verification)
    _announce(result)
    if error := ERRORS.get(result.verdict.outcome):
        raise error(f"{result.verdict.outcome}: {' '.join(result.verdict.reasons)}", outputs=outputs)
    # After any other verdict, the exit handler removes the rows.
    if not keep_ledger:
        remove_verified_rows(measured, verification)
    return outputs


def _announce(result: Result) -> None:
    offer(*result.next_steps)
    verdict = result.verdict
    log("verdict-reached", verdict=verdict.outcome, sentence=verdict.sentence, reasons=verdict.reasons)


def write(result: Result, folder: Path) -> DrillReportOutputs:
    """Write the three reports into `folder` and return the step's outputs."""
    html, json_path, xml = folder / "report.html", folder / "report.json", folder / "report.xml"
    html.write_text(page.render(result))
    json_path.write_text(json.dumps(to_json(result), indent=1) + "\n")
    xml.write_bytes(junit.to_xml(result))
    return DrillReportOutputs(
        verdict=result.verdict.outcome.value,
        write_downtime_seconds=round(result.writes.longest, 3),
        read_downtime_seconds=round(result.reads.longest, 3) if result.reads else None,
        app_downtime_seconds=round(result.app.downtime.longest, 3) if result.app else None,
        lost_writes=result.lost,
        in_doubt_writes=result.in_doubt,
        new_primary=result.new_primary,
        report=f"{run_folder()}/report.html" if run_folder() else str(html),
        html=html,
        json=json_path,
        xml=xml,
        verification=None,
        warning=result.verdict.warning,
        write_outages=len(result.writes.outages),
        ended_sessions="\n".join(result.measurement.ended_sessions),
        summary=result.verdict.sentence,
    )


@dataclass(frozen=True)
class LateReportOutputs:
    made: bool = parameter("Whether this step wrote a report.")
    verdict: str = parameter(
        "Verdict: PASS, FAIL, INVALID or ABORTED. Empty if the drill ended without one.", is_global=True
    )
    html: Path | None = artifact("HTML report.", FILES[0])
    json: Path | None = artifact("JSON report.", FILES[1])
    xml: Path | None = artifact("JUnit XML report.", FILES[2])


@step("drill-late-report")
def drill_late_report() -> LateReportOutputs:
    """Write the report of a drill that was stopped before its report step, if a measurement exists."""
    with closing(Bucket.from_environment(connections=1)) as bucket:
        return late_report(bucket, run_folder(), outputs_folder())


def late_report(bucket: Bucket, source: str, folder: Path) -> LateReportOutputs:
    """Create the report from the run's artifacts, unless the run already has one.

    Args:
        source: The run's folder in the bucket.
        folder: Local directory for the report.
    """
    stored_keys = bucket.keys(f"{source}/")
    if f"{source}/{FILES[1]}" in stored_keys:
        log("report-skipped", why="the drill already has a report")
        return LateReportOutputs(False, read_verdict(bucket.get(f"{source}/{FILES[1]}")), None, None, None)
    if f"{source}/{MEASUREMENT}" not in stored_keys:
        is_lost = f"{source}/{measurements.LOST_FILE}" in stored_keys
        log("report-skipped", why="the measurement was lost" if is_lost else "nothing was measured")
        return LateReportOutputs(False, Outcome.INVALID.value if is_lost else "", None, None, None)
    for name in (MEASUREMENT, VERIFICATION):
        if f"{source}/{name}" in stored_keys:
            (folder / f"kept-{name}").write_bytes(bucket.get(f"{source}/{name}"))
    verification_file = folder / f"kept-{VERIFICATION}"
    verification = verifications.load(verification_file) if verification_file.exists() else None
    result = evaluate(measurements.load(folder / f"kept-{MEASUREMENT}"), verification)
    report = write(result, folder)
    _announce(result)
    return LateReportOutputs(True, report.verdict, report.html, report.json, report.xml)


def read_verdict(report: bytes) -> str:
    """Return the verdict from a ``report.json``, so that the exit handler can publish it as a global output."""
    return str(json.loads(report).get("verdict") or "")
