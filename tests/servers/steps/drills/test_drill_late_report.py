"""Tests of building the report for an aborted drill from the files in the bucket."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.drills import measurement as measurements
from steps.drills.measurement import Measurement, save_outputs
from steps.drills.report.step import drill_report, late_report
from steps.drills.workload import verification
from tests.help.drills.story import measurement, verified
from workflows.failover_drill import build

FOLDER = "runs/w/uid"


def put_measurement(bucket: Bucket, folder: Path) -> None:
    m = measurement(end="aborted", end_reason="the step received a stop signal (SIGTERM)")
    measurements.save(m, folder / "m")
    bucket.put(f"{FOLDER}/measurement.json.gz", (folder / "m").read_bytes())


@pytest.mark.variation
def test_aborted_drill_uploads_its_own_measurement(
    own_moto_bucket: Bucket, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    settings = {
        "S3_ENDPOINT": own_moto_bucket.client.meta.endpoint_url,
        "S3_BUCKET": own_moto_bucket.name,
        "AWS_ACCESS_KEY_ID": "a",
        "AWS_SECRET_ACCESS_KEY": "b",
        "S3_REGION": "us-east-1",
        "STEP_OUTPUTS": str(tmp_path),
    }
    stopped = measurement(end="aborted", end_reason="the step received a stop signal (SIGTERM)")
    assert save_outputs(stopped).end == "aborted" and "measurement-upload-failed" in capfd.readouterr().err
    for name, value in settings.items():
        monkeypatch.setenv(name, value)
    save_outputs(stopped)
    assert "TIPHYS_ARTIFACT_FOLDER" in capfd.readouterr().err and not own_moto_bucket.keys("runs/")
    monkeypatch.setenv("TIPHYS_ARTIFACT_FOLDER", FOLDER)
    save_outputs(measurement())
    assert not own_moto_bucket.keys("runs/"), "Argo uploads the measurement of a completed drill"
    save_outputs(stopped)
    assert late_report(own_moto_bucket, FOLDER, tmp_path).verdict == "ABORTED"


def test_late_report_is_built_from_the_measurement(own_moto_bucket: Bucket, tmp_path: Path) -> None:
    put_measurement(own_moto_bucket, tmp_path)
    outputs = late_report(own_moto_bucket, FOLDER, tmp_path)
    assert (
        outputs.made
        and outputs.verdict == "ABORTED"
        and outputs.html is not None
        and outputs.json is not None
        and outputs.xml is not None
    )
    found = json.loads(outputs.json.read_text())
    assert found["verdict"] == "ABORTED" and found["numbers"]["lost_writes"] is None
    assert "were not verified" in found["sentence"] and "received a stop signal" in outputs.html.read_text()


def test_late_report_includes_an_earlier_verification(own_moto_bucket: Bucket, tmp_path: Path) -> None:
    put_measurement(own_moto_bucket, tmp_path)
    verification.save(verified(measurement()), tmp_path / "v")
    own_moto_bucket.put(f"{FOLDER}/verification.json", (tmp_path / "v").read_bytes())
    outputs = late_report(own_moto_bucket, FOLDER, tmp_path)
    assert outputs.json is not None and json.loads(outputs.json.read_text())["numbers"]["lost_writes"] == 0


def test_report_step_verifies_writes_unless_already_verified(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    m, calls = measurement(), list[tuple[str, bool]]()

    def verify(namespace: str, measured: Measurement, *, keep_ledger: bool) -> verification.Verification:
        calls.append((namespace, keep_ledger))
        return verified(measured, lose={(0, 3)})

    monkeypatch.setattr(client, "connect", lambda namespace: namespace)
    monkeypatch.setattr(verification, "verify", verify)
    monkeypatch.setattr("steps.drills.verify.warn_of_unsound_members", lambda cluster: None)
    inputs, outputs = tmp_path / "in", tmp_path / "out"
    inputs.mkdir()
    measurements.save(m, inputs / "measurement.json.gz")
    monkeypatch.setenv("STEP_INPUTS", str(inputs))
    monkeypatch.setenv("STEP_OUTPUTS", str(outputs))
    assert CliRunner().invoke(drill_report, ["--keep-ledger=true"]).exit_code == 20
    assert calls == [("tiphys", True)] and (outputs / "lost-writes").read_text() == "1"
    assert verification.load(outputs / "verification.json").lost, "a late report needs this file"


def test_no_late_report_without_a_measurement_or_if_a_report_exists(own_moto_bucket: Bucket, tmp_path: Path) -> None:
    assert not late_report(own_moto_bucket, FOLDER, tmp_path).made
    put_measurement(own_moto_bucket, tmp_path)
    own_moto_bucket.put(f"{FOLDER}/report.json", b'{"verdict": "FAIL"}')
    outputs = late_report(own_moto_bucket, FOLDER, tmp_path)
    assert not outputs.made and outputs.verdict == "FAIL", "the exit handler must keep the report step's verdict"
    assert outputs.html is None and not (tmp_path / "report.html").exists()


def test_exit_handler_runs_undo_first_and_without_s3() -> None:
    spec = build().to_dict()["spec"]
    templates = {each["name"]: each for each in spec["templates"]}
    (undo,), (late,), (last,) = templates[spec["onExit"]]["steps"]
    assert last["template"] == "tiphys-notify"
    assert undo["template"] == "drill-undo"
    not_dry, not_refused, has_failed = undo["when"].split(" && ")
    assert "dry-run" in not_dry and "internal_unchanged" in not_refused
    assert late["template"] == "drill-late-report"
    assert late["when"] == undo["when"] and has_failed == "{{workflow.status}} != Succeeded"
    assert not any(item["name"].startswith("S3") for item in templates["drill-undo"]["container"]["env"])
    assert not templates["drill-undo"]["inputs"].get("artifacts")
