"""Tests that permanent runs take up new keys, against an API server and versitygw."""

import os
import subprocess
import sys

import pytest

from steps.backups.encryption import Keyring
from steps.backups.mirror.status import read_statuses
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import server_time
from steps.clients.s3.settings import Settings
from steps.core.errors import Refused, StepError, Temporary
from steps.core.own_pod import VARIABLES
from steps.orchestration.schedules import key_watch
from steps.orchestration.schedules.start import ScheduleProblem
from steps.runbooks.schedule_binlogs import step as schedule
from tests.help.backups.keys import new_key
from tests.help.cluster.step_pods import create_pod, pod_on, running_status
from tests.help.local.apiserver import object_of
from tests.help.s3.faults import bucket_of
from tests.help.s3.second_bucket import secret_values
from tests.help.server_fixtures import new_bucket
from tests.help.server_fixtures import own_kube as own_kube  # Imported as a pytest fixture.
from tests.help.waiting import eventually
from tests.help.workflows.rendered_templates import built

KEY, NEXT_KEY = new_key(), new_key()
BACKUP_KEY = "tiphys-backup-key"


class Restarted(BaseException):
    pass


def store(kube, secret, **values):
    if kube.find("secrets", secret):
        kube.delete("secrets", secret)
    kube.create("secrets", object_of("Secret", secret, stringData=values))


@pytest.fixture
def in_pod(kube, monkeypatch):
    pod = pod_on("n3", "step", running_status())
    [template] = [each for each in built("archive-binlogs")["spec"]["templates"] if each["name"] == "archive-binlogs"]
    pod["spec"]["containers"][0]["env"] = template["container"]["env"]
    metadata = create_pod(kube, pod)["metadata"]
    for field, variable in VARIABLES.items():
        monkeypatch.setenv(variable, metadata[field])
    monkeypatch.setenv("S3_BUCKET", "backups")


@pytest.fixture
def watch(in_pod, monkeypatch):
    """A watch without its thread, which raises Restarted in place of a restart."""

    def restart(_program, _arguments, environment):
        raise Restarted(environment)

    monkeypatch.setattr(os, "execve", restart)
    monkeypatch.setattr(key_watch, "start_daemon", lambda _: None)
    monkeypatch.setattr(key_watch, "stop_on_sigterm", lambda: lambda: "")
    monkeypatch.setattr(key_watch, "_CHECK_SECONDS", 0)
    return key_watch.KeyWatch()


def next_environment(watch):
    with pytest.raises(Restarted) as restart:
        watch.restart_if_changed()
    return restart.value.args[0]


@pytest.mark.variation
def test_first_and_rotated_backup_keys_are_taken_up(watch, kube, capsys):
    watch.restart_if_changed()
    store(kube, BACKUP_KEY, key=KEY, previous=NEXT_KEY)
    assert next_environment(watch)["TIPHYS_BACKUP_KEY"] == KEY
    store(kube, BACKUP_KEY, key=NEXT_KEY)
    assert next_environment(watch)["TIPHYS_BACKUP_KEY"] == NEXT_KEY
    assert KEY not in capsys.readouterr().err


@pytest.mark.variation
def test_removed_entry_is_unset(watch, kube, monkeypatch):
    monkeypatch.setenv("AWS_SESSION_TOKEN", "token")
    store(kube, "tiphys-s3", bucket="backups", sessionToken="token")
    watch.restart_if_changed()
    store(kube, "tiphys-s3", bucket="backups")
    assert "AWS_SESSION_TOKEN" not in next_environment(watch)


@pytest.mark.variation
def test_key_survives_a_deleted_secret_an_outage_and_a_mistake(watch, kube, own_api, monkeypatch):
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", KEY)
    store(kube, BACKUP_KEY, key=KEY)
    watch.restart_if_changed()
    kube.delete("secrets", BACKUP_KEY)
    watch.restart_if_changed()
    own_api.stop()
    watch.restart_if_changed()
    own_api.start()
    kube.create("secrets", object_of("Secret", BACKUP_KEY, data={"key": "/wD/"}))
    watch.restart_if_changed()
    kube.create("configmaps", object_of("ConfigMap", "tiphys-settings", data={"s3-checksum": "none"}))
    environment = next_environment(watch)
    assert (environment["TIPHYS_BACKUP_KEY"], environment["S3_CHECKSUM"]) == (KEY, "none")


@pytest.mark.variation
def test_step_stops_after_its_key_was_taken_out_of_the_secret(watch, kube, monkeypatch):
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", KEY)
    store(kube, BACKUP_KEY, key=KEY)
    watch.restart_if_changed()
    store(kube, BACKUP_KEY, key="")
    with pytest.raises(Refused, match="has used the backup key"):
        Keyring.read(next_environment(watch))


@pytest.fixture
def revoked(bucket):
    """A client of a gateway that has a single account, as that of a backup volume does."""
    settings = Settings(bucket.name, bucket.client.meta.endpoint_url, "us-east-1", access_key="old", secret_key="old")
    return Bucket(settings.client(1), bucket.name)


@pytest.mark.variation
def test_rejected_key_fails_after_two_minutes(watch, revoked, fast_clock):
    attempts = []

    def work():
        attempts.append(fast_clock.sleep(70))
        server_time(revoked)

    with pytest.raises(StepError) as failure:
        watch.run(work)
    assert len(attempts) == 3, failure.value


@pytest.mark.variation
def test_schedule_is_retried_only_with_a_rejected_key(kube, bucket, revoked, monkeypatch):
    def fail(*_):
        raise ScheduleProblem("a problem", outputs="metrics")

    monkeypatch.setattr(schedule, "reconcile", fail)
    for opened, error in ((bucket, ScheduleProblem), (revoked, Temporary)):
        monkeypatch.setattr(Bucket, "from_environment", lambda opened=opened: opened)
        with pytest.raises(error) as failure:
            schedule.schedule_binlogs.call(namespace="tiphys")
        assert failure.value.outputs == "metrics"


@pytest.mark.variation
def test_mirror_process_outlives_a_revoked_key_and_a_new_secret(in_pod, kube, faulty, tmp_path):
    server, _ = faulty
    own = bucket_of(server.environment())
    outdated = server.environment(AWS_ACCESS_KEY_ID="revoked")
    store(kube, "tiphys-s3", **secret_values(outdated))
    offsite = secret_values(server.environment(S3_BUCKET=new_bucket(own.client).name))
    store(kube, "offsite", **offsite)
    options = ["--namespace=tiphys", "--cluster=shop", "--follow=true", "--to-bucket=offsite"]
    command = [sys.executable, "-m", "steps.cli", "mirror-backups", *options]
    environment = os.environ | outdated | {"STEP_OUTPUTS": str(tmp_path)}
    log = tmp_path / "step.log"
    with log.open("w") as file, subprocess.Popen(command, env=environment, stderr=file) as process:
        try:
            eventually(lambda: "InvalidAccessKeyId" in log.read_text())
            store(kube, "tiphys-s3", **secret_values(server.environment()))
            eventually(lambda: read_statuses(own, "tiphys", "shop"))
            store(kube, "offsite", **offsite, checksum="none")
            eventually(lambda: log.read_text().count('"step-started"') == 3)
            assert "stopped" not in read_statuses(own, "tiphys", "shop")["to-offsite"].error
            assert "step-failed" not in log.read_text()
        finally:
            process.kill()
