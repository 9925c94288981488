"""The `drill-late-report` step, which writes the report of a drill that was stopped before its report step."""

from __future__ import annotations

import json
import os
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

from steps.clients.s3.bucket import Bucket
from steps.core.declare import artifact, outputs_folder, parameter, step
from steps.core.log import log
from steps.drills import measurement
from steps.drills.measurement import FILE as MEASUREMENT
from steps.drills.report.result import evaluate
from steps.drills.report.step import write
from steps.drills.verify import FILE as VERIFICATION
from steps.drills.workload import verification as verifications

FILES = ("report.html", "report.json", "report.xml")


@dataclass(frozen=True)
class LateReportOutputs:
    made: bool = parameter("Whether this step wrote a report.")
    verdict: str = parameter(
        "Verdict in the run's report: PASS, FAIL, INVALID or ABORTED. Empty if there is no report.", is_global=True
    )
    html: Path | None = artifact("HTML report.", FILES[0])
    json: Path | None = artifact("JSON report.", FILES[1])
    xml: Path | None = artifact("JUnit XML report.", FILES[2])


@step("drill-late-report")
def drill_late_report() -> LateReportOutputs:
    """Write the report of a drill that was stopped before its report step, if a measurement exists."""
    with closing(Bucket.from_environment(connections=1)) as bucket:
        return late_report(bucket, os.environ.get("TIPHYS_ARTIFACT_FOLDER", ""), outputs_folder())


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
        log("report-skipped", why="nothing was measured")
        return LateReportOutputs(False, "", None, None, None)
    for name in (MEASUREMENT, VERIFICATION):
        if f"{source}/{name}" in stored_keys:
            (folder / f"kept-{name}").write_bytes(bucket.get(f"{source}/{name}"))
    verification_file = folder / f"kept-{VERIFICATION}"
    verification = verifications.load(verification_file) if verification_file.exists() else None
    result = evaluate(measurement.load(folder / f"kept-{MEASUREMENT}"), verification)
    report = write(result, folder)
    log(
        "verdict-reached",
        verdict=result.verdict.outcome,
        sentence=result.verdict.sentence,
        reasons=result.verdict.reasons,
    )
    return LateReportOutputs(True, report.verdict, report.html, report.json, report.xml)


def read_verdict(report: bytes) -> str:
    """Return the verdict from a ``report.json``, so that the exit handler can publish it as a global output."""
    return str(json.loads(report).get("verdict") or "")
