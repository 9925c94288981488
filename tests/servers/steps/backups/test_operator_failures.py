"""Tests of failed backups with method=operator, using a real S3 server and a scripted operator."""

from __future__ import annotations

from dataclasses import replace

import pytest

from steps.backups.catalog.listing import OPERATOR_REQUESTS, read_catalog
from steps.backups.documents import InvalidDump
from steps.backups.dump_format.layout import DONE, backup_prefix
from steps.backups.dump_format.manifest import MANIFEST
from steps.clients.kube.errors import NotFound
from steps.clients.s3.settings import Settings
from steps.cluster.operations import mysqlbackup
from steps.core.errors import StepError
from steps.runbooks.backup.operator.backup import OperatorBackupRequest, Timeouts, _create, back_up
from tests.help.backups.sample_dump import SAMPLE_DUMP
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.

pytestmark = pytest.mark.usefixtures("fast_clock")

FILES = {path.name: path.read_bytes() for path in SAMPLE_DUMP.iterdir() if path.name != "README.md"}
NAME = "demo-20261121-163000"
REQUEST = OperatorBackupRequest(NAME, "demo", mysqlbackup.dump_options([], [], 2), "root", "run-1")
SETTINGS = Settings(bucket="tiphys", access_key="key", secret_key="secret")
QUICK = Timeouts(start=600, again=600, stall=600, look=0.25, progress=0.01, end=1)


class Cluster:
    """A fake Kubernetes client that also simulates how the operator runs a MySQLBackup.

    Each read of the MySQLBackup applies the next item of `steps`, which gives a new status and the files to write.
    As with MySQL Shell, the backup fails if its folder is not empty.
    """

    namespace = "tiphys"

    def __init__(self, bucket, *steps):
        self.bucket, self.steps = bucket, list(steps)
        self.objects, self.calls = {}, []

    def create(self, resource, obj):
        created = {**obj, "metadata": {**obj["metadata"], "uid": f"uid of {resource}"}}
        self.objects[resource, obj["metadata"]["name"]] = created
        if resource == "mysqlbackups":
            self.objects["jobs", obj["metadata"]["name"]] = {"metadata": obj["metadata"], "spec": {}}
        return created

    def get(self, resource, name):
        if (resource, name) not in self.objects:
            raise NotFound(f"no {resource}/{name}")
        found = self.objects[resource, name]
        if resource == "mysqlbackups" and self.steps:
            status, files = self.steps.pop(0)
            if status["status"] == "Running" and self.bucket.keys(backup_prefix(name)):
                status, files, self.steps = {**status, "status": "Error", "message": "already contains files"}, {}, []
            found["status"] = {**found.get("status", {}), **status}
            for file, content in files.items():
                self.bucket.put(backup_prefix(name) + file, content)
        return found

    def find(self, resource, name):
        return self.objects.get((resource, name))

    def all(self, resource, _labels=""):
        return [obj for (kind, _), obj in self.objects.items() if kind == resource]

    def patch(self, resource, name, patch):
        self.calls.append(("patch", resource))
        self.objects[resource, name]["spec"].update(patch["spec"])

    def delete(self, resource, name):
        self.calls.append(("delete", resource))
        if resource == "mysqlbackups":
            self.objects.pop(("jobs", name), None)
        if self.objects.pop((resource, name), None) is None:
            raise NotFound(f"no {resource}/{name}")


def run(cluster, patience=QUICK):
    manifest, _ = back_up(
        cluster, cluster.bucket, SETTINGS, REQUEST, uuid_of=lambda pod: f"uuid of {pod}", parallel=2, patience=patience
    )
    return manifest


RUNNING = {"status": "Running", "startTime": "2026-11-21T16:30:00Z", "output": NAME}
FAILED = {**RUNNING, "status": "Error", "message": "no server to back up from."}
AGAIN = {**RUNNING, "startTime": "2026-11-21T16:30:20Z"}
FAILED_AGAIN = {**AGAIN, "status": "Error", "message": "access denied"}
HALF = {name: FILES[name] for name in ("@.json", "@.sql")}
COMPLETED = {"status": "Completed", "output": NAME, "source": "mysqladmin@demo-1.demo-instances:3306"}


def test_damaged_dump_is_kept_and_the_error_gives_its_location(bucket):
    largest = max(FILES, key=lambda name: len(FILES[name]))
    files = {**FILES, largest: FILES[largest][:-20]}
    cluster = Cluster(bucket, (RUNNING, {}), (COMPLETED, files))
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
def test_complete_dump_becomes_a_backup(bucket):
    cluster = Cluster(bucket, (RUNNING, {}), (COMPLETED, FILES))
    assert run(cluster).pod == "demo-1"
    assert backup_prefix(NAME) + MANIFEST in bucket.keys(backup_prefix(NAME)) and not cluster.objects


def test_finished_dump_is_kept_if_the_mysqlbackup_is_deleted(bucket):
    cluster = Cluster(bucket, (RUNNING, FILES))
    cluster.get = deleted_after(cluster.get, 1)
    with pytest.raises(Exception, match="was deleted") as caught:
        run(cluster)
    assert "were kept" in str(caught.value)
    assert backup_prefix(NAME) + DONE in bucket.keys(backup_prefix(NAME)) and not bucket.keys(f"{OPERATOR_REQUESTS}/")


def test_unfinished_dump_is_deleted_if_the_mysqlbackup_is_deleted(bucket):
    cluster = Cluster(bucket, (RUNNING, HALF))
    cluster.get = deleted_after(cluster.get, 1)
    with pytest.raises(Exception, match="was deleted") as caught:
        run(cluster)
    assert "files of its unfinished dump were deleted" in str(caught.value)
    assert not bucket.keys("")


@pytest.mark.variation
def test_backup_succeeds_on_the_operators_second_attempt(bucket):
    """MySQL Shell dumps only into an empty folder, so the files of the failed first attempt must be deleted."""
    cluster = Cluster(bucket, (RUNNING, HALF), (FAILED, {}), (FAILED, {}), (AGAIN, {}), (COMPLETED, FILES))
    assert run(cluster).rows == 9100
    assert ("patch", "jobs") not in cluster.calls and not cluster.objects


def test_second_failure_suspends_the_job_before_deleting_its_secret(bucket):
    cluster = Cluster(bucket, (RUNNING, {}), (FAILED, {}), (AGAIN, HALF), (FAILED_AGAIN, {}))
    with pytest.raises(StepError, match="operator's backup failed: access denied"):
        run(cluster)
    assert cluster.calls == [("patch", "jobs"), ("delete", "secrets")]
    assert cluster.find("jobs", NAME)["spec"] == {"suspend": True}
    assert cluster.find("mysqlbackups", NAME), "the MySQLBackup is kept for its events"
    assert not bucket.keys("")


@pytest.mark.parametrize("job", [None, {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}])
def test_backup_fails_at_once_if_the_job_will_not_retry(bucket, job):
    cluster = Cluster(bucket, (RUNNING, {}), (FAILED, {}), (AGAIN, {}), (COMPLETED, FILES))

    def find(resource, _name):
        return {"spec": {}, **job} if resource == "jobs" and job else None

    cluster.find = find
    with pytest.raises(StepError, match="no server to back up from"):
        run(cluster)
    assert cluster.calls == [("delete", "secrets")] and len(cluster.steps) == 2


def test_wait_for_a_second_attempt_times_out(bucket):
    cluster = Cluster(bucket, (RUNNING, {}), (FAILED, {}))
    with pytest.raises(StepError, match="no server to back up from"):
        run(cluster, replace(QUICK, again=0.2))
    assert cluster.find("jobs", NAME)["spec"] == {"suspend": True}


@pytest.mark.variation
def test_next_run_suspends_the_job_of_a_killed_run(bucket):
    cluster = Cluster(bucket)
    earlier = replace(REQUEST, name="demo-20261120-163000", workflow="run-0")
    _create(cluster, bucket, SETTINGS, earlier)["status"] = FAILED
    cluster.create("secrets", {"metadata": {"name": f"{earlier.name}-s3"}})
    cluster.steps = [(RUNNING, {}), (COMPLETED, FILES)]
    assert run(cluster).name == NAME
    assert cluster.find("jobs", earlier.name)["spec"] == {"suspend": True}
    assert not cluster.find("secrets", f"{earlier.name}-s3") and cluster.find("mysqlbackups", earlier.name)


def deleted_after(get, reads):
    calls = []

    def read(resource, name):
        calls.append(name)
        if len(calls) > reads:
            raise NotFound(f"no {resource}/{name}")
        return get(resource, name)

    return read
