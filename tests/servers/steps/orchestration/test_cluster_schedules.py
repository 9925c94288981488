"""Tests of the backups that reap starts for a cluster with its own schedule."""

import json
from datetime import UTC, datetime

import pytest
from click.testing import CliRunner

from steps.cluster.model.policy.declaration import BACKUP_SCHEDULE
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.orchestration.records import RECORDS
from steps.orchestration.schedules.backups import start_due_backup
from steps.runbooks.reap.step import reap
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.
from tiphys.cli import cli
from workflows import backup
from workflows.reap import build as reap_schedule


@pytest.fixture(autouse=True)
def objects(kube):
    kube.create("configmaps", {"metadata": {"name": RECORDS}})
    kube.create("workflowtemplates", backup.build().to_dict())
    kube.create("innodbclusters", new_cluster("db", ClusterRequest(1, 0, backups="on")))


def test_each_time_starts_one_backup_and_missed_times_are_made_up_once(kube):
    def tick(clock, schedule="0 * * * *", finish=True):
        """Return the times in the names of the runs. Finished runs are deleted, as their time to live would do."""
        kube.annotate("innodbclusters", "db", {BACKUP_SCHEDULE: schedule})
        start_due_backup(
            kube, kube.cluster("db"), kube.all("workflows"), datetime.fromisoformat(f"2027-01-04T{clock}Z")
        )
        names = [run["metadata"]["name"] for run in kube.all("workflows")]
        for name in names if finish else ():
            kube.delete("workflows", name)
        return [name.removeprefix("backup-db-20270104-") for name in names]

    assert tick("08:30") == [], "a time before the schedule was set is not missed"
    assert tick("09:00") == ["0900"]
    assert tick("09:05") == []
    assert tick("12:40", finish=False) == ["1200"], "reap was down"
    assert tick("13:00", finish=False) == tick("14:10") == ["1200"], "the backup is slow"
    assert tick("14:15") == ["1400"]
    assert tick("14:40", "20 * * * *") == []
    assert tick("14:45", "42 * * * *") == ["1442"]


def test_declared_schedule_is_started_by_reap_and_shown_by_the_cli(kube):
    entry = "annotations: {backup-schedule: '*/5 * * * *', backup: exclude=logs.*}"
    kube.create("configmaps", {"metadata": {"name": "tiphys-clusters"}, "data": {"db": entry}})
    reap.function(namespace="tiphys")
    [run] = kube.all("workflows")
    assert {"name": "exclude", "value": "logs.*"} in run["spec"]["arguments"]["parameters"]
    assert run["spec"]["ttlStrategy"]["secondsAfterSuccess"] == 7200
    kube.create("cronworkflows", reap_schedule().to_dict())
    before = datetime.now(UTC)
    [row] = json.loads(CliRunner().invoke(cli, ["clusters", "--json"]).stdout)["clusters"]
    assert datetime.fromisoformat(row["next_backup"]) > before
