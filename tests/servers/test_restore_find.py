"""Looking at a backup before a cluster is made for it: above all, of which version that cluster becomes."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from s3_real import own_s3

from steps.dumps.layout import INSTANCE, backup_prefix
from steps.errors import Refused
from steps.kube import client
from steps.restore import cloning
from steps.restore import find_backup as module
from steps.restore.find_backup import find_backup
from steps.s3.bucket import Bucket

pytestmark = pytest.mark.usefixtures("versitygw")

VECTOR = Path(__file__).parents[1] / "data" / "mysqlsh-dump"
NAME = "demo-20261121-163000"


class Namespace:
    """A namespace that has one InnoDBCluster, `there`."""

    namespace = "tiphys"

    def find(self, resource, name):
        return (
            {"metadata": {"name": name}, "spec": {"instances": 3}}
            if (resource, name) == ("innodbclusters", "there")
            else None
        )

    def all(self, resource, *_):
        return [{"metadata": {"name": "datadir-deleted-2"}}] if resource == "persistentvolumeclaims" else []


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with own_s3(tmp_path_factory.mktemp("s3"), 89) as (bucket, _):
        for path in VECTOR.iterdir():
            bucket.put(backup_prefix(NAME) + path.name, path.read_bytes())
        yield bucket


@pytest.fixture
def found(server, monkeypatch):
    """Return what find-backup finds: a function of the server's version in the dump, and of its options."""
    monkeypatch.setattr(client, "connect", lambda _namespace: Namespace())
    monkeypatch.setattr(Bucket, "from_environment", lambda connections: Bucket(server.client, server.name))
    monkeypatch.setattr(Bucket, "close", lambda self: None)
    monkeypatch.setattr(module, "_check_cluster_is_empty", lambda *_, **__: None)

    def look(version=None, cluster="new", of="9.7.4", clone="auto"):
        described = json.loads((VECTOR / INSTANCE).read_text())
        server.put(backup_prefix(NAME) + INSTANCE, json.dumps({**described, "serverVersion": of}).encode())
        arguments = [f"--cluster={cluster}", f"--backup={NAME}", "--namespace=tiphys", f"--version={version or ''}"]
        with find_backup.make_context("find-backup", [*arguments, f"--clone={clone}"]) as context:
            return find_backup.function(**context.params)

    return look


@pytest.mark.parametrize(
    ("of", "version"),
    [
        ("9.7.4", "9.7.4"),
        ("8.4.6-0ubuntu0.24.04.1", "8.4.6"),
        # These the operator does not take: its own is newer, and so will do.
        ("8.0.26", ""),
        ("5.7.44-log", ""),
        ("", ""),
    ],
)
def test_a_new_cluster_has_the_version_of_the_backups_server(found, of, version):
    assert found(of=of).version == version


def test_a_version_that_is_asked_for_wins_unless_the_backup_is_newer(found):
    assert found("9.7.5").version == "9.7.5"
    assert found("9.7.3").version == "9.7.3", "of the same series"
    with pytest.raises(Refused, match=r"backup is of MySQL 9\.7\.4, and version=8\.4\.6 is asked for"):
        found("8.4.6")


def test_a_cluster_that_is_there_keeps_its_version(found):
    assert found(cluster="there").version == ""
    assert found("9.7.4", cluster="there").version == "9.7.4", "deploy-cluster says whether it has that one"


def test_a_large_backup_is_loaded_into_one_server_unless_there_are_others_or_their_volumes(found, monkeypatch):
    assert (found().servers, found(clone="always").servers) == (3, 1)
    monkeypatch.setattr(cloning, "MIN_BYTES", 10)
    assert (found().servers, found(clone="never").servers) == (1, 3)
    assert found(cluster="there").servers == found(cluster="deleted").servers == 3
