"""Tests that a retry of `verify-data` repeats no finished stage, with a real API server and S3."""

from dataclasses import replace

import pytest

from steps.backups.scratch import records
from steps.backups.sealed_report import SEALED
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.digests import digest_of
from steps.core.errors import Refused, Temporary
from steps.core.outputs import digest_output, outputs_folder
from steps.runbooks.verify_backup import data
from tests.help.backups.physical import s3_environment
from tests.help.runbooks.verify_results import ORDER

AT = records.now()
RESULTS = {
    "objects": records.ObjectsResult(1, 1, 1.0),
    "scratch": records.ScratchTimes("stages", AT, AT, "9.7.4", 1),
    "restore": records.RestoreResult(AT, AT, rows=7),
    "checks": records.DataResult(AT, AT),
    "replay": records.ReplayResult(transactions=3),
}


@pytest.fixture
def attempt(api, own_moto_bucket, tmp_path_factory, monkeypatch):
    """Run the step in a new folder, as a new pod does. Return the stages that it has started."""
    for name, value in (s3_environment(own_moto_bucket) | {"TIPHYS_ARTIFACT_FOLDER": "runs/run-1"}).items():
        monkeypatch.setenv(name, value)

    def run(fails="", results=RESULTS, **changes):
        folder, started = tmp_path_factory.mktemp("pod"), []
        monkeypatch.setenv("STEP_OUTPUTS", str(folder))

        def stage(name):
            started.append(name)
            if name == fails:
                raise Temporary("S3 is unavailable")
            if name == "scratch":
                kube.create("innodbclusters", new_cluster("stages", ClusterRequest(1, 0)))
            if name == "checks":
                (folder / SEALED).write_bytes(b"sealed")
            return results[name]

        for name in results:
            monkeypatch.setattr(data, f"verify_{name}", lambda *_, name=name: stage(name))
        request = replace(ORDER, **{"scratch": "stages", "mode": "full", "binlogs": True} | changes)
        (folder / records.ORDER).write_bytes(records.dump_record(request))
        try:
            data.verify_data.function(folder / records.ORDER)
        except Temporary:
            assert fails
        return started

    with api.connect("tiphys") as kube:
        monkeypatch.setattr(data.client, "connect", lambda _: kube)
        yield run
        if kube.find_cluster("stages"):
            kube.delete("innodbclusters", "stages")


def test_retry_continues_with_the_interrupted_stage(attempt):
    assert attempt(fails="objects") == ["objects"]
    assert attempt(fails="restore") == ["objects", "scratch", "restore"]
    assert attempt(fails="replay") == ["restore", "checks", "replay"]
    checks = (outputs_folder() / records.CHECKS).read_bytes()
    assert (outputs_folder() / digest_output(records.CHECKS)).read_text() == digest_of(checks), "for the late report"
    assert attempt() == ["replay"]
    assert records.load_record(records.RestoreResult, outputs_folder() / records.RESTORATION) == RESULTS["restore"]
    assert (outputs_folder() / SEALED).read_bytes() == b"sealed"


def test_retry_refuses_a_record_that_was_replaced_in_the_bucket(attempt, own_moto_bucket):
    attempt(fails="replay")
    own_moto_bucket.put(f"runs/run-1/{records.CHECKS}", records.dump_record(records.DataResult(AT, AT, notes=("",))))
    with pytest.raises(Refused, match="is not the file that this run has written"):
        attempt()


def test_damaged_files_and_mode_objects_need_no_scratch_cluster(attempt):
    damaged = replace(RESULTS["objects"], damaged=(records.Damage("a.zst", "is missing"),))
    assert attempt(results=RESULTS | {"objects": damaged}) == ["objects"]
    assert attempt(mode="objects") == ["objects"]


def test_failed_restore_is_not_checked(attempt):
    failed = replace(RESULTS["restore"], error="a chunk is invalid")
    assert attempt(results=RESULTS | {"restore": failed}) == ["objects", "scratch", "restore"]
