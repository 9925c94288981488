"""Tests of the step find-backup, which inspects a backup to choose the version and size of a new cluster."""

import json

import pytest

from steps.backups.dump_format.layout import INSTANCE, backup_prefix
from steps.backups.restoring import cloning
from steps.clients.s3.bucket import Bucket
from steps.cluster.model import client
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused
from steps.runbooks.restore import find_backup as module
from steps.runbooks.restore.find_backup import find_backup
from tests.help.backups.sample_dump import SAMPLE_DUMP

NAME = "demo-20261121-163000"


class Namespace:
    """A fake Kubernetes client for a namespace with one InnoDBCluster, named `there`."""

    namespace = "tiphys"

    def find_cluster(self, name):
        return Cluster({"metadata": {"name": name}, "spec": {"instances": 3}}) if name == "there" else None

    def clusters(self):
        return [self.find_cluster("there")]

    def find(self, resource, name):
        return self.find_cluster(name) if resource == "innodbclusters" else None

    def all(self, resource, *_):
        return [{"metadata": {"name": "datadir-deleted-2"}}] if resource == "persistentvolumeclaims" else []


@pytest.fixture(scope="module")
def bucket(bucket):
    for path in SAMPLE_DUMP.iterdir():
        bucket.put(backup_prefix(NAME) + path.name, path.read_bytes())
    return bucket


@pytest.fixture
def found(bucket, monkeypatch):
    """A function that runs find-backup with the given options. Its `of` argument is the MySQL version of the dump."""
    monkeypatch.setattr(client, "connect", lambda _namespace: Namespace())
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: Bucket(bucket.client, bucket.name))
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    monkeypatch.setattr(module, "_check_cluster_is_empty", lambda *_, **__: None)

    def look(version=None, cluster="new", of="9.7.4", clone="auto"):
        described = json.loads((SAMPLE_DUMP / INSTANCE).read_text())
        bucket.put(backup_prefix(NAME) + INSTANCE, json.dumps({**described, "serverVersion": of}).encode())
        arguments = [f"--cluster={cluster}", f"--backup={NAME}", "--namespace=tiphys", f"--version={version or ''}"]
        with find_backup.make_context("find-backup", [*arguments, f"--clone={clone}"]) as context:
            return find_backup.call(**context.params)

    return look


@pytest.mark.variation
@pytest.mark.parametrize(
    ("of", "version"),
    [
        ("9.7.4", "9.7.4"),
        ("8.4.6-0ubuntu0.24.04.1", "8.4.6"),
        # The operator does not support the following versions, so their dumps are loaded into its default version.
        ("8.0.26", ""),
        ("5.7.44-log", ""),
        ("", ""),
    ],
)
def test_new_cluster_gets_the_backup_version(found, of, version):
    assert found(of=of).version == version


def test_requested_version_is_used_unless_backup_is_newer(found):
    assert found("9.7.5").version == "9.7.5"
    assert found("9.7.3").version == "9.7.3", "an older version of the same series is accepted"
    with pytest.raises(Refused, match=r"backup is from MySQL 9\.7\.4, but version=8\.4\.6 is older"):
        found("8.4.6")


def test_existing_cluster_keeps_its_version(found):
    assert found(cluster="there").version == ""
    assert found("9.7.4", cluster="there").version == "9.7.4", "deploy-cluster checks the requested version"


@pytest.mark.variation
def test_large_backup_uses_one_server_unless_servers_exist(found, monkeypatch):
    assert (found().servers, found(clone="always").servers) == (3, 1)
    monkeypatch.setattr(cloning, "MIN_BYTES", 10)
    assert (found().servers, found(clone="never").servers) == (1, 3)
    assert found(cluster="there").servers == 3


def test_old_volumes_are_refused_before_anything_is_created(found):
    with pytest.raises(Refused, match="datadir-deleted-2"):
        found(cluster="deleted")
