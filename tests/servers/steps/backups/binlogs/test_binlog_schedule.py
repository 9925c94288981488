"""Tests of the scheduled step that starts binlog archivers, against an API server and S3.

The step runs with the RBAC permissions of its service account.
"""

import time
import uuid
from copy import copy
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from steps.backups.binlogs.archive.documents import Piece, Status
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.catalog.listing import finished_backups
from steps.backups.catalog.verifications import FAIL, Verification
from steps.backups.mirror.status import MirrorStatus, save_status
from steps.backups.status.binlogs import binlog_status
from steps.clients.kube.workflows import INSTANCE_LABEL
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy.declaration import JOIN_GUARD
from steps.cluster.model.resource import Cluster
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.cluster.model.standby_role import Role, change_role, role_of
from steps.core.errors import Temporary
from steps.orchestration.schedules import idle
from steps.orchestration.schedules.start import ScheduleProblem
from steps.runbooks.archive_binlogs.history import history_of
from steps.runbooks.schedule_binlogs.step import reconcile
from tests.help.backups.binlogs import Archived, purge
from tests.help.workflows.roles import may
from workflows import archive_binlogs, backup, follow_archive, guard_joins, mirror_backups


class Schedule:
    """A cluster with archiving enabled, and a schedule with a simulated clock."""

    def __init__(self, kube, bucket):
        self.kube, self.bucket, self.now, self.name = kube, bucket, datetime.now(UTC), f"c{uuid.uuid4().hex[:8]}"
        self.cluster = Cluster(
            kube.create("innodbclusters", new_cluster(self.name, ClusterRequest(1, 0, binlogs="on")))
        )

    def tick(self, minutes=1):
        """Advance the clock, run the schedule, and return the names of the workflows that it started."""
        self.now += timedelta(minutes=minutes)
        limited = copy(self.kube)

        def call(method, path, *rest, **more):
            assert may("tiphys-schedules", method, path), (method, path)
            return self.kube._call(method, path, *rest, **more)

        limited._call = call
        self.outputs = reconcile(limited, self.now)
        return self.outputs.runs.split()

    def runs(self):
        return [run["metadata"]["name"] for run in self.kube.all("workflows")]

    def fail(self, run):
        self.kube.patch("workflows", run, {"status": {"phase": "Failed", "finishedAt": self.now.isoformat()}})

    def annotate(self, template, text):
        self.kube.annotate("innodbclusters", self.name, {f"tiphys.dev/{template}": text})

    def begin_history(self, reaches=timedelta(days=1), **changes):
        archive = Archive(self.bucket, replace(history_of(self.cluster, "group", "root"), **changes))
        end = self.now + reaches
        archive.append(Piece(number=0, known=GtidSet(), newest=end))
        archive.save_status(Status(written=end, piece=0, complete_until=end, max_lag_seconds=0))
        archive.save_history()


@pytest.fixture
def schedule(kube, bucket, monkeypatch):
    monkeypatch.setattr(Bucket, "from_environment", lambda **_: bucket)
    for resource in ("innodbclusters", "workflows", "workflowtemplates"):
        for item in kube.all(resource):
            kube.delete(resource, item["metadata"]["name"])
    for module in (archive_binlogs, backup, follow_archive, guard_joins, mirror_backups):
        kube.create("workflowtemplates", module.build().to_dict())
    kube.create("innodbclusters", new_cluster("other", ClusterRequest(1, 0, backups="on")))
    return Schedule(kube, bucket)


@pytest.mark.variation
def test_one_archiver_runs_and_old_failed_runs_are_deleted(schedule):
    for _ in range(5):
        (run,) = schedule.tick()
        assert schedule.tick() == []
        schedule.fail(run)
    assert len(schedule.runs()) == 3


def test_one_join_guard_runs_and_overlaps_with_its_replacement(schedule):
    schedule.kube.label("innodbclusters", schedule.name, {"tiphys.dev/binlogs": None, JOIN_GUARD: "on"})
    (old,) = schedule.tick()
    assert old.startswith("guard-joins-") and schedule.tick() == []
    time.sleep(1.1)  # Creation times have whole seconds.
    created = schedule.kube.get("workflows", old)["metadata"]["creationTimestamp"]
    schedule.now = datetime.fromisoformat(created) + timedelta(seconds=0.5)
    (new,) = schedule.tick(60)
    assert set(schedule.runs()) == {old, new}
    assert schedule.tick(0) == [] and schedule.runs() == [new]


@pytest.mark.parametrize("value", [None, "on", "off"])
def test_only_the_label_of_the_join_guard_wakes_the_schedule(schedule, monkeypatch, value):
    calls = []
    monkeypatch.setattr(idle, "set_idle", lambda kube, idle: calls.append(idle))
    schedule.kube.label("innodbclusters", schedule.name, {"tiphys.dev/binlogs": None, JOIN_GUARD: value})
    idle.resume_if_needed(schedule.kube)
    assert calls == [False] * (value == "on")


def test_another_version_replaces_the_archiver(schedule):
    (old,) = schedule.tick()
    spec = archive_binlogs.build().to_dict()["spec"]
    schedule.kube.patch("workflows", old, {"status": {"storedWorkflowTemplateSpec": spec}})
    assert schedule.tick() == []
    spec["templates"][0]["container"]["image"] += "-next"
    schedule.kube.patch("workflowtemplates", "archive-binlogs", {"spec": spec})
    assert schedule.tick() == schedule.runs() != [old]


def test_another_instance_id_replaces_the_archiver(schedule):
    (old,) = schedule.tick()
    schedule.kube.patch("workflowtemplates", "archive-binlogs", {"metadata": {"labels": {INSTANCE_LABEL: "dba"}}})
    (new,) = schedule.tick()
    assert schedule.runs() == [new] != [old] and schedule.tick() == []
    assert schedule.kube.get("workflows", new)["metadata"]["labels"][INSTANCE_LABEL] == "dba"


def test_only_a_valid_annotation_replaces_the_archiver(schedule):
    schedule.tick()
    schedule.annotate("archive-binlogs", "max-lag-seconds=30")
    (run,) = schedule.tick()
    parameters = schedule.kube.get("workflows", run)["spec"]["arguments"]["parameters"]
    assert {"name": "max-lag-seconds", "value": "30"} in parameters
    for text in ("max-lag-seconds=0", "lag=3"):
        schedule.annotate("archive-binlogs", text)
        with pytest.raises(ScheduleProblem, match=r"annotation tiphys.dev/archive-binlogs.*max-lag-seconds"):
            schedule.tick()
        assert schedule.runs() == [run]


def test_stalled_archiver_is_replaced(schedule):
    (old,) = schedule.tick()
    schedule.begin_history(reaches=timedelta(0))
    schedule.tick(5)
    assert old in schedule.runs() and schedule.outputs.stale == 1
    schedule.tick(30)
    assert old not in schedule.runs()
    assert schedule.tick()[0].startswith("archive-binlogs-")


def test_archiver_waits_for_the_restore_that_creates_the_cluster(schedule):
    parameters = [{"name": "cluster", "value": schedule.name}, {"name": "create", "value": "true"}]
    spec = {"workflowTemplateRef": {"name": "restore"}, "arguments": {"parameters": parameters}}
    run = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": "restore-1"}, "spec": spec}
    schedule.kube.create("workflows", run)
    assert schedule.tick() == []
    schedule.kube.patch("workflows", "restore-1", {"status": {"phase": "Succeeded"}})
    assert schedule.tick()


@pytest.mark.parametrize("status", ["PENDING", "INITIALIZING"])
def test_archiver_waits_until_the_operator_has_created_the_group(schedule, status):
    def report(**fields):
        schedule.kube.patch("innodbclusters", schedule.name, {"status": fields}, subresource="status")

    report(cluster={"status": status})
    assert schedule.tick() == [] and schedule.outputs.stale == 0
    report(createTime="2026-01-01T00:00:00Z")
    assert schedule.tick()


@pytest.mark.variation
def test_failing_backups_are_retried_with_backoff(schedule):
    schedule.begin_history(id="namesake", created=schedule.now - timedelta(days=1))
    assert len(schedule.tick()) == 1, "only the archiver starts, because that history belongs to an earlier cluster"
    schedule.begin_history()
    for pause in (5, 10, 20):
        (run,) = schedule.tick()
        assert run.startswith("backup-") and schedule.tick(60) == []
        schedule.fail(run)
        assert schedule.tick(pause - 1) == []
    schedule.annotate("backup", "include=shop.*")
    with pytest.raises(ScheduleProblem, match="has include="):
        schedule.tick()


def test_s3_is_not_needed_to_start_archivers_or_to_do_nothing(schedule, monkeypatch):
    def unavailable(**_):
        raise Temporary("no answer")

    monkeypatch.setattr(Bucket, "from_environment", unavailable)
    with pytest.raises(ScheduleProblem, match="S3: no answer") as caught:
        schedule.tick()
    assert schedule.runs() and (caught.value.outputs.stale, caught.value.outputs.lag_seconds) == (1, None)
    schedule.kube.delete("innodbclusters", schedule.name)
    assert schedule.tick() == []


@pytest.mark.variation
def test_a_real_archive_needs_a_backup_at_first_and_after_a_gap(server, bucket):
    def status(**changes):
        backups = [replace(found, **changes) for found in finished_backups(bucket)]
        return binlog_status(shop.archive.extent(), backups, datetime.now(UTC))

    shop = Archived([server], bucket)
    shop.commit(f"CREATE SCHEMA {shop.name}", f"CREATE TABLE {shop.name}.t (id INT PRIMARY KEY)")
    assert status().needs_backup
    shop.back_up()
    assert not status().needs_backup, "the backup counts although the archive has not reached it"
    assert status(verification=Verification(FAIL, datetime.now(UTC), None, None, "", "")).needs_backup
    shop.commit(f"INSERT INTO {shop.name}.t VALUES (1)")
    purge(server)
    shop.catch_up()
    assert status().needs_backup and len(status().open_gaps) == 1
    shop.back_up()
    assert not status().needs_backup
    shop.commit(f"DROP SCHEMA {shop.name}")


def test_declared_mirror_is_started_replaced_and_removed(schedule):
    [archiver] = schedule.tick()
    schedule.annotate("mirror-backups", "to-bucket=offsite")
    [first] = schedule.tick()
    assert schedule.outputs.failing_mirrors == 1
    status = MirrorStatus(name="to-offsite", written=schedule.now, until=schedule.now, max_lag_seconds=300)
    save_status(schedule.bucket, "tiphys", schedule.name, status)
    assert schedule.tick() == []
    assert (schedule.outputs.failing_mirrors, schedule.outputs.mirror_lag_seconds) == (0, 60)

    schedule.annotate("mirror-backups", "to-bucket=offsite keep-last=many")
    with pytest.raises(ScheduleProblem, match="keep-last"):
        schedule.tick()
    assert first in schedule.runs()
    schedule.annotate("mirror-backups", "to-bucket=offsite keep-last=5")
    [second] = schedule.tick()
    assert set(schedule.runs()) == {archiver, second}
    schedule.annotate("mirror-backups", None)
    schedule.tick()
    assert schedule.runs() == [archiver]


def test_silent_mirror_is_removed(schedule):
    schedule.annotate("mirror-backups", "to-bucket=offsite")
    archiver, _ = schedule.tick()
    schedule.tick(minutes=11)
    assert schedule.runs() == [archiver]


def test_standby_gets_a_follower_which_is_replaced_if_it_is_silent(schedule):
    [archiver] = schedule.tick()
    old = role_of(schedule.kube.cluster(schedule.name))
    change_role(ClusterHandle(schedule.kube, schedule.name), old, Role(uid=old.uid, phase="standby", history="a/b/c"))
    [first] = schedule.tick()
    assert first.startswith("follow-archive") and schedule.outputs.failing_standbys == 1
    [second] = schedule.tick(minutes=11)
    assert set(schedule.runs()) == {archiver, second}
