"""The `verify-report` and `verify-late-report` steps, which decide the verdict and write the report."""

import json
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from steps.backups.catalog import leases
from steps.backups.catalog.verifications import VERIFICATIONS
from steps.backups.scratch.records import (
    CHECKS,
    OBJECTS,
    ORDER,
    REPLAY,
    RESTORATION,
    SCRATCH,
    DataResult,
    ObjectsResult,
    ReplayResult,
    RestoreResult,
    ScratchTimes,
    VerificationRequest,
    now,
    parse_record,
    seconds_between,
)
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import shutdown_of
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.clients.s3.run_folder import run_folder
from steps.cluster.model import client
from steps.core.advice import manual, offer
from steps.core.declare import artifact, option, parameter, step
from steps.core.digests import require_unchanged, was_written
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.core.parameters import NAMESPACE_NAME, OBJECT_NAME
from steps.core.report.reading import read_report
from steps.core.report.verdict import ERRORS, Outcome
from steps.core.submission import submit
from steps.orchestration.verification import page
from steps.orchestration.verification.verdict import Result, judge
from steps.runbooks.verify_backup.step import RPO_HELP

HTML, JSON, XML = "report.html", "report.json", "report.xml"
RECORDS = (ORDER, OBJECTS, SCRATCH, RESTORATION, CHECKS, REPLAY)


@dataclass(frozen=True)
class VerifyReportOutputs:
    verdict: str = parameter("PASS, FAIL, INVALID or ABORTED.", is_global=True)
    rto_seconds: float | None = parameter(
        "Seconds from the request for a new cluster until the data was usable. Empty if it never became usable.",
        is_global=True,
    )
    rpo_seconds: float | None = parameter(RPO_HELP, is_global=True)
    report: str = parameter("Path of the HTML report in the bucket.", is_global=True)
    html: Path | None = artifact("The report as HTML.", HTML)
    json: Path | None = artifact("The report as JSON.", JSON, is_input=True)
    xml: Path | None = artifact("The report as JUnit XML.", XML)
    comparison: str = parameter(
        "Result of compare=source: equal, different, partial, not-run or not-requested.", is_global=True, default=""
    )
    comparison_detail: str = parameter(
        "The findings of compare=source, or the reason why it did not run.", is_global=True, default=""
    )
    summary: str = parameter("The result in words.", is_global=True, default="")


@step("verify-report")
def verify_report() -> VerifyReportOutputs:
    """Decide the verdict from the results of the earlier steps, write the report, and store the verdict in S3."""
    with closing(Bucket.from_environment(connections=2)) as bucket:
        result = read_result(bucket, run_folder(), stopped=False)
        assert result is not None, "verify-prepare always writes the request"
        reported = publish(bucket, run_folder(), result, outputs_folder())
    if error := ERRORS.get(result.outcome):
        raise error(f"{result.outcome}: {' '.join(result.problems)}", outputs=reported)
    return reported


@step("verify-late-report")
@option("--namespace", required=True, type=NAMESPACE_NAME, help="Namespace of the workflow.")
@option("--workflow", required=True, type=OBJECT_NAME, help="Name of the workflow that ended early.")
def verify_late_report(namespace: str, workflow: str) -> VerifyReportOutputs:
    """Write a partial report for a verification that ended early. If a report exists, return its outputs."""
    kube = client.connect(namespace)
    runs = kube.all("workflows", fields=f"metadata.name={workflow}")
    stopped = any(shutdown_of(run) for run in runs if name_of(run) == workflow)
    with closing(Bucket.from_environment(connections=2)) as bucket:
        return late_report(bucket, run_folder(), outputs_folder(), stopped=stopped)


def late_report(bucket: Bucket, place: str, folder: Path, *, stopped: bool) -> VerifyReportOutputs:
    """Build a report from the records that a run left in the bucket. Do not rebuild a report that already exists.

    Args:
        bucket: The artifact bucket.
        place: The run's folder in the bucket.
        folder: The local directory for the report files.
        stopped: Whether a user stopped the run.
    """
    if content := _own_file(bucket, place, JSON):
        log("report-skipped", why="the run already has a report")
        stored = json.loads(content)
        outputs = VerifyReportOutputs(
            str(stored["verdict"]), stored["rto_seconds"], stored["rpo_seconds"], f"{place}/{HTML}", None, None, None
        )
        compared = stored.get("comparison", {})
        return replace(
            outputs,
            comparison=compared.get("status", ""),
            comparison_detail=compared.get("detail", ""),
            summary=stored.get("sentence", ""),
        )
    result = read_result(bucket, place, stopped=stopped)
    if result is None:
        log("report-skipped", why="the verification never started")
        return VerifyReportOutputs("", None, None, "", None, None, None)
    return publish(bucket, place, result, folder)


def read_result(bucket: Bucket, place: str, *, stopped: bool) -> Result | None:
    """Compute a run's verdict from its records in S3. Return None if the verification request was never written."""

    def record[T](kind: type[T], name: str) -> T | None:
        content = _own_file(bucket, place, name)
        return None if content is None else parse_record(kind, content, name)

    request = record(VerificationRequest, ORDER)
    if request is None:
        return None
    return judge(
        request,
        record(ObjectsResult, OBJECTS),
        record(ScratchTimes, SCRATCH),
        record(RestoreResult, RESTORATION),
        record(DataResult, CHECKS),
        record(ReplayResult, REPLAY),
        ended_at=now(),
        stopped=stopped,
    )


def _own_file(bucket: Bucket, place: str, name: str) -> bytes | None:
    """Return a file that a step of this run has stored, or None. Raise Refused if it was replaced."""
    if not was_written(name):
        return None
    try:
        content = bucket.get(f"{place}/{name}")
    except ObjectNotFound:
        return None
    require_unchanged(name, content)
    return content


def publish(bucket: Bucket, place: str, result: Result, folder: Path) -> VerifyReportOutputs:
    """Write the HTML, JSON and XML reports into `folder`, and store the verdict in the backup bucket.

    An INVALID or ABORTED verdict is not stored, because it would hide the verdict of an earlier run.
    """
    html, json_path, xml = folder / HTML, folder / JSON, folder / XML
    html.write_text(page.render(result))
    json_path.write_text(json.dumps(page.to_json(result), indent=1, default=str) + "\n")
    xml.write_bytes(page.to_xml(result))
    report = f"{place}/{HTML}" if place else str(html)
    log("verdict-reached", verdict=result.outcome, sentence=result.sentence, problems=result.problems)
    order = result.order
    if result.sound is False or (order.max_age is not None and order.age_seconds > order.max_age):
        problem = "failed its verification" if result.sound is False else "is older than max-age"
        reason = f"{order.backup} {problem}, so a new backup is needed."
        elsewhere = manual(f"Back up {order.cluster} at its own site, and check that the mirror copies it.", reason)
        offer(elsewhere if order.location.parameters else submit("backup", reason, cluster=order.cluster))
    if result.outcome is not Outcome.PASS:
        offer(read_report(order.run, order.namespace, f"The verdict for {order.backup} is {result.outcome}."))
    if order.location.parameters:
        with closing(order.location.open()) as backups:
            _store_verdict(order.location.verdict_store(bucket, backups), result, report)
    else:
        _store_verdict(bucket, result, report)
    return VerifyReportOutputs(
        result.outcome.value,
        result.rto_seconds,
        result.rpo_seconds,
        report,
        html,
        json_path,
        xml,
        comparison=result.comparison.status,
        comparison_detail=result.comparison.detail,
        summary=result.sentence,
    )


def _store_verdict(bucket: Bucket, result: Result, report: str) -> None:
    if result.outcome in (Outcome.PASS, Outcome.FAIL):
        key = f"{VERIFICATIONS}/{result.order.backup}/{result.order.run}.json"
        bucket.put(key, json.dumps(summary(result, report), indent=1).encode())
        log("verdict-stored", key=key)
    # Release the read lease that `verify-prepare` took to protect the backup from pruning.
    bucket.delete(f"{leases.FOLDER}/{result.order.backup}/{result.order.run}.lingers")


def summary(result: Result, report: str) -> dict[str, Any]:
    """Return the verdict record that `tiphys backups list` and `prune-backups` read."""
    return {
        "backup": result.order.backup,
        "namespace": result.order.namespace,
        "verdict": result.outcome.value,
        "at": result.ended_at,
        "rtoSeconds": result.rto_seconds,
        "rpoSeconds": result.rpo_seconds,
        "run": result.order.run,
        "report": report,
        "mode": result.order.mode,
        "sound": result.sound,
        "problems": list(result.problems),
        "comparison": result.comparison.status,
        "load": _load_timing(result),
        "replay": _replay_timing(result),
    }


def _load_timing(result: Result) -> dict[str, float] | None:
    restoration = result.restoration
    # A sound backup counts even with the verdict FAIL, because a restore that exceeds max-rto is a valid measurement.
    if not (result.sound and result.scratch and restoration) or restoration.resumed:
        return None
    return {
        "bytes": result.order.bytes + result.order.base_bytes,
        "seconds": seconds_between(restoration.started_at, restoration.ended_at),
        "startSeconds": seconds_between(result.scratch.requested_at, restoration.started_at),
    }


def _replay_timing(result: Result) -> dict[str, float] | None:
    replay = result.replay
    if not result.sound or replay is None or replay.transactions is None:
        return None
    if replay.resumed or replay.incomplete:  # It has applied only some of the transactions that it counts.
        return None
    return {"transactions": replay.transactions, "seconds": replay.seconds}
