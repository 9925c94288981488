"""Tests of leases, pruning and reports with a bucket that is full, read-only or down."""

import os
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest
from click.testing import CliRunner

from steps.backups.binlogs.archive.layout import archives_of
from steps.backups.catalog.leases import hold_backup, read_lease
from steps.backups.catalog.listing import read_catalog
from steps.backups.scratch.folder_bucket import FolderBucket
from steps.clients.s3 import time_limits
from steps.clients.s3.inventory import delete_objects
from steps.clients.s3.retry import ObjectUnreadable, StorageFull
from steps.clients.s3.upload import Upload
from steps.core import advice
from steps.core.caveats import take_caveats
from steps.core.declare import artifact, parameter, step
from steps.core.errors import FoundCritical, StepError
from steps.core.outputs import outputs_folder
from steps.core.report.reading import read_report
from tests.help.s3.faults import ALWAYS, Fault, bucket_of
from tests.help.s3.pieces import GeneratedArchive
from tests.help.s3.shared_bucket import prune, put_backup
from tests.help.waiting import eventually

FULL = (400, "XMinioAdminBucketQuotaExceeded")
DENIED = (403, "AccessDenied")


def refusal(answer=FULL):
    return Fault("PUT", times=ALWAYS, answer=answer)


@pytest.fixture
def proxy(faulty):
    take_caveats()
    faulty[1].meet()
    return faulty[1]


@pytest.fixture
def bucket(faulty, proxy):
    with closing(bucket_of(faulty[0].environment(S3_ENDPOINT=proxy.url))) as opened:
        delete_objects(opened, opened.keys(""))
        yield opened


@pytest.mark.parametrize("answer", [FULL, (403, "QuotaExceeded"), (507, "XMinioStorageFull"), DENIED])
def test_required_lease_fails_without_retries(bucket, proxy, answer):
    proxy.meet(fault := refusal(answer))
    with pytest.raises(ObjectUnreadable if answer == DENIED else StorageFull), read_lease(bucket, "base"):
        pass
    assert fault.hits == 1


@pytest.mark.parametrize("answer", [FULL, DENIED])
def test_optional_lease_warns_and_is_written_when_the_bucket_allows_it(bucket, proxy, answer):
    proxy.meet(refusal(answer))
    with read_lease(bucket, "backup", beat_seconds=0.02, required=False):
        proxy.meet()
        eventually(lambda: bucket.keys("readers/"))
    (caveat,) = take_caveats()
    assert "pruning could delete" in caveat.reason and not bucket.keys("readers/")


def test_pruning_a_full_bucket_keeps_what_a_leased_backup_needs(bucket, proxy):
    generated = GeneratedArchive(bucket).add(6)
    archive = generated.archive
    _, leased, newest = map(generated.back_up, (1, 4, 6))
    hold_backup(bucket, leased, "restore")
    needed = {archive.piece(number).file for number in (4, 5, 6)}
    for faults, first in (([refusal()], 0), ([], 4)):
        proxy.meet(*faults)
        prune(bucket, generated.cluster, created=generated.created)
        assert [backup.name for backup in read_catalog(bucket).backups] == [newest, leased]
        assert bucket.keys(f"{archive.prefix}files/").keys() == needed
        assert archive.extent().first.number == first and not archive.extent().damage


@pytest.mark.variation
def test_unused_history_is_freed_in_a_full_bucket(bucket, proxy, faulty):
    generated = GeneratedArchive(bucket).add(2)
    for path in faulty[0].objects.rglob("*.json"):
        os.utime(path, (1e9, 1e9))
    proxy.meet(refusal())
    prune(bucket, generated.cluster)
    assert not bucket.keys(f"{generated.archive.prefix}files/") and archives_of(bucket, "tiphys", generated.cluster)
    proxy.meet()
    prune(bucket, generated.cluster)
    assert not bucket.keys("binlogs/")


@pytest.mark.variation
def test_deletion_that_was_interrupted_in_a_full_bucket_is_finished(bucket, proxy, faulty):
    old = put_backup(bucket, 9)
    put_backup(bucket, 1)
    os.utime(faulty[0].objects / bucket.name / "backups" / old / "data", (1e9, 1e9))
    proxy.meet(refusal(), Fault("DELETE", "@.json", answer=(400, "Interrupted")))
    with pytest.raises(StepError, match="Interrupted"):
        prune(bucket)
    prune(bucket)
    assert not bucket.keys(f"backups/{old}/")


def test_folder_stores_a_file_of_several_parts():
    local = FolderBucket()
    local.part_bytes = 4
    upload = Upload(local, "dump/file")
    upload.write(b"0123456789")
    upload.finish()
    assert (local.folder / "dump/file").read_bytes() == b"0123456789" and local.keys("dump/") == {"dump/file": 10}


@dataclass(frozen=True)
class Checked:
    health: str = parameter("The result.")
    report: str = parameter("The report's key.")
    html: Path = artifact("The report.", "report.html")


@step("check")
def check() -> Checked:
    (html := outputs_folder() / "report.html").write_text("report")
    advice.offer(advice.check_cluster("shop"), read_report("run", "", "It has details."))
    raise FoundCritical("No quorum.", Checked("critical", "runs/run/report.html", html))


@pytest.fixture
def run_check(faulty, proxy, tmp_path):
    def run():
        variables = {"TIPHYS_WORKFLOW": "run", "TIPHYS_OPTIONAL_REPORTS": "true", "STEP_OUTPUTS": str(tmp_path)}
        result = CliRunner().invoke(check, env=faulty[0].environment(S3_ENDPOINT=proxy.url, **variables))
        assert result.exit_code == FoundCritical.exit_code
        return {path.name: path.read_text() for path in tmp_path.iterdir()}

    return run


@pytest.mark.parametrize("fault", [refusal(), refusal(DENIED), Fault(hang=True)], ids=["full", "denied", "down"])
def test_result_and_advice_survive_a_report_that_cannot_be_stored(run_check, proxy, monkeypatch, fault):
    monkeypatch.setattr(time_limits, "SHORT", time_limits.TimeLimits(0.2, 0.1))
    proxy.meet(fault)
    outputs = run_check()
    entries = advice.loads(outputs.pop("next"))
    assert outputs == {"health": "critical", "report": ""}
    assert entries[0].runbook == "check-cluster" and entries[-1].reason == "The report was not stored."
    assert "tiphys report" not in str(entries)


@pytest.mark.variation
def test_report_is_kept_after_a_temporary_error(run_check, proxy, bucket):
    proxy.meet(Fault(answer=(503, "SlowDown")))
    outputs = run_check()
    assert outputs["report.html"] and "not stored" not in outputs["next"] and not bucket.keys("runs/")
