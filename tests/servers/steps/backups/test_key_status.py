"""Tests of the checks and lists after the backup key has changed."""

import json
import os
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from steps.backups.binlogs.archive.incomplete import LenientArchive
from steps.backups.binlogs.archive.key_periods import key_periods
from steps.backups.binlogs.archive.spans import span_of
from steps.backups.catalog.listing import read_catalog
from steps.backups.encryption import PASSED_VARIABLE, PLAIN, Key, Keyring
from steps.backups.key_policy import USED_VARIABLE
from steps.backups.mirror.location import pulled_mirror
from steps.backups.mirror.status import MirrorStatus, save_status
from steps.backups.status.backups import backup_status
from steps.backups.status.binlog_checks import read_archiving
from steps.backups.status.key_checks import check_keys
from steps.backups.status.keys import limited_to_keys, usable_keys
from steps.clients.kube.errors import Forbidden
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.resource import Cluster
from steps.runbooks.check_cluster.previous_keys import check_previous_keys
from tests.help.advice import parse_command
from tests.help.backups.keys import new_key
from tests.help.s3.pieces import GeneratedArchive
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.
from tests.help.tiphys.binlogs_cli import secret
from tiphys.cli import cli
from tiphys.clients.user import UserClient

OLD, NEW = new_key(), new_key()


@pytest.fixture(autouse=True)
def step_environment(bucket, monkeypatch):
    monkeypatch.setattr(Bucket, "from_environment", lambda **_: Bucket(bucket.client, bucket.name))
    monkeypatch.setenv(PASSED_VARIABLE, "true")
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", NEW)


def fingerprint(key):
    return key and Key.parse(key, "").fingerprint


def write(made, *keys, **options):
    for key in keys:
        made.keyring = Keyring.read({"TIPHYS_BACKUP_KEY": key})
        made.add(**options)
    return made


def back_up(made, key):
    return made.back_up(made.last.number, encryption={"key": fingerprint(key)} if key else None)


def resource(made):
    metadata = {"name": made.cluster, "namespace": "tiphys", "creationTimestamp": made.created.isoformat()}
    return Cluster(metadata=metadata | {"labels": {"tiphys.dev/binlogs": "on"}})


def severities(made):
    return {each.check: each.severity for each in check_keys(resource(made), read_catalog(made.bucket))}


@pytest.mark.parametrize(("backup", "pieces"), [(OLD, [NEW]), (NEW, [NEW, OLD, NEW])], ids=["backup", "piece"])
def test_missing_key_is_critical_until_the_advice_is_followed(bucket, monkeypatch, backup, pieces):
    made = GeneratedArchive(bucket)
    back_up(made, backup)
    write(made, *pieces)
    (finding,) = check_keys(resource(made), read_catalog(bucket))
    assert finding.severity == "critical" and fingerprint(OLD) in finding.run
    assert read_archiving(resource(made), read_catalog(bucket)).status.needs_backup
    assert parse_command(finding.advice[-1].action("tiphys"))[1].runbook == "backup"
    back_up(made, NEW)
    assert severities(made) == {"backup-key": "ok", "older-keys": "warning"}
    monkeypatch.setenv("TIPHYS_BACKUP_KEYS_PREVIOUS", OLD)
    assert severities(made) == {"backup-key": "ok"}


def test_only_a_step_that_receives_the_keys_reports_a_deleted_secret(bucket, monkeypatch):
    back_up(made := GeneratedArchive(bucket), NEW)
    monkeypatch.delenv("TIPHYS_BACKUP_KEY")
    assert severities(made) == {"backup-key": "critical"}
    monkeypatch.delenv(PASSED_VARIABLE)
    assert severities(made) == {}


def test_plain_piece_is_critical(bucket):
    back_up(made := GeneratedArchive(bucket), NEW)
    assert severities(write(made, NEW, PLAIN, NEW)) == {"backup-key": "critical"}


def test_plain_backup_is_critical_unless_the_one_before_it_is_encrypted(bucket):
    back_up(made := GeneratedArchive(bucket), PLAIN)
    assert severities(made) == {"backup-key": "critical"}
    encrypted = back_up(write(made, NEW), NEW)
    back_up(write(made, NEW), PLAIN)
    assert backup_status(resource(made), read_catalog(bucket)).name == encrypted


def test_lost_key_is_named_as_the_cause(bucket, monkeypatch):
    monkeypatch.delenv("TIPHYS_BACKUP_KEY")
    monkeypatch.setenv(USED_VARIABLE, fingerprint(NEW))
    (finding,) = check_keys(resource(GeneratedArchive(bucket)), read_catalog(bucket))
    assert finding.severity == "critical" and fingerprint(NEW) in finding.seen


def test_future_commit_does_not_extend_a_period_past_a_missing_key(bucket):
    back_up(made := GeneratedArchive(bucket), NEW)
    write(made, NEW, clock_error=timedelta(days=30))
    first_lost = write(made, OLD).now
    extent = write(made, OLD).archive.extent()
    extent, [backup] = limited_to_keys(extent, read_catalog(bucket).backups, usable_keys(os.environ))
    assert span_of(backup, extent).end < first_lost


@pytest.mark.parametrize(("is_recorded", "most_reads"), [(True, 6), (False, 100)], ids=["current", "0.7.0"])
def test_periods_of_a_million_pieces_take_few_requests(bucket, monkeypatch, is_recorded, most_reads):
    made = GeneratedArchive(bucket).add()
    extent = made.archive.extent()
    keys = {1: "a", 2: "b", 999_990: "c"}
    reads = []

    def piece(_, number):
        reads.append(number)
        if number == 0:
            return extent.first
        start = max(each for each in keys if each <= number)
        since = start if is_recorded else 0
        return replace(made.last, number=number, known=made.gtids(0, number), key=keys[start], key_since=since)

    monkeypatch.setattr(LenientArchive, "piece", piece)
    periods = key_periods(replace(extent, last=piece(None, 10**6)))
    assert [each.gtids for each in periods] == [made.gtids(1), made.gtids(2, 999_989), made.gtids(999_990, 10**6)]
    assert len(reads) <= most_reads


def push_mirror(bucket):
    save_status(bucket, "tiphys", "gone", MirrorStatus(name="to-offsite", written=read_catalog(bucket).at))


USES = {
    "can be dropped": lambda bucket: write(GeneratedArchive(bucket), NEW),
    "is needed by backup": lambda bucket: back_up(GeneratedArchive(bucket), OLD),
    "is needed by binlogs": lambda bucket: write(GeneratedArchive(bucket), NEW, OLD, NEW),
    "is needed by mirrored": lambda bucket: write(GeneratedArchive(pulled_mirror(bucket, "tiphys")), OLD),
    "may be needed by the mirror": push_mirror,
    "may be needed by unreadable": lambda bucket: bucket.put("backups/a/tiphys.json", b"{"),
}


@pytest.mark.parametrize("verdict", USES)
def test_previous_key_is_compared_with_the_data_of_deleted_clusters(bucket, monkeypatch, verdict):
    monkeypatch.setenv("TIPHYS_BACKUP_KEYS_PREVIOUS", OLD)
    USES[verdict](bucket)
    (finding,) = check_previous_keys(SimpleNamespace(namespace="tiphys", clusters=list), read_catalog(bucket))
    assert verdict in finding.seen


@pytest.mark.variation
def test_lists_end_at_a_missing_key_if_the_user_can_read_the_secret(bucket, kube, monkeypatch):
    location = {"endpoint": bucket.client.meta.endpoint_url, "region": "us-east-1", "bucket": bucket.name}
    kube.create("secrets", secret("tiphys-s3", **location, accessKey="key", secretKey="secret-of-tests"))
    kube.create("secrets", secret("tiphys-backup-key", key=NEW))
    back_up(made := GeneratedArchive(bucket), NEW)
    kube.create("configmaps", {"metadata": {"name": "tiphys-clusters"}, "data": {made.cluster: "backups: on"}})
    last_readable = write(made, NEW).now
    write(made, OLD)

    def run(command):
        return json.loads(CliRunner().invoke(cli, command.split(), catch_exceptions=False).stdout)

    def ends():
        yield run("backups list -o json")["backups"][0]["recoverable"]["end"]
        yield run("binlogs status --json")["histories"][0]["recoverable"][0]["end"]
        yield run("clusters --json")["clusters"][0]["recoverable"]["to"]

    def without_key(api, name, read=UserClient.secret):
        if name == "tiphys-backup-key":
            raise Forbidden("forbidden")
        return read(api, name)

    assert {end[:19] for end in ends()} == {last_readable.isoformat()[:19]}
    monkeypatch.setattr(UserClient, "secret", without_key)
    assert {end[:19] for end in ends()} == {made.now.isoformat()[:19]}
