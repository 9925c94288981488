"""Tests of the backups that are kept without being asked."""

from datetime import timedelta
from unittest.mock import Mock

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.clients.kube.workflows import CRON_LABEL
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.core.errors import StepError
from steps.orchestration.manifest import run_manifest
from steps.runbooks.backup import step as backup_step
from steps.runbooks.backup.options import BackupOptions
from steps.runbooks.backup.step import backup
from tests.help.cluster.group_cluster import kube as kube  # Imported as a pytest fixture.
from tests.help.cluster.group_cluster import place as place  # Imported as a pytest fixture.
from tests.help.mysql.divergence import shop as shop  # Imported as a pytest fixture.

pytestmark = pytest.mark.timeout(900)


def options(**values):
    return BackupOptions(namespace="tiphys", cluster="demo", **values)


@pytest.mark.usefixtures("shop")
def test_manual_backup_is_kept_for_30_days(kube, bucket, monkeypatch):
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: Bucket(bucket.client, bucket.name))
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    name = backup.function(options()).backup
    catalog = read_catalog(bucket)
    [kept] = [each.keep for each in catalog.backups if each.name == name]
    assert round((kept.until - catalog.at) / timedelta(days=1)) == 30


@pytest.mark.variation
@pytest.mark.parametrize(
    ("labels", "given", "expected"),
    [
        ({TRIGGER_LABEL: "submit"}, None, 30),
        ({TRIGGER_LABEL: "webhook"}, None, 30),
        ({TRIGGER_LABEL: "submit"}, 0, 0),
        ({TRIGGER_LABEL: "schedule"}, None, 0),
        ({TRIGGER_LABEL: "schedule"}, 7, 7),
        ({CRON_LABEL: "hourly"}, None, 0),
    ],
)
def test_default_depends_on_what_started_the_run(kube, monkeypatch, request, labels, given, expected):
    run = run_manifest("backup-1", "backup", "", {}, None)
    run["metadata"]["labels"] = labels
    kube.create("workflows", run)
    request.addfinalizer(lambda: kube.delete("workflows", "backup-1"))
    monkeypatch.setenv("TIPHYS_WORKFLOW", "backup-1")
    assert backup_step.days_to_keep(kube, options(keep_days=given)) == expected


@pytest.mark.variation
def test_bucket_that_refuses_the_request_fails_only_a_run_that_asked(monkeypatch, capsys):
    monkeypatch.setattr(backup_step, "keep_backup", Mock(side_effect=StepError("Access denied.")))
    backup_step.keep_new_backup(None, "demo-1", 30, options())
    assert "only the retention rules keep it" in capsys.readouterr().err
    with pytest.raises(StepError):
        backup_step.keep_new_backup(None, "demo-1", 30, options(keep_days=30))
