"""Tests of failed backups with method=operator, using an API server, a real S3 server and a scripted operator."""

from dataclasses import replace

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.catalog.origin import OPERATOR_REQUESTS
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import DONE, backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.clients.s3.settings import Settings
from steps.cluster.model.client import Kube
from steps.cluster.operations import mysqlbackup
from steps.core.errors import StepError
from steps.runbooks.backup.operator.backup import OperatorBackupRequest, Timeouts, _create, back_up
from steps.runbooks.backup.operator.job import JobFailed
from tests.help.backups.sample_dump import SAMPLE_DUMP
from tests.help.local.apiserver import object_of
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.

pytestmark = pytest.mark.usefixtures("fast_clock")

FILES = {path.name: path.read_bytes() for path in SAMPLE_DUMP.iterdir() if path.name != "README.md"}
NAME = "demo-20261121-163000"
REQUEST = OperatorBackupRequest(NAME, "demo", mysqlbackup.dump_options([], [], 2), "root", "run-1")
SETTINGS = Settings(bucket="tiphys", access_key="key", secret_key="secret")
QUICK = Timeouts(start=600, again=600, stall=600, look=0.25, progress=0.01, end=1)
DELETED = (None, {})
UNCHANGED = ({}, {})


class Cluster(Kube):
    """A client of the API server that also plays the operator, and records the step's patches and deletions.

    Each read of the MySQLBackup applies the next item of `steps`, which gives a new status and the files to write.
    As with MySQL Shell, the backup fails if its folder is not empty.
    """

    def __init__(self, kube, bucket, *steps, job_status=()):
        """If `job_status` is None, the MySQLBackup gets no Job."""
        super().__init__(kube._connection, kube.namespace)
        self.operator = kube
        self.bucket = bucket
        self.steps = list(steps)
        self.job_status = job_status
        self.calls = []
        self.crashes = 0

    def create(self, resource, obj):
        created = super().create(resource, obj)
        if resource == "mysqlbackups" and self.job_status is not None:
            name = obj["metadata"]["name"]
            pod = {"restartPolicy": "Never", "containers": [{"name": "backup", "image": "operator"}]}
            self.operator.create("jobs", object_of("Job", name, "batch/v1", spec={"template": {"spec": pod}}))
            self.set_status("jobs", name, dict(self.job_status))
        return created

    def set_status(self, resource, name, status):
        self.operator.patch(resource, name, {"status": status}, subresource="status")

    def get(self, resource, name):
        if resource == "mysqlbackups" and self.steps:
            self._advance(name, *self.steps.pop(0))
        return super().get(resource, name)

    def _advance(self, name, status, files):
        if status is None:
            self.operator.delete("mysqlbackups", name)
        elif not status:
            return
        elif "exitCode" in status:
            self._crash(name, status)
        elif status["status"] == "Running" and self.bucket.keys(backup_prefix(name)):
            self.steps.clear()
            self.set_status("mysqlbackups", name, {**status, "status": "Error", "message": "already contains files"})
        else:
            self.set_status("mysqlbackups", name, status)
            if self.crashes:
                self.set_status("jobs", name, {"active": 1})
            for file, content in files.items():
                self.bucket.put(backup_prefix(name) + file, content)

    def _crash(self, name, ended):
        """End the Job's pod before it can write to the MySQLBackup."""
        self.crashes += 1
        pod = object_of("Pod", f"{name}-{self.crashes}", spec={"containers": [{"name": "backup", "image": "operator"}]})
        pod["metadata"]["labels"] = {"job-name": name}
        self.operator.create("pods", pod)
        containers = [{"name": "backup", "state": {"terminated": ended}}]
        self.set_status("pods", pod["metadata"]["name"], {"phase": "Failed", "containerStatuses": containers})
        self.set_status("jobs", name, {"failed": self.crashes, "active": 0})

    def patch(self, resource, name, patch):
        self.calls.append(("patch", resource))
        return super().patch(resource, name, patch)

    def delete(self, resource, name):
        self.calls.append(("delete", resource))
        super().delete(resource, name)

    def leftovers(self):
        return self.all("mysqlbackups") + self.all("secrets")


@pytest.fixture(autouse=True)
def without_earlier_objects(kube):
    for resource in ("secrets", "jobs", "mysqlbackups", "pods"):
        for each in kube.all(resource):
            kube.delete(resource, each["metadata"]["name"])


def run(cluster, patience=QUICK):
    manifest, _ = back_up(
        cluster, cluster.bucket, SETTINGS, REQUEST, uuid_of=lambda pod: f"uuid of {pod}", parallel=2, patience=patience
    )
    return manifest


RUNNING = {"status": "Running", "startTime": "2026-11-21T16:30:00Z", "output": NAME}
FAILED = {**RUNNING, "status": "Error", "message": "no server to back up from."}
AGAIN = {**RUNNING, "startTime": "2026-11-21T16:30:20Z"}
FAILED_AGAIN = {**AGAIN, "status": "Error", "message": "access denied"}
CRASH = ({"exitCode": 134, "reason": "Error"}, {})
HALF = {name: FILES[name] for name in ("@.json", "@.sql")}
COMPLETED = {"status": "Completed", "output": NAME, "source": "mysqladmin@demo-1.demo-instances:3306"}


def test_damaged_dump_is_kept_and_the_error_gives_its_location(kube, bucket):
    largest = max(FILES, key=lambda name: len(FILES[name]))
    files = {**FILES, largest: FILES[largest][:-20]}
    cluster = Cluster(kube, bucket, (RUNNING, {}), (COMPLETED, files))
    with pytest.raises(InvalidDump) as caught:
        run(cluster)
    message = str(caught.value)
    assert largest in message
    assert f"s3://{bucket.name}/{backup_prefix(NAME)}" in message and f"{len(FILES)} files" in message
    assert "delete them manually" in message and f"mbk {NAME}" in message
    assert {key.removeprefix(backup_prefix(NAME)) for key in bucket.keys(backup_prefix(NAME))} == set(FILES)
    assert bucket.get(backup_prefix(NAME) + largest) == files[largest]
    assert cluster.find("mysqlbackups", NAME) and not cluster.find("secrets", f"{NAME}-s3")
    # prune-backups must not mistake the operator's dump for an unfinished Tiphys backup.
    assert [entry.ours for entry in read_catalog(bucket).unfinished] == [False]
    assert not bucket.keys(f"{OPERATOR_REQUESTS}/")


@pytest.mark.variation
def test_complete_dump_becomes_a_backup(kube, bucket):
    cluster = Cluster(kube, bucket, (RUNNING, {}), (COMPLETED, FILES))
    assert run(cluster).pod == "demo-1"
    assert backup_prefix(NAME) + MANIFEST in bucket.keys(backup_prefix(NAME)) and not cluster.leftovers()


def test_finished_dump_is_kept_if_the_mysqlbackup_is_deleted(kube, bucket):
    cluster = Cluster(kube, bucket, (RUNNING, FILES), DELETED)
    with pytest.raises(JobFailed, match="was deleted") as caught:
        run(cluster)
    assert "were kept" in str(caught.value)
    assert backup_prefix(NAME) + DONE in bucket.keys(backup_prefix(NAME)) and not bucket.keys(f"{OPERATOR_REQUESTS}/")


def test_unfinished_dump_is_deleted_if_the_mysqlbackup_is_deleted(kube, bucket):
    cluster = Cluster(kube, bucket, (RUNNING, HALF), DELETED)
    with pytest.raises(JobFailed, match="was deleted") as caught:
        run(cluster)
    assert "files of its unfinished dump were deleted" in str(caught.value)
    assert not bucket.keys("")


@pytest.mark.variation
def test_backup_succeeds_on_the_operators_second_attempt(kube, bucket):
    """MySQL Shell dumps only into an empty folder, so the files of the failed first attempt must be deleted."""
    cluster = Cluster(kube, bucket, (RUNNING, HALF), (FAILED, {}), (FAILED, {}), (AGAIN, {}), (COMPLETED, FILES))
    assert run(cluster).rows == 9100
    assert ("patch", "jobs") not in cluster.calls and not cluster.leftovers()


def test_second_failure_suspends_the_job_before_deleting_its_secret(kube, bucket):
    cluster = Cluster(kube, bucket, (RUNNING, {}), (FAILED, {}), (AGAIN, HALF), (FAILED_AGAIN, {}))
    with pytest.raises(StepError, match="operator's backup failed: access denied"):
        run(cluster)
    assert cluster.calls == [("patch", "jobs"), ("delete", "secrets")]
    assert cluster.find("jobs", NAME)["spec"]["suspend"]
    assert cluster.find("mysqlbackups", NAME), "the MySQLBackup is kept for its events"
    assert not bucket.keys("")


@pytest.mark.variation
def test_crash_is_logged_at_once_and_the_second_one_ends_the_run(kube, bucket, capsys):
    cluster = Cluster(kube, bucket, (RUNNING, {}), CRASH, UNCHANGED, (AGAIN, {}), CRASH)
    with pytest.raises(JobFailed, match=r"failed \(Error, exit code 134, SIGABRT\)"):
        run(cluster, replace(QUICK, stall=5))
    [first_failure] = [line for line in capsys.readouterr().err.splitlines() if "operator-retry-awaited" in line]
    assert f"pod {NAME}-1 failed" in first_failure
    assert cluster.find("jobs", NAME)["spec"]["suspend"]


@pytest.mark.variation
def test_backup_succeeds_after_a_crash(kube, bucket):
    cluster = Cluster(kube, bucket, (RUNNING, HALF), CRASH, UNCHANGED, (AGAIN, {}), (COMPLETED, FILES))
    assert run(cluster).rows == 9100


@pytest.mark.parametrize("job", [None, {"conditions": [{"type": "Complete", "status": "True"}]}])
def test_backup_fails_at_once_if_the_job_will_not_retry(kube, bucket, job):
    cluster = Cluster(kube, bucket, (RUNNING, {}), (FAILED, {}), (AGAIN, {}), (COMPLETED, FILES), job_status=job)
    with pytest.raises(StepError, match="no server to back up from"):
        run(cluster)
    assert cluster.calls == [("delete", "secrets")] and len(cluster.steps) == 2


def test_wait_for_a_second_attempt_times_out(kube, bucket):
    cluster = Cluster(kube, bucket, (RUNNING, {}), (FAILED, {}))
    with pytest.raises(StepError, match="no server to back up from"):
        run(cluster, replace(QUICK, again=0.2))
    assert cluster.find("jobs", NAME)["spec"]["suspend"]


@pytest.mark.variation
def test_next_run_suspends_the_job_of_a_killed_run(kube, bucket):
    cluster = Cluster(kube, bucket)
    earlier = replace(REQUEST, name="demo-20261120-163000", workflow="run-0")
    _create(cluster, bucket, SETTINGS, earlier)
    cluster.set_status("mysqlbackups", earlier.name, FAILED)
    cluster.create("secrets", object_of("Secret", f"{earlier.name}-s3"))
    cluster.steps = [(RUNNING, {}), (COMPLETED, FILES)]
    assert run(cluster).name == NAME
    assert cluster.find("jobs", earlier.name)["spec"]["suspend"]
    assert not cluster.find("secrets", f"{earlier.name}-s3") and cluster.find("mysqlbackups", earlier.name)
