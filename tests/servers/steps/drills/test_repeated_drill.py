"""Tests of a measuring step that starts again after its fault was injected, against a real API server."""

from unittest.mock import Mock

import pytest
from click.testing import CliRunner

from steps.clients.kube import cordon
from steps.clients.s3.bucket import Bucket
from steps.cluster.health.records import judge_records
from steps.cluster.locks import cluster_lock, past_runs
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.errors import BadParameters, StepError, VerdictAborted, VerdictInvalid
from steps.core.outputs import UNCHANGED
from steps.drills.measurement import save_outputs
from steps.drills.report.step import late_report
from steps.orchestration.rollback.step import roll_back_run
from steps.runbooks.failover_drill.step import drill_measure
from steps.runbooks.node_drain_drill.step import drain_measure
from tests.help.backups.scratch import workflow
from tests.help.drills.story import measurement
from tests.help.local.apiserver import object_of
from tests.help.runbooks.reap import kube as kube  # Imported as a pytest fixture.

RUN = "run-1"
FOLDER = "runs/run-1/uid"
AT = "2027-01-04T10:00:00+00:00"


@pytest.fixture(autouse=True)
def drill(kube, monkeypatch, tmp_path):
    monkeypatch.setenv("TIPHYS_WORKFLOW", RUN)
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.delenv("S3_BUCKET", raising=False)
    kube.create("innodbclusters", new_cluster("demo", ClusterRequest(3, 1)))
    workflow(kube, RUN)


def record(kube, run=RUN, fault="crash"):
    past = past_runs.PastRun(workflow=run, operation=fault, at=AT, state={"target": "demo-0"})
    return past_runs.add(ClusterHandle(kube, "demo"), past, needs_lock=True)


def inject(kube, run=RUN, fault="crash"):
    cluster_lock.acquire(ClusterHandle(kube, "demo"), cluster_lock.ClusterLock(run, fault, AT))
    assert record(kube, run, fault)


def start(command=drill_measure, **environment):
    options = ["--fault=crash"] if command is drill_measure else []
    target = ["--namespace=tiphys", "--cluster=demo", f"--workflow={RUN}"]
    return CliRunner().invoke(command, [*target, *options], env=environment, catch_exceptions=False)


def test_second_start_ends_the_fault_and_says_when_it_was_injected(kube, tmp_path):
    kube.create("nodes", object_of("Node", "node-1"))
    inject(kube, fault="drain-node")
    cordon.cordon(kube, "node-1", cordon.Cordon(RUN, "tiphys", AT))
    result = start(drain_measure)
    assert result.exit_code == VerdictInvalid.exit_code
    assert f"injected the fault drain-node at {AT} (target: demo-0)" in result.stderr
    assert "The measurement was lost" in result.stderr
    assert not cordon.is_cordoned(kube.get("nodes", "node-1"))
    assert not (tmp_path / UNCHANGED).exists(), "the exit handler must run"


def test_argo_retry_is_recognized_after_another_drill_and_an_expired_approval(kube):
    inject(kube)
    roll_back_run.function("tiphys", "demo", RUN, True)
    workflow(kube, "run-2")
    inject(kube, "run-2")
    kube.patch_cluster("demo", {"metadata": {"labels": {"tiphys.dev/protected": "on"}}})
    result = start(TIPHYS_CAN_ASK="false", TIPHYS_APPROVED_AT="2020-01-01T00:00:00Z")
    assert result.exit_code == VerdictInvalid.exit_code and "nothing was changed" not in result.stderr
    assert cluster_lock.read(kube.cluster("demo")).workflow == "run-2"


def test_new_run_with_the_same_name_may_inject_its_fault(kube):
    inject(kube)
    kube.delete("workflows", RUN)
    uid = workflow(kube, RUN)
    assert start().exit_code == BadParameters.exit_code, "the drill goes on to read the missing root Secret"
    assert record(kube)
    annotation = kube.cluster("demo").annotations[past_runs.ANNOTATION]
    assert uid in annotation and annotation.count(RUN) == 1


def test_fault_is_recorded_only_once_and_only_under_the_lock(kube):
    with pytest.raises(StepError, match="has lost the lock"):
        record(kube)
    inject(kube)
    assert not record(kube)


@pytest.mark.variation
@pytest.mark.parametrize("is_uploaded", [False, True])
def test_exit_handler_publishes_the_same_verdict(kube, own_moto_bucket, monkeypatch, tmp_path, is_uploaded):
    monkeypatch.setattr(Bucket, "from_environment", Mock(return_value=own_moto_bucket))
    monkeypatch.setattr(Bucket, "close", Mock())
    monkeypatch.setenv("TIPHYS_ARTIFACT_FOLDER", FOLDER)
    inject(kube)
    if is_uploaded:
        save_outputs(measurement(end="aborted", end_reason="the step received a stop signal (SIGTERM)"))
    error, verdict = (VerdictAborted, "ABORTED") if is_uploaded else (VerdictInvalid, "INVALID")
    assert start().exit_code == error.exit_code
    assert late_report(own_moto_bucket, FOLDER, tmp_path).verdict == verdict


@pytest.mark.variation
def test_record_with_an_unknown_field_is_read_and_a_damaged_one_refuses(kube):
    inject(kube)
    stored = kube.cluster("demo").annotations[past_runs.ANNOTATION]
    kube.annotate("innodbclusters", "demo", {past_runs.ANNOTATION: stored.replace('"at"', '"new": 1, "at"')})
    assert past_runs.find(kube, kube.cluster("demo"), RUN).at == AT
    kube.annotate("innodbclusters", "demo", {past_runs.ANNOTATION: stored[:-5]})
    assert start().exit_code == past_runs.DamagedPastRuns.exit_code
    with pytest.raises(past_runs.DamagedPastRuns) as error:
        record(kube)
    assert error.value.advice[0].manual.endswith(f"innodbcluster demo -n tiphys {past_runs.ANNOTATION}-")
    assert [each.advice for each in judge_records(kube.cluster("demo"))] == [error.value.advice]
    kube.annotate("innodbclusters", "demo", {past_runs.ANNOTATION: None})
    assert record(kube) and not judge_records(kube.cluster("demo"))
